-- Converts names from a client's encoding. An element of $1 is the encoding, a blank, and the name in hexadecimal.
SELECT key, 'name', 0, convert_from(decode(split_part(key, ' ', 2), 'hex'), split_part(key, ' ', 1)::name), '', ''
FROM unnest($1::text[]) AS key
