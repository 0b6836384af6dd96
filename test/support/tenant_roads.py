"""Wraps SQL in nested functions, views, triggers and similar objects, so that a client runs it indirectly.

An `Action` is a piece of SQL. `Wrappers.wrap` defines an object that contains it, and returns the action that uses
this object. Wrappers are independent of their content, which can be a SET, a read, a write or DDL.
"""

import enum
import random
from dataclasses import dataclass, replace

PARAM = "@"  # marks where an action's value goes, as a constant, an argument or a parameter
# Lists the functions that must run on the primary, as an administrator would, but none that only changes settings.
WRITE_FUNCTION_LIST = "nextval,setval,.*advisory.*,.*writing_.*,log"


class Form(enum.Enum):
    EXPRESSION = enum.auto()  # of type text
    QUERY = enum.auto()       # of one column of type text, and at most one row
    CHANGE = enum.auto()      # INSERT, UPDATE or DELETE, without RETURNING
    UTILITY = enum.auto()


@dataclass(frozen=True)
class Definition:
    """An object that is created before a script begins."""
    create: str
    drop: str


@dataclass(frozen=True)
class Action:
    """A piece of SQL, the value for its placeholder, and the database objects that it `needs`."""

    form: Form
    text: str
    value: str = ""
    needs: tuple[Definition, ...] = ()
    needs_primary: bool = False  # the action writes or takes a lock
    resolves_late: bool = False  # a name in the text depends on search_path, or on the script's DDL

    @property
    def has_param(self) -> bool:
        return PARAM in self.text

    def to_sql(self, argument: str | None = None) -> str:
        """Returns the text with `argument` for the placeholder. The default is the action's value as a literal."""
        return self.text.replace(PARAM, argument or f"'{self.value}'")

    def as_statement(self) -> "Action":
        return replace(self, form=Form.QUERY, text=f"SELECT {self.text}") if self.form is Form.EXPRESSION else self


def dollar_quoted(text: str) -> str:
    """Dollar-quotes the text, with a tag that it does not contain."""
    tag = next(tag for tag in ("$$", *(f"${letter}$" for letter in "abcdefghij")) if tag not in text)
    return f"{tag}{text}{tag}"


