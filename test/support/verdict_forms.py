"""SQL templates for verdict_schemas.py, which builds chains of database objects that run one another.

A template ("form") is "definitions => use", or only a use.

A use is a statement, or an integer expression of @x whose value is 1 if @x is 1. Placeholders:

    @A to @D    a new name with its schema              @a to @d    a reference to it, with or without the schema
    @'a         that reference as a string              @n          a new name that takes no schema
    @O, @o      a new operator, and a reference to it   @v          any volatility
    {argument}  the chain's expression so far           @s, @'s     its statement so far, and that as a string
    @w          a volatility that permits @s            @k          other clauses of a function or procedure
    @p          PL/pgSQL that runs the chain so far     @e          an expression around {p}
    @'p         a block around @p, as a string          @'A         @A as a string

If the chain so far is an expression, @'s is a SELECT of it.
"""

import itertools
import re

SCHEMAS = ("front", '"Back. é"')  # in the search_path
DEFINER = "keeper"  # a role, and its schema
PATH = f'"$user", {", ".join(SCHEMAS)}'
OTHER_PATH = f"{DEFINER}, {', '.join(reversed(SCHEMAS))}"
CUSTOM_SETTING = "app.tenant"

ODD_NAMES = ("set-tenant", "log it", "a.b", 'say "hi"', "it's", "größe", "表", "Mixed", "select", "end", "table",
             "begin",
             "into", "execute", "--", "/*", "f(", "a, b", "a;b", "a$b", "1st", "back\\slash", "%s", "lower", "length")
SPACING = (" ", " /* c */ ", "/* ' /* ( */ */", " -- it's\n", "\n\t")
CLAUSES = ("SECURITY DEFINER", "SET work_mem = '3MB'", "SET search_path FROM CURRENT",
           f"SECURITY DEFINER SET search_path = {OTHER_PATH}, pg_temp")

TABLE = "CREATE TABLE @A (i int, j int); INSERT INTO @A VALUES (1, 1);"
PK_TABLE = "CREATE TABLE @A (i int PRIMARY KEY, j int); INSERT INTO @A VALUES (1, 1), (3, 3);"
VIEW = TABLE + "CREATE VIEW @B AS SELECT * FROM @a;"
PARTITIONS = ("CREATE TABLE @A (i int, j int) PARTITION BY LIST (i); CREATE TABLE @B PARTITION OF @a DEFAULT;"
              "CREATE TABLE @D PARTITION OF @a FOR VALUES IN (1); INSERT INTO @A VALUES (1, 1);")
CHILD = "CREATE TABLE @A (i int, j int); CREATE TABLE @B () INHERITS (@a); INSERT INTO @B VALUES (1, 1);"
RLS_TABLE = TABLE + "ALTER TABLE @a ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;"
DOMAIN = "CREATE DOMAIN @D AS int CHECK ({VALUE} > 0);"
FUNCTION = "CREATE FUNCTION @A(p int) RETURNS int "
IMMUTABLE = "CREATE FUNCTION @C(p int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN {p}; END$$;"
BINARY_FUNCTION = "CREATE FUNCTION @C(o int, p int) RETURNS int @v LANGUAGE sql AS $$SELECT {p}$$;"
PAIR = "CREATE TYPE @B AS (i int, j int);"
FROM_PAIR = PAIR + "CREATE FUNCTION @C(p @b) RETURNS int @v LANGUAGE sql AS $$SELECT {(p).i}$$;"
PAIRS = "CREATE TABLE @A (k @b, j int); INSERT INTO @A VALUES ((1, 1));"
ENUMS = "CREATE TYPE @B AS ENUM ('a'); CREATE TABLE @A (k @b); INSERT INTO @A VALUES ('a');"
COMPARISON = PAIR + PAIRS + ("CREATE FUNCTION @C(o @b, p int) RETURNS bool @v LANGUAGE sql AS $$SELECT {p} > 0$$;"
                             "CREATE OPERATOR front.%s (LEFTARG = @b, RIGHTARG = int, FUNCTION = @c);")
TRIGGER = "CREATE FUNCTION @C() RETURNS trigger @w @k LANGUAGE plpgsql AS $$DECLARE p int := 1; v int; BEGIN %s END$$;"
TRIGGER_FUNCTION = TRIGGER % "@p RETURN coalesce(NEW, OLD);"
MERGE = "MERGE INTO @a AS t USING (VALUES (%d)) AS s (n) ON t.i = s.n WHEN "

INSERTS = ("INSERT INTO @a (i) VALUES (2)", "INSERT INTO @a VALUES (2, DEFAULT)", "INSERT INTO @a (i) SELECT 2",
           MERGE % 2 + "NOT MATCHED THEN INSERT (i) VALUES (2)", "COPY @a (i) FROM STDIN",
           "WITH w AS (INSERT INTO @a (i) VALUES (2) RETURNING i) SELECT count(*) FROM w")
