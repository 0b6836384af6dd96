-- The tables of Shop.java. spring.py supplies the array of words.
CREATE TABLE category (id int PRIMARY KEY, name text NOT NULL);
CREATE TABLE customer (id int PRIMARY KEY, name text NOT NULL);
CREATE TABLE product (id int PRIMARY KEY, category_id int NOT NULL REFERENCES category, name text NOT NULL,
                      price numeric(8, 2) NOT NULL, stock int NOT NULL, version int NOT NULL DEFAULT 0);
CREATE TABLE review (id serial PRIMARY KEY, product_id int NOT NULL REFERENCES product,
                     customer_id int NOT NULL REFERENCES customer, body text NOT NULL);
CREATE TABLE purchase (id serial PRIMARY KEY, product_id int NOT NULL REFERENCES product,
                       customer_id int NOT NULL REFERENCES customer, price numeric(8, 2) NOT NULL);
CREATE TABLE counter (id int PRIMARY KEY, value int NOT NULL);
CREATE INDEX ON product (category_id);
CREATE INDEX ON review (product_id);
CREATE INDEX ON purchase (customer_id);

INSERT INTO category SELECT i, (:words)[i] FROM generate_series(1, 20) i;
INSERT INTO customer SELECT i, 'customer ' || i FROM generate_series(1, 200) i;
INSERT INTO product SELECT i, i % 20 + 1, (:words)[i % 25 + 1] || ' ' || i, i % 90 + 9.99, 1000
    FROM generate_series(1, 2000) i;
INSERT INTO review (product_id, customer_id, body) SELECT i % 2000 + 1, i % 199 + 1, md5(i::text)
    FROM generate_series(1, 10000) i;
INSERT INTO purchase (product_id, customer_id, price) SELECT i % 1999 + 1, i % 200 + 1, i % 90 + 9.99
    FROM generate_series(1, 5000) i;
INSERT INTO counter VALUES (1, 0);
