-- An interrupted attempt may have left an invalid index.
DROP INDEX CONCURRENTLY IF EXISTS purchase_by_reference;
CREATE UNIQUE INDEX CONCURRENTLY purchase_by_reference ON purchase (reference);