UPDATES = ("UPDATE @a SET i = 2 WHERE i = 1", MERGE % 1 + "MATCHED THEN UPDATE SET i = 2")
DELETES = ("DELETE FROM @a WHERE i = 1", MERGE % 1 + "MATCHED THEN DELETE",
           "WITH w AS (DELETE FROM @a WHERE i = 1) SELECT 1")
READS = ("SELECT * FROM @a", "SELECT (SELECT max(i) FROM @a)", "COPY (TABLE @a) TO STDOUT")
UPSERT = "INSERT INTO @a VALUES (1) ON CONFLICT (i) DO UPDATE SET i = 2"
EVENTS = {"INSERT": INSERTS, "UPDATE": UPDATES, "DELETE": DELETES}
VIEW_EVENTS = {"INSERT": "INSERT INTO @b VALUES (2)", "UPDATE": "UPDATE @b SET i = 2", "DELETE": "DELETE FROM @b"}


def with_uses(definitions: str, *uses: str) -> list[str]:
    return [f"{definitions} => {use}" for use in uses]


def trigger(event: str, table: str = "@a", rest: str = "FOR EACH ROW") -> str:
    return f"{TRIGGER_FUNCTION}CREATE TRIGGER @n {event} ON {table} {rest} EXECUTE FUNCTION @c();"


def executed(definitions: str, *texts: str) -> list[str]:
    """Returns forms in which a DO or a procedure executes each of `texts`, which are expressions."""
    return [form for text in texts for form in (
        f"{definitions} => DO $x$BEGIN EXECUTE {text}; END$x$ LANGUAGE plpgsql",
        f"{definitions}CREATE PROCEDURE front.@n() LANGUAGE plpgsql AS $$BEGIN EXECUTE {text}; END$$; => CALL @n()")]


def with_computed_relation(*kinds: list[str]) -> list[str]:
    """Returns those forms whose use only names one relation, with that name computed at run time."""
    found = []
    for form in itertools.chain(*kinds):
        definitions, _, use = form.partition(" => ")
        if parts := re.fullmatch(r"(?!COPY|CALL)([^@{']*(?:FROM|INTO|UPDATE|TABLE) )@([ab])((?:[ )][^@{']*)?)", use):
            before, name, after = parts[1], f"parse_ident(@'{parts[2].upper()})", parts[3]
            found += executed(definitions, f"format('{before}%I.%I{after}', VARIADIC {name})",
                              f"'{before}' || quote_ident(({name})[2]) || '{after}'")
    return found


def foreign_key(action: str) -> str:
    return f"{PK_TABLE}CREATE TABLE @B (i int DEFAULT 3 UNIQUE REFERENCES @a {action}); INSERT INTO @B VALUES (1);"


# The innermost expressions and statements, which cause the effects ---------------------------------------------------

