\set aid random(1, 1000000)
\set more random(1, 1000000000)
SELECT abalance FROM pgbench_accounts WHERE aid = :aid AND :more > 0;
