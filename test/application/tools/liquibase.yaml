# The same steps as in flyway/, in the schema public.
databaseChangeLog:
  - changeSet:
      id: tables
      author: test
      changes:
        - createTable:
            tableName: customer
            columns:
              - column: {name: id, type: bigint, autoIncrement: true, constraints: {primaryKey: true}}
              - column: {name: email, type: text, constraints: {nullable: false}}
        - createTable:
            tableName: purchase
            columns:
              - column: {name: id, type: bigint, autoIncrement: true, constraints: {primaryKey: true}}
              - column: {name: customer_id, type: bigint}
              - column: {name: cents, type: int}
        - createIndex: {tableName: purchase, indexName: purchase_by_cents, columns: [{column: {name: cents}}]}
        - sql: {sql: "INSERT INTO customer (email) SELECT 'c' || i || '@example.org' FROM generate_series(1, 100) AS i"}
        - sql: {sql: "INSERT INTO purchase (customer_id, cents) SELECT id, 100 FROM customer, generate_series(1, 10)"}
  - changeSet:
      id: backfill
      author: test
      changes:
        - addColumn:
            tableName: purchase
            columns:
              - column: {name: reference, type: uuid, defaultValueComputed: gen_random_uuid(), constraints: {nullable: false}}
        - update: {tableName: purchase, columns: [{column: {name: cents, valueComputed: cents + 1}}]}
        # The test holds this lock, and fails over while the transaction waits.
        - sql: {sql: SELECT pg_advisory_xact_lock_shared(1)}
        - modifyDataType: {tableName: purchase, columnName: cents, newDataType: bigint}
  - changeSet:
      id: unique reference
      author: test
      runInTransaction: false
      changes:
        # An interrupted attempt may have left an invalid index.
        - sql: {sql: DROP INDEX CONCURRENTLY IF EXISTS purchase_by_reference}
        - sql: {sql: CREATE UNIQUE INDEX CONCURRENTLY purchase_by_reference ON purchase (reference)}
  - changeSet:
      id: constraints
      author: test
      preConditions:
        - indexExists: {tableName: purchase, indexName: purchase_by_reference}
      changes:
        - sql: {sql: ALTER TABLE purchase ADD UNIQUE USING INDEX purchase_by_reference}
        - addForeignKeyConstraint:
            constraintName: purchase_customer
            baseTableName: purchase
            baseColumnNames: customer_id
            referencedTableName: customer
            referencedColumnNames: id
  - changeSet:
      id: indexes
      author: test
      runInTransaction: false
      changes:
        - sql: {sql: CREATE INDEX CONCURRENTLY purchase_by_customer ON purchase (customer_id)}
        - sql: {sql: DROP INDEX CONCURRENTLY purchase_by_cents}
  - changeSet:
      id: reindex
      author: test
      runInTransaction: false
      changes:
        - sql: {sql: REINDEX INDEX CONCURRENTLY purchase_by_customer}
  - changeSet:
      id: views
      author: test
      runOnChange: true
      changes:
        - createView: {viewName: revenue, replaceIfExists: true, selectQuery: SELECT sum(cents) AS cents FROM purchase}