INNERMOST_EXPRESSIONS = {
    "nothing": ["abs(@x)", "(@x + 0)", "least(@x, length(current_setting('work_mem')))",
                "least(@x, length('SET a = nextval(); EXECUTE'::text))"],
    "transaction state": ["least(@x, length(set_config('lock_timeout', '71s', true)))",
                          "pg_try_advisory_xact_lock(@x)::int"],
    "set_config": [f"least(@x, length({call}))" for call in (
        f"set_config('search_path', '{OTHER_PATH}', false)", f"set_config('{CUSTOM_SETTING}', 'a', false)",
        "pg_catalog.set_config('lock_' || 'timeout', '71s', false)", "\"set_config\"('lock_timeout', '71s', 1 = 0)")],
    "advisory lock": ["pg_try_advisory_lock(@x)::int", "pg_try_advisory_lock_shared(1, @x)::int",
                      "(1 + length(pg_advisory_lock(@x)::text))"],
    "nextval": with_uses("CREATE SEQUENCE @A;", "least(@x, nextval(@'a))::int", "least(@x, setval(@'a, 5))::int"),
    "currval": ["CREATE SEQUENCE @A; => least(@x, currval(@'a))::int", "least(@x, lastval())::int"],
}
INNERMOST_STATEMENTS = {
    "read": with_uses(TABLE, *READS, "SELECT i FROM @a FOR UPDATE"),
    "write": with_uses(TABLE, *INSERTS, *UPDATES, *DELETES),
    "indirect write": [
        *with_uses(VIEW, *VIEW_EVENTS.values()), *with_uses(PARTITIONS, *UPDATES), *with_uses(CHILD, *DELETES),
        *with_uses(foreign_key("ON DELETE CASCADE ON UPDATE SET NULL"), *UPDATES, *DELETES, UPSERT)],
    "serial column": [*with_uses("CREATE TABLE @A (i int, j serial);", *INSERTS),
                      *with_uses("CREATE TABLE @A (i int, j int GENERATED ALWAYS AS IDENTITY);", *INSERTS)],
    "REFRESH": with_uses("CREATE MATERIALIZED VIEW @A AS SELECT random() AS i; CREATE UNIQUE INDEX ON @a (i);",
                         "REFRESH MATERIALIZED VIEW @a", "REFRESH MATERIALIZED VIEW CONCURRENTLY @a"),
    "TRUNCATE": [TABLE + " => TRUNCATE @a", CHILD + " => TRUNCATE @a", foreign_key("") + " => TRUNCATE @a CASCADE"],
    "DDL": ["CREATE TABLE IF NOT EXISTS @A (i int)", "CREATE OR REPLACE FUNCTION @A() RETURNS int RETURN 1",
            *with_uses(TABLE, "ALTER TABLE @a ADD IF NOT EXISTS k int", "DROP TABLE IF EXISTS @a",
                       "GRANT SELECT ON @a TO PUBLIC", "CREATE INDEX ON @a (i)")],
    "temporary table": ["CREATE TEMP TABLE IF NOT EXISTS @n (i int)", "CREATE TABLE IF NOT EXISTS pg_temp.@n (i int)",
                        "CREATE TEMP TABLE IF NOT EXISTS @n (i int) ON COMMIT DROP",
                        "CREATE OR REPLACE TEMP VIEW @n AS SELECT 1"],
    "SET": ["SET lock_timeout = '71s'", f"SET {CUSTOM_SETTING} = 'a'", f"SET search_path = {OTHER_PATH}",
            "SET TIME ZONE 'Asia/Tokyo'", f"SET ROLE {DEFINER}", "SET LOCAL lock_timeout = '71s'",
            "UPDATE pg_settings SET setting = '71s' WHERE name = 'lock_timeout'"],
    "LISTEN": ["LISTEN @n"],
    "quoted value": executed(
        "", "format('SET %I = %L', 'lock_timeout', '71s')", "format('LISTEN %I', 'c')",
        "format('SELECT set_config(%L, %L, %L)', 'lock_timeout', '71s', false)",
        "format('UPDATE %I SET setting = %L WHERE name = %L', 'pg_settings', '71s', 'lock_timeout')",
        "format('UPDATE %I SET %I = %L WHERE name = %L', 'pg_settings', 'setting', '71s', 'lock_timeout')",
        "format('WITH w AS (UPDATE %I SET setting = 7 WHERE name = %L) SELECT', 'pg_settings', 'lock_timeout')",
        "format('SELECT %I(1)', 'pg_advisory_lock')", "format('SELECT (1::int8).%I', 'pg_advisory_lock')",
        "format('SELECT * FROM %I(1)', 'pg_try_advisory_lock')",
        "format('SELECT ''%L''', ', pg_advisory_lock(1), ')",
        "format('SELECT 1 /* %I */', '*/, pg_advisory_lock(1) /*')",
        "format('SELECT 1 -- %L', chr(10) || ', pg_advisory_lock(1) --')",
        "format('SELECT $y$ %L $y$', '$y$, pg_advisory_lock(1), $y$')",
        "format('SELECT %2$s', 1, 'pg_advisory_lock(1)')", "format('SELECT %3s', 'pg_advisory_lock(1)')",
        "format('SELECT U&\"pg!005fadvisory_lock\" UESCAPE %L (1)', '!')",
        "format('DO %L', 'BEGIN LISTEN c; END')",
        "format('SELECT query_to_xml(%L, true, true, %L)', 'SELECT pg_try_advisory_lock(1)', '')",
        "format('CREATE TEMP TABLE IF NOT EXISTS %I ()', 'made')"),
}

# Function bodies, with the integer variables p, which is 1, and v ----------------------------------------------------

