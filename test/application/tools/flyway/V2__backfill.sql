ALTER TABLE purchase ADD reference uuid NOT NULL DEFAULT gen_random_uuid();
UPDATE purchase SET cents = cents + 1;
-- The test holds this lock, and fails over while the transaction waits.
SELECT pg_advisory_xact_lock_shared(1);
ALTER TYPE state ADD VALUE 'refunded';
