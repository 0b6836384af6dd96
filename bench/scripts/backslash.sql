-- JSON with accents, as Python writes it.
\set k random(1, 1000000000)
INSERT INTO notes (item, body) VALUES (:k, '{"order": :k, "customer": "Ren\u00e9e", "place": "Caf\u00e9 du Nord"}');