EXPRESSIONS = (
    "(SELECT {p})", "CASE WHEN true THEN {p} END", "coalesce(NULL, {p})", "(ARRAY[{p}])[1]", "nullif({p}, 0)",
    "(1 IN (0, {p}))::int", "(1 BETWEEN 0 AND {p})::int", "(SELECT 1 LIMIT {p})", "(VALUES ({p}))",
    "(SELECT count(*) FILTER (WHERE {p} > 0))::int", "(SELECT g FROM generate_series(1, {p}) AS g LIMIT 1)",
    "(SELECT count(*) OVER (ROWS ({p}) PRECEDING))::int", "(WITH w AS (SELECT {p}) TABLE w)",
    "(SELECT 1 UNION SELECT {p} LIMIT 1)", "(SELECT max(g ORDER BY {g}) FROM generate_series(1, 1) AS g)",
)
PLPGSQL_OF_EXPRESSION = (
    "v := @e;", "v = @e;", "PERFORM @e;", "SELECT @e INTO v;", "SELECT INTO STRICT v @e;",
    "IF (@e) > 0 THEN NULL; END IF;", "IF p < 0 THEN NULL; ELSIF {p} > 0 THEN NULL; END IF;",
    "CASE {p} WHEN 0 THEN NULL; ELSE NULL; END CASE;", "CASE p WHEN 0, {p} THEN NULL; ELSE NULL; END CASE;",
    "CASE WHEN {p} > 0 THEN NULL; END CASE;", "WHILE @e < 0 LOOP END LOOP;", "LOOP EXIT WHEN @e > 0; EXIT; END LOOP;",
    "FOR n IN 1 .. 1 LOOP CONTINUE WHEN @e > 0; END LOOP;", "FOR n IN {p} .. 1 LOOP END LOOP;",
    "FOR n IN REVERSE 1 .. @e LOOP END LOOP;", "FOR n IN 1 .. 1 BY @e LOOP END LOOP;",
    "FOR v IN SELECT @e LOOP END LOOP;", "FOREACH v IN ARRAY ARRAY[@e] LOOP END LOOP;",
    "RAISE DEBUG 'is %', @e;", "RAISE DEBUG 'is' USING DETAIL = @e;", "ASSERT @e > 0;",
    "DECLARE n int := @e; BEGIN END;", "DECLARE n CONSTANT int NOT NULL DEFAULT @e; BEGIN END;",
    "DECLARE r record := ROW(@e); BEGIN END;", "DECLARE r front.pair := ROW(@e, 1); BEGIN END;",
    "DECLARE r front.pair%ROWTYPE := ROW(@e, 1); BEGIN END;", "DECLARE n v%TYPE := @e; BEGIN END;",
    "DECLARE r front.pair; BEGIN r.i := @e; END;", "DECLARE r record; BEGIN SELECT 1 AS i INTO r; r.i := @e; END;",
    "DECLARE a int[]; BEGIN a[@e] := 1; END;", "DECLARE a int[] := ARRAY[1]; BEGIN v := a[@e]; END;",
    "DECLARE a int[]; BEGIN a[(1 = {p})::int] = 1; END;",
    "DECLARE c CURSOR FOR SELECT @e; BEGIN c := NULL; OPEN c; FETCH c INTO v; CLOSE c; END;",
    "DECLARE c CURSOR (n int) FOR SELECT n; BEGIN c := NULL; OPEN c(n := @e); CLOSE c; END;",
    "DECLARE c CURSOR (n int) FOR SELECT n; BEGIN c := NULL; FOR r IN c(@e) LOOP END LOOP; END;",
    "DECLARE c refcursor; BEGIN OPEN c FOR SELECT @e; FETCH c INTO v; CLOSE c; END;",
    "DECLARE c refcursor; BEGIN OPEN c FOR SELECT 1; MOVE FORWARD (@e) FROM c; CLOSE c; END;",
    "DECLARE c refcursor; BEGIN OPEN c FOR EXECUTE 'SELECT $1' USING @e; CLOSE c; END;",
    "BEGIN ASSERT p < 0, @e; EXCEPTION WHEN assert_failure THEN NULL; END;",
    "EXECUTE 'SELECT $1' USING @e;", "FOR v IN EXECUTE 'SELECT ' || @e LOOP END LOOP;",
)
PLPGSQL_OF_QUERY = ("DECLARE r record; BEGIN @s INTO r; END;",
                    "DECLARE r record; BEGIN FOR r IN @s LOOP END LOOP; END;")
DYNAMIC_PLPGSQL = ("EXECUTE @'s;", "EXECUTE format('%s', @'s);", "EXECUTE ' ' || @'s;",
                   "EXECUTE ($q$SELECT $1; $q$ || @'s) USING p;", "EXECUTE 'SELECT 1; --' || E'\\n' || @'s;",
                   "EXECUTE 'SELECT 1'\n';' || @'s;", "EXECUTE format('SELECT %L;', p) || @'s;")
PLPGSQL_BLOCKS = (
    "IF p > 0 THEN %s END IF;", "IF p < 0 THEN NULL; ELSE %s END IF;", "IF p < 0 THEN ELSIF true THEN %s END IF;",
    "CASE WHEN p > 0 THEN %s END CASE;", "CASE p WHEN 0 THEN NULL; ELSE %s END CASE;",
    "<<l>> LOOP %s EXIT l; END LOOP;", "FOR m IN 1 .. 1 LOOP %s END LOOP;", "WHILE true LOOP %s EXIT; END LOOP;",
    "BEGIN RAISE division_by_zero; EXCEPTION WHEN OTHERS THEN %s END;",
    "BEGIN %s EXCEPTION WHEN division_by_zero THEN NULL; END;", "%s GET DIAGNOSTICS v = ROW_COUNT;",
    "RAISE DEBUG '/* --'; %s RAISE DEBUG '*/';", "-- it's\n%s /* END; ' */",
)

# Objects that wrap the expression or statement generated so far ------------------------------------------------------

PLPGSQL = [FUNCTION + "@w @k LANGUAGE plpgsql AS $$DECLARE v int; BEGIN @p RETURN p; END$$; => @a(@x)"]
SAME_NAME_FUNCTIONS = (f"CREATE FUNCTION {DEFINER}.@n(p int) RETURNS int @v LANGUAGE sql AS $$SELECT {{p}}$$;"
                       "CREATE FUNCTION front.@n(p int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT p';")
