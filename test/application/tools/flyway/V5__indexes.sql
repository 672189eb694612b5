CREATE INDEX CONCURRENTLY purchase_by_customer ON purchase (customer_id);
DROP INDEX CONCURRENTLY purchase_by_cents;
