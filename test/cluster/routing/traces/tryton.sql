-- What the trace needs of the schema of Tryton 6.0.29, written by bench/applications --record.
CREATE TABLE public.ir_model (id integer, model character varying, name character varying);
CREATE TABLE public.ir_model_access (id integer, active boolean, "group" integer, model integer, perm_create boolean, perm_delete boolean, perm_read boolean, perm_write boolean);
CREATE TABLE public.ir_model_field (id integer, model integer, name character varying);
CREATE TABLE public.ir_model_field_access (id integer, active boolean, field integer, "group" integer, perm_create boolean, perm_delete boolean, perm_read boolean, perm_write boolean);
CREATE TABLE public.ir_rule (id integer, rule_group integer);
CREATE TABLE public.ir_rule_group (id integer, default_p boolean, global_p boolean, model integer, perm_read boolean);
CREATE TABLE public."ir_rule_group-res_group" (id integer, "group" integer, rule_group integer);
CREATE TABLE public.ir_session (id integer, create_date timestamp without time zone, create_uid integer, key character varying, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.ir_translation (id integer, lang character varying, name character varying, res_id integer, value text, type character varying, fuzzy boolean, create_date timestamp without time zone, create_uid integer, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.party_address (id integer, active boolean, city character varying, country integer, create_date timestamp without time zone, create_uid integer, name character varying, party integer, party_name character varying, postal_code character varying, sequence integer, street text, subdivision integer, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.party_category (id integer, create_date timestamp without time zone, create_uid integer, name character varying, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.party_category_rel (id integer, category integer, create_date timestamp without time zone, create_uid integer, party integer, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.party_contact_mechanism (id integer, active boolean, comment text, create_date timestamp without time zone, create_uid integer, name character varying, party integer, sequence integer, type character varying, value character varying, value_compact character varying, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.party_identifier (id integer, code character varying, create_date timestamp without time zone, create_uid integer, party integer, sequence integer, type character varying, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.party_party (id integer, active boolean, code character varying, create_date timestamp without time zone, create_uid integer, name character varying, replaced_by integer, write_date timestamp without time zone, write_uid integer);
CREATE TABLE public.res_group (id integer, name character varying, active boolean, parent integer);
CREATE TABLE public."res_user-res_group" (id integer, "user" integer, "group" integer);
