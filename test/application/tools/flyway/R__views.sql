CREATE OR REPLACE VIEW revenue AS SELECT sum(cents) AS cents FROM purchase;
GRANT SELECT ON revenue TO PUBLIC;
