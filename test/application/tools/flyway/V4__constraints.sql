ALTER TABLE purchase ADD UNIQUE USING INDEX purchase_by_reference;
ALTER TABLE purchase ADD CONSTRAINT purchase_customer FOREIGN KEY (customer_id) REFERENCES customer NOT VALID;
ALTER TABLE purchase VALIDATE CONSTRAINT purchase_customer;
UPDATE purchase SET state = 'refunded' WHERE customer_id = 1;
