\set k random(1, 10000)
SELECT get_dynamic(:k);