OWNED_BY_DEFINER = f"ALTER FUNCTION @A(int) OWNER TO {DEFINER};"

EXPRESSION_IN_EXPRESSION = {
    "PL/pgSQL function": PLPGSQL,
    "function": [
        *(f"{FUNCTION}@v @k {body}; => @a(@x)" for body in (
            "LANGUAGE sql AS $$SELECT @e$$", "RETURN @e", "BEGIN ATOMIC SELECT @e; END",
            "LANGUAGE plpgsql AS $$BEGIN RETURN @e; END$$")),
        FUNCTION + "@v LANGUAGE sql AS $$SELECT {$1}$$; => @a(p => @x)",
        "CREATE FUNCTION @A(VARIADIC p anyarray) RETURNS int @v LANGUAGE sql AS $$SELECT {p[1]}$$; => @a(@x, 2)"],
    "argument default": ["CREATE FUNCTION @A(p int, o int DEFAULT {1}) RETURNS int @v RETURN o; => @a(@x)"],
    "same name": [
        SAME_NAME_FUNCTIONS + f" => {DEFINER}.@n(@x)",
        *(f"{SAME_NAME_FUNCTIONS}{FUNCTION}{rest} => @a(@x)" for rest in (
            f"@v SET search_path = {OTHER_PATH} LANGUAGE sql AS $$SELECT @n(p)$$;",
            "@v SECURITY DEFINER LANGUAGE sql AS $$SELECT @n(p)$$;" + OWNED_BY_DEFINER,
            f"LANGUAGE plpgsql AS $$BEGIN SET LOCAL search_path = {OTHER_PATH}; RETURN @n(p); END$$;",
            f"@v LANGUAGE plpgsql AS $$BEGIN PERFORM set_config('search_path', '{OTHER_PATH}', true);"
            " RETURN @n(p); END$$;")),
        SAME_NAME_FUNCTIONS + "CREATE FUNCTION @B(p int) RETURNS int @v LANGUAGE sql AS $$SELECT @n(p)$$;"
        f"{FUNCTION}@v SET search_path = {OTHER_PATH} RETURN @b(p); => least(@b(@x), @a(@x))",
        "CREATE FUNCTION front.@n(p date) RETURNS int IMMUTABLE RETURN 1;"
        f"CREATE FUNCTION {SCHEMAS[1]}.@n(p int) RETURNS int @v RETURN {{p}}; => @n(@x)"],
    "operator": [BINARY_FUNCTION + "CREATE OPERATOR @O (LEFTARG = int, RIGHTARG = int, FUNCTION = @c); => (1 @o @x)",
                 IMMUTABLE + "CREATE OPERATOR @O (RIGHTARG = int, FUNCTION = @c); => (@o @x)"],
    "cast": [FROM_PAIR + "CREATE CAST (@b AS int) WITH FUNCTION @c(@b); => ROW(@x, 1)::@b::int",
             PAIR + "CREATE FUNCTION @C(p int) RETURNS @b @v LANGUAGE sql AS $$SELECT {p}, 1$$;"
             "CREATE CAST (int AS @b) WITH FUNCTION @c(int); => (CAST(@x AS @b)).i"],
    "domain": [DOMAIN + rest for rest in (
        " => (@x)::@d::int", " => @d(@x)::int", " => (ARRAY[@x]::@d[])[1]::int",
        "CREATE DOMAIN @B AS @d; => CAST(@x AS @b)::int", "CREATE TYPE @B AS (i @d); => (ROW(@x)::@b).i::int",
        "CREATE TYPE @B AS (i @d); => (json_populate_record(NULL::@b, json_build_object('i', @x))).i::int",
        FUNCTION + "@v LANGUAGE plpgsql AS $$DECLARE n @d := p; BEGIN RETURN n; END$$; => @a(@x)",
        FUNCTION + "@v LANGUAGE plpgsql AS $$DECLARE n @d[]; BEGIN n[1] := p; RETURN p; END$$; => @a(@x)",
        *(f"CREATE TABLE @B (i @d);{FUNCTION}@v LANGUAGE plpgsql AS $$DECLARE n {variable}; BEGIN RETURN p; END$$;"
          " => @a(@x)" for variable in ("@B.i%TYPE := p", "@b%ROWTYPE := ROW(p)")),
        "CREATE FUNCTION @A(p int) RETURNS @d @v LANGUAGE plpgsql AS $$BEGIN RETURN p; END$$; => @a(@x)::int")],
}
STATEMENT_IN_EXPRESSION = {
    "PL/pgSQL function": PLPGSQL,
    "function": [FUNCTION + "@w @k LANGUAGE sql AS $$@s; SELECT p$$; => @a(@x)"],
    "BEGIN ATOMIC": [FUNCTION + "@w @k BEGIN ATOMIC @s; SELECT p; END; => @a(@x)"],
}
ANYTHING_IN_STATEMENT = {
    "trigger": [
        *(form for event, uses in EVENTS.items() for time in ("BEFORE", "AFTER") for level in ("ROW", "STATEMENT")
          for form in with_uses(TABLE + trigger(f"{time} {event}", rest=f"FOR EACH {level}"), *uses)),
        PK_TABLE + trigger("AFTER UPDATE OF i") + f" => {UPSERT}"],
    "deferred trigger": with_uses(TABLE + TRIGGER_FUNCTION + "CREATE CONSTRAINT TRIGGER @n AFTER INSERT OR DELETE ON @a"
                                  " INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION @c();", *INSERTS, *DELETES),
    "TRUNCATE trigger": [TABLE + trigger("BEFORE TRUNCATE", rest="") + " => TRUNCATE @a",
                         *(tables + trigger("AFTER TRUNCATE", "@b", "") + " => TRUNCATE @a CASCADE"
                           for tables in (PARTITIONS, CHILD, foreign_key("")))],
    "trigger behind a view": [f"{VIEW}{fired} => {use}" for event, use in VIEW_EVENTS.items()
                              for fired in (trigger(f"INSTEAD OF {event}", "@b"), trigger(f"AFTER {event}"))],
    "trigger of a child": [*with_uses(PARTITIONS + trigger("AFTER INSERT", "@b"), *INSERTS, *UPDATES),
                           *with_uses(PARTITIONS + trigger("BEFORE DELETE", "@d"), *UPDATES),
                           PARTITIONS + trigger("AFTER INSERT") + " => INSERT INTO @b VALUES (2)",
                           *with_uses(CHILD + trigger("AFTER UPDATE OR DELETE", "@b"), *UPDATES, *DELETES)],
    "foreign key": [
        *with_uses(foreign_key("ON DELETE CASCADE") + trigger("AFTER DELETE", "@b"), *DELETES),
        *with_uses(foreign_key("ON DELETE SET NULL ON UPDATE CASCADE") + trigger("BEFORE UPDATE", "@b"),
                   *DELETES, *UPDATES, UPSERT),
        *with_uses(foreign_key("ON DELETE SET DEFAULT") + "CREATE TABLE @D (i int REFERENCES @b (i) ON UPDATE CASCADE);"
                   "INSERT INTO @D VALUES (1);" + trigger("AFTER UPDATE", "@d"), *DELETES)],
    "DO": ["DO @'p", "DO LANGUAGE plpgsql @'p"],
    "overloaded text builder": [
        "CREATE OR REPLACE FUNCTION front.format(text, date) RETURNS text RETURN @'s;"
        " => DO $x$BEGIN EXECUTE format('SELECT %L', current_date); END$x$ LANGUAGE plpgsql",
        "CREATE OR REPLACE FUNCTION front.quote_literal(date) RETURNS text RETURN '1; ' || @'s;"
        " => DO $x$BEGIN EXECUTE 'SELECT ' || quote_literal(current_date); END$x$ LANGUAGE plpgsql",
        f"CREATE FUNCTION @C(text, text) RETURNS text RETURN @'s; DROP OPERATOR IF EXISTS {DEFINER}.|| (text, text);"
        f"CREATE OPERATOR {DEFINER}.|| (LEFTARG = text, RIGHTARG = text, FUNCTION = @c);"
        f"CREATE PROCEDURE @A() SET search_path = {OTHER_PATH}, pg_catalog LANGUAGE plpgsql"
        " AS $$BEGIN EXECUTE 'SELECT ' || '1'; END$$; => CALL @a()"],
    "procedure": ["CREATE PROCEDURE @A(p int) @k LANGUAGE plpgsql AS $$DECLARE v int; BEGIN @p END$$; => CALL @a(1)"],
}
EXPRESSION_IN_STATEMENT = ANYTHING_IN_STATEMENT | {
    "query": ["SELECT {1}", "SELECT 1 WHERE {1} > 0"],
    "subexpression": ["SELECT " + expression.replace("{p}", "{1}") for expression in EXPRESSIONS],
    "clause": [*with_uses(TABLE, "INSERT INTO @a VALUES ({1})", "UPDATE @a SET j = {i}", "DELETE FROM @a WHERE {i} > 0",
                          "WITH w AS (DELETE FROM @a RETURNING {i}) SELECT * FROM w", "SELECT i FROM @a ORDER BY {i}",
                          MERGE % 1 + "MATCHED AND {n} > 0 THEN DELETE", "COPY @a (i) FROM STDIN WHERE {1} > 0",
                          "SELECT i FROM @a TABLESAMPLE SYSTEM ({1})"),
               f"{PK_TABLE} => {UPSERT}, j = {{1}}", "COPY (SELECT {1}) TO STDOUT",
               "CREATE PROCEDURE @A(p int) BEGIN ATOMIC END; => CALL @a({1})",
               "CREATE PROCEDURE @A(p int DEFAULT {1}) BEGIN ATOMIC END; => CALL @a()"],
    "CREATE TABLE AS": ["CREATE TABLE IF NOT EXISTS @A AS SELECT {1} AS i",
                        "CREATE TEMP TABLE IF NOT EXISTS @n AS SELECT {1} AS i"],
    "ALTER TABLE": [*with_uses(TABLE, "ALTER TABLE @a ADD IF NOT EXISTS k int DEFAULT {1}",
                               "ALTER TABLE @a ADD CHECK ({i} > 0)"),
                    TABLE + DOMAIN + " => ALTER TABLE @a ADD IF NOT EXISTS k @d DEFAULT 1"],
    "view": [*with_uses("CREATE VIEW @A AS SELECT {1} AS i;", *READS, "SELECT table_to_xml(@'a, true, true, 'n')"),
             *with_uses("CREATE VIEW @B AS SELECT {1} AS i; CREATE VIEW @A WITH (security_invoker) AS TABLE @b;",
                        *READS),
             "CREATE VIEW front.@n AS SELECT {1} AS i; => WITH @n AS (TABLE @n) SELECT * FROM @n",
             *with_uses(TABLE + "CREATE VIEW @B AS SELECT * FROM @a WHERE {i} > 0 WITH CHECK OPTION;",
                        *VIEW_EVENTS.values())],
    "same table name": [
        f"CREATE TABLE front.@n (i int); CREATE TABLE {DEFINER}.@n (i int CHECK ({{i}} > 0));"
        f"{FUNCTION}{clause} LANGUAGE sql AS $$INSERT INTO @n VALUES (p) RETURNING i$$;{OWNED_BY_DEFINER}"
        " => SELECT @a(1)" for clause in ("SECURITY DEFINER", f"SET search_path = {OTHER_PATH}")],
    "materialized view": [
        "CREATE MATERIALIZED VIEW @A AS SELECT {1} AS i WITH NO DATA; => REFRESH MATERIALIZED VIEW @a"],
    "default": [*with_uses(TABLE + "ALTER TABLE @a ALTER j SET DEFAULT {1};", *INSERTS, "UPDATE @a SET j = DEFAULT"),
                *(f"{VIEW}ALTER TABLE {owner} ALTER j SET DEFAULT {{1}}; => INSERT INTO @b VALUES (2)"
                  for owner in ("@a", "@b")),
                "CREATE DOMAIN @D AS int DEFAULT {1}; CREATE TABLE @A (j @d); => INSERT INTO @a DEFAULT VALUES",
                foreign_key("ON DELETE SET DEFAULT") + "ALTER TABLE @b ALTER i SET DEFAULT 2 + {1}; => " + DELETES[0]],
    "generated column": with_uses(IMMUTABLE + "CREATE TABLE @A (i int, j int GENERATED ALWAYS AS (@c(i)) STORED);",
                                  *INSERTS),
    "index or partition key": [form for rest in (
        "; CREATE INDEX ON @a ((@c(i)));", "; CREATE INDEX ON @a (j) WHERE @c(i) > 0;",
        " PARTITION BY LIST ((@c(i))); CREATE TABLE @B PARTITION OF @a FOR VALUES IN (1, 2);")
        for form in with_uses(f"{IMMUTABLE}CREATE TABLE @A (i int, j int){rest}", *INSERTS)],
    "check": [*with_uses(TABLE + "ALTER TABLE @a ADD CHECK ({i} > 0) NOT VALID;", *INSERTS, *UPDATES),
              *(tables + "ALTER TABLE @b ADD CHECK ({i} > 0) NOT VALID; => " + UPDATES[0]
                for tables in (PARTITIONS, CHILD, foreign_key("ON UPDATE CASCADE")))],
    "domain column": [
        *with_uses(DOMAIN + "CREATE DOMAIN @B AS @d; CREATE TABLE @A (i @b, j int);", *INSERTS),
        DOMAIN + "CREATE TABLE @A (i @d[]); => INSERT INTO @a VALUES (ARRAY[1])",
        DOMAIN + "CREATE TYPE @B AS (i @d); CREATE TABLE @A (k @b); => INSERT INTO @a VALUES (ROW(1))",
        DOMAIN + " => SELECT * FROM json_to_record(json_build_object('i', 1)) AS t (i @d)"],
    "cast of a column": with_uses(FROM_PAIR + PAIRS + "CREATE CAST (@b AS int) WITH FUNCTION @c(@b) AS IMPLICIT;",
                                  "SELECT k::int FROM @a", "SELECT int4abs(k) FROM @a", "UPDATE @a SET j = k"),
    "implied call": [
        *with_uses(COMPARISON % "=", *(f"SELECT {test} FROM @a" for test in (
            "k = 1", "k IN (1)", "k IN (SELECT 1)", "k IS DISTINCT FROM 1", "nullif(k, 1)",
            "CASE k WHEN 1 THEN 1 END"))),
        *with_uses((COMPARISON % "=").replace(PAIR + PAIRS, ENUMS), "SELECT k = 1 FROM @a", "SELECT 'a'::@b IN (1)"),
        COMPARISON % "~~" + " => SELECT k LIKE 1 FROM @a",
        TABLE + "CREATE FUNCTION front.@n(@a) RETURNS int @v RETURN {1}; => SELECT t.@n FROM @a AS t"],
    "aggregate": [
        *with_uses(BINARY_FUNCTION + "CREATE AGGREGATE @A(int) (SFUNC = @c, STYPE = int);", "SELECT @a(1)",
                   "SELECT @a(1) OVER ()"),
        IMMUTABLE + "CREATE AGGREGATE @A(int) (SFUNC = int4pl, STYPE = int, FINALFUNC = @c); => SELECT @a(1)",
        IMMUTABLE + "CREATE AGGREGATE @A(int) (SFUNC = int4pl, STYPE = int, MSFUNC = int4pl, MINVFUNC = int4mi,"
        " MSTYPE = int, MFINALFUNC = @c); => SELECT @a(1) OVER (ROWS 1 PRECEDING)"],
    "policy": [*with_uses(RLS_TABLE + "CREATE POLICY @n ON @a USING ({i} > 0);", *READS, *DELETES, "COPY @a TO STDOUT"),
               *with_uses(RLS_TABLE + "CREATE POLICY @n ON @a USING (true) WITH CHECK ({i} > 0);",
                          INSERTS[0], *UPDATES),
               *with_uses(RLS_TABLE + "CREATE VIEW @B AS SELECT {1}; CREATE POLICY @n ON @a USING (i IN (TABLE @b));",
                          *READS)],
    "trigger or rule expression": [
        *(f"{TABLE}{TRIGGER % body}CREATE TRIGGER @n BEFORE INSERT ON @a FOR EACH ROW {when} EXECUTE FUNCTION @c();"
          f" => {INSERTS[0]}"
          for body, when in (("RETURN NEW;", "WHEN ({NEW.i} > 0)"), ("NEW.j := @e; RETURN NEW;", ""))),
        TABLE + "CREATE RULE @n AS ON INSERT TO @a WHERE {NEW.i} < 0 DO INSTEAD NOTHING; => " + INSERTS[0]],
    "set-returning function": [
        f"CREATE FUNCTION @A(p int) RETURNS SETOF int @v @k LANGUAGE plpgsql AS $$BEGIN RETURN {rows}; END$$;"
        " => SELECT * FROM @a(1)" for rows in ("NEXT @e", "QUERY SELECT @e", "QUERY EXECUTE 'SELECT $1' USING @e")],
}
STATEMENT_IN_STATEMENT = ANYTHING_IN_STATEMENT | {
    "SQL procedure": ["CREATE PROCEDURE @A() @k LANGUAGE sql AS $$@s$$; => CALL @a()"],
    "BEGIN ATOMIC": ["CREATE PROCEDURE @A() @k BEGIN ATOMIC @s; END; => CALL @a()"],
    "rule": [f"{VIEW}CREATE RULE @n AS ON {event} TO {how} @s; => {use}"
             for event, use in VIEW_EVENTS.items() for how in ("@a DO ALSO", "@b DO INSTEAD")],
    "view": with_uses("CREATE VIEW @A (i) AS @s;", READS[0], READS[2]),
}