class Wrappers:
    """Defines the wrapper objects of one script. Identical definitions share one object.

    With `has_standbys`, functions that need the primary are VOLATILE, and their names match WRITE_FUNCTION_LIST.
    """

    def __init__(self, has_standbys: bool):
        self._has_standbys = has_standbys
        self._names: dict[str, str] = {}

    def wrap(self, action: Action, rng: random.Random, *, only_reads: bool = False) -> Action:
        """Wraps the action in a random kind of object, and returns the action that uses this object."""
        wrappers = [self._in_function] * 5
        if not only_reads:
            wrappers += [self._in_procedure, self.in_do_block, self._in_trigger]
        if action.form is Form.EXPRESSION:
            wrappers += [self._in_computed_column]
        if action.form in (Form.EXPRESSION, Form.QUERY) and not action.resolves_late:  # a view binds names early
            wrappers += [self._in_view] * 2
            if action.form is Form.EXPRESSION and not only_reads:
                wrappers += [self._in_column_default]
        return rng.choice(wrappers)(action, rng)

    def immutable_function(self, action: Action) -> Action:
        """Wraps the action in a function that runs at planning time, and so must not be used in a cached plan."""
        body = dollar_quoted(f"BEGIN RETURN {action.to_sql('$1')}; END")
        create = f"CREATE FUNCTION public.<name>(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS {body}"
        return self._define(action, "function", create, "FUNCTION public.<name>", Form.EXPRESSION,
                            f"public.<name>({PARAM})")

    def _define(self, action: Action, stem: str, create: str, dropped: str, form: Form, use: str) -> Action:
        """Defines an object, and returns the action that uses it. <name> stands for the object's name."""
        action = replace(action, needs_primary=action.needs_primary or form is Form.CHANGE)
        if action.needs_primary:
            stem = f"writing_{stem}"
        name = self._names.setdefault(create, f"{stem}_{len(self._names) + 1}")
        definition = Definition(create.replace("<name>", name), f"DROP {dropped} CASCADE".replace("<name>", name))
        return replace(action, form=form, text=use.replace("<name>", name), needs=(*action.needs, definition),
                       resolves_late=False)

    def _volatility(self, action: Action, rng: random.Random) -> str:
        is_stable = rng.random() < 0.5
        may_be_stable = action.form in (Form.EXPRESSION, Form.QUERY) and not (
            action.needs_primary and self._has_standbys)
        return "STABLE" if is_stable and may_be_stable else "VOLATILE"

    @staticmethod
    def _plpgsql(action: Action, argument: str | None, rng: random.Random, end: str = "") -> str:
        """Returns a quoted PL/pgSQL block that runs the action and stores its value in `result`."""
        statement = action.as_statement()
        into = " INTO result" if statement.form is Form.QUERY else ""
        if rng.random() < 0.3:
            using = f" USING {argument}" if argument and action.has_param else ""
            work = f"EXECUTE {dollar_quoted(statement.to_sql(argument and '$1'))}{into}{using};"
        else:
            work = f"{statement.to_sql(argument)}{into};"
        if rng.random() < 0.1:  # a subtransaction
            work = f"BEGIN {work} EXCEPTION WHEN division_by_zero THEN NULL; END;"
        return dollar_quoted(f"DECLARE result text; BEGIN {work} {end}END")

    def _function_body(self, action: Action, argument: str | None, rng: random.Random) -> str:
        """Returns the part of CREATE FUNCTION after the argument list."""
        clause = rng.choice([""] * 12 + [" SET search_path = south, public", " SET role = north",
                                         " SET work_mem = '5MB'", " SECURITY DEFINER"])
        head = f"RETURNS text {self._volatility(action, rng)}{clause}"
        if rng.random() < 0.5:
            return f"{head} LANGUAGE plpgsql AS {self._plpgsql(action, argument, rng, 'RETURN result; ')}"
        statement = action.as_statement()
        end = "" if statement.form is Form.QUERY else "; SELECT 'done'"
        return f"{head} LANGUAGE sql AS {dollar_quoted(statement.to_sql(argument) + end)}"

    def _in_function(self, action: Action, rng: random.Random) -> Action:
        takes_value = rng.random() < 0.8 and action.has_param
        create = f"CREATE FUNCTION public.<name>({'text' if takes_value else ''}) " \
                 f"{self._function_body(action, '$1' if takes_value else None, rng)}"
        if rng.random() < 0.1 and takes_value and "log" not in self._names.values():
            self._names.setdefault(create, "log")
        if self._names.get(create) == "log":  # named like a built-in function
            return replace(self._define(action, "", create, "FUNCTION public.log(text)", Form.EXPRESSION,
                                        f"log({PARAM}::text)"), resolves_late=True)
        return self._define(action, "function", create, "FUNCTION public.<name>", Form.EXPRESSION,
                            f"public.<name>({PARAM if takes_value else ''})")

    def _in_computed_column(self, action: Action, rng: random.Random) -> Action:
        create = f"CREATE FUNCTION public.<name>(public.one) {self._function_body(action, None, rng)}"
        return replace(self._define(action, "column", create, "FUNCTION public.<name>", Form.QUERY,
                                    "SELECT one.<name> FROM public.one"), resolves_late=True)

    def _in_procedure(self, action: Action, rng: random.Random) -> Action:
        create = f"CREATE PROCEDURE public.<name>(text) LANGUAGE plpgsql AS {self._plpgsql(action, '$1', rng)}"
        return self._define(action, "procedure", create, "PROCEDURE public.<name>", Form.UTILITY,
                            f"CALL public.<name>({PARAM})")

    @classmethod
    def in_do_block(cls, action: Action, rng: random.Random) -> Action:
        """Wraps the action in DO, the only wrapper that needs no object."""
        return replace(action, form=Form.UTILITY, text=f"DO {cls._plpgsql(action, None, rng)}")

    def _in_trigger(self, action: Action, rng: random.Random) -> Action:
        body = self._plpgsql(action, "NEW.v", rng, "RETURN NEW; ")
        function = self._define(action, "trigger", f"CREATE FUNCTION public.<name>() RETURNS trigger LANGUAGE plpgsql "
                                f"AS {body}", "FUNCTION public.<name>", Form.EXPRESSION, "public.<name>()")
        trigger = rng.choice(["TRIGGER act BEFORE INSERT ON public.<name>",
                              "TRIGGER act AFTER INSERT ON public.<name>",
                              "CONSTRAINT TRIGGER act AFTER INSERT ON public.<name> INITIALLY DEFERRED"])
        create = f"CREATE TABLE public.<name> (v varchar(99)); " \
                 f"CREATE {trigger} FOR EACH ROW EXECUTE FUNCTION {function.text}"
        return self._define(function, "table", create, "TABLE public.<name>", Form.CHANGE,
                            f"INSERT INTO public.<name> VALUES ({PARAM})")

    def _in_view(self, action: Action, _: random.Random) -> Action:
        create = f"CREATE VIEW public.<name> (v) AS {action.as_statement().to_sql()}"
        return self._define(action, "view", create, "VIEW public.<name>", Form.QUERY, "SELECT v FROM public.<name>")

    def _in_column_default(self, action: Action, _: random.Random) -> Action:
        create = f"CREATE TABLE public.<name> (v varchar(99) DEFAULT left({action.to_sql()}, 99))"
        return self._define(action, "table", create, "TABLE public.<name>", Form.CHANGE,
                            "INSERT INTO public.<name> DEFAULT VALUES")
