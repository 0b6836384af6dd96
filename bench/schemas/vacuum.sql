-- Removes what earlier workloads have left: the servers run without autovacuum.
TRUNCATE audit;
VACUUM ANALYZE audited_items, pg_class, pg_attribute, pg_attrdef, pg_type, pg_index, pg_constraint, pg_inherits,
    pg_depend;
CHECKPOINT;