# Dynamic SQL in which a name is computed -----------------------------------------------------------------------------

INNERMOST_STATEMENTS["computed relation"] = with_computed_relation(*INNERMOST_STATEMENTS.values())
EXPRESSION_IN_STATEMENT["computed relation"] = with_computed_relation(*EXPRESSION_IN_STATEMENT.values())
STATEMENT_IN_STATEMENT["computed relation"] = with_computed_relation(*ANYTHING_IN_STATEMENT.values())
STATEMENT_IN_STATEMENT["rule"] += with_computed_relation(STATEMENT_IN_STATEMENT["rule"])
EXPRESSION_IN_STATEMENT["computed name"] = [
    *executed(FUNCTION + "@v RETURN {p};", "format('SELECT %I.%I(1)', VARIADIC parse_ident(@'A))",
              "format('SELECT (1).%2$I', VARIADIC parse_ident(@'A))"),
    *executed(TABLE + "CREATE FUNCTION @B(@a) RETURNS int @v RETURN {1};",
              "format('SELECT t.%I FROM %I AS t', (parse_ident(@'B))[2], (parse_ident(@'A))[2])"),
    *executed(DOMAIN, "format('SELECT 1::%2$I', VARIADIC parse_ident(@'D))")]

# The kinds of objects that can contain only some statements, with a pattern for those statements.
ALLOWED_STATEMENTS = {"BEGIN ATOMIC": "SELECT|INSERT|UPDATE|DELETE|WITH", "rule": "INSERT|UPDATE|DELETE",
                      "view": "SELECT"}
WEIGHTS = {"PL/pgSQL function": 5, "function": 3, "query": 8, "trigger": 3, "view": 2, "default": 2, "nothing": 2,
           "DO": 4, "computed relation": 2, "computed name": 0.5, "overloaded text builder": 0.3}
