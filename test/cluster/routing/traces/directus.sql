-- What the trace needs of the schema of Directus 11.3.5, written by bench/applications --record.
CREATE TABLE public.articles (id integer, title character varying, body text, author integer);
CREATE TABLE public.authors (id integer, name character varying);
CREATE TABLE public.directus_users (id uuid, status character varying, role uuid, token character varying);
