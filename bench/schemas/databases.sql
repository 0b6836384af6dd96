-- :databases databases with one table each.
CREATE DATABASE d0;
\connect d0
CREATE TABLE items (id int PRIMARY KEY, name text);
INSERT INTO items VALUES (1, 'item 1');
SELECT format('CREATE DATABASE d%s TEMPLATE d0', d) FROM generate_series(1, :databases - 1) d \gexec
