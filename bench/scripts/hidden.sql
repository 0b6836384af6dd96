\set k random(1, 10000)
SELECT get_hidden('SELECT name FROM items WHERE id = $1', :k);
