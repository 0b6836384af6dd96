-- What the trace needs of the schema of Spring 4.3.30, written by bench/applications --record.
CREATE TABLE public.category (id integer, name text);
CREATE TABLE public.customer (id integer, name text);
CREATE TABLE public.product (id integer, category_id integer, name text, price numeric, stock integer, version integer);
CREATE TABLE public.purchase (id integer, product_id integer, customer_id integer, price numeric);
CREATE TABLE public.review (id integer, product_id integer, customer_id integer, body text);
