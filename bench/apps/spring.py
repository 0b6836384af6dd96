"""Shop.java, a web shop on Spring's declarative transactions, HikariCP and pgjdbc."""

from pathlib import Path
from random import Random

import harness
from apps.application import PASSWORD, ROLE, WORDS, Application, Browser, User, debian_version, run_installer
from servers import DATABASE

HERE = Path(__file__).parent
LIBRARIES = ("postgresql HikariCP slf4j-api slf4j-nop commons-logging aopalliance spring3-core spring3-beans "
             "spring3-aop spring3-context spring3-transaction spring3-jdbc")
COMPILER = "eclipse-jdt-core eclipse-jdt-core-compiler-batch"  # Debian 13 has split it
PRODUCTS, CUSTOMERS, CATEGORIES = 2000, 200, 20  # as in shop.sql
READS = ("category/{category}", "product/{product}", "search/{word}", "product/{product}", "orders/{customer}")
INCREMENTS = ("increment-in-one", "increment-in-two")  # transactions


def class_path(jars: str) -> str:
    """Of Debian's libraries with these names."""
    return ":".join(f"/usr/share/java/{name}.jar" for name in jars.split())


class Customer(User):
    """Browses and reviews products."""

    def __init__(self, port: int):
        self._browser = Browser(port)

    def read(self, step: int, random: Random) -> None:
        self._browser.text("/" + READS[step % len(READS)].format(
            category=random.randint(1, CATEGORIES), product=random.randint(1, PRODUCTS), word=random.choice(WORDS),
            customer=random.randint(1, CUSTOMERS)))

    def write(self, item: int, text: str) -> None:
        self._browser.text(f"/buy/{item}/{item % CUSTOMERS + 1}/{text}", b"")

    def read_back(self, item: int) -> str:
        return self._browser.text(f"/product/{item}")

    def increment(self, step: int) -> None:
        """Reads the counter and stores its value plus one, in one transaction and in two by turns."""
        self._browser.text(f"/{INCREMENTS[step % len(INCREMENTS)]}", b"")


class Spring(Application):
    key = "spring"
    title = "Spring"
    items = PRODUCTS
    reads = 2000
    migrated_tables = {"product": "id", "review": "id"}

    def version(self) -> str:
        return debian_version("libspring-jdbc-java")

    def install_program(self) -> None:
        self._classes = harness.make_directory()
        run_installer(["java", "-cp", class_path(COMPILER), "org.eclipse.jdt.internal.compiler.batch.Main", "-17",
                       "-nowarn", "-proc:none", "-cp", class_path(LIBRARIES), "-d", self._classes, HERE / "Shop.java"],
                      as_owner=False)

    def install_database(self, database_port: int) -> None:
        with harness.Session(host="127.0.0.1", port=database_port, user=ROLE, dbname=DATABASE) as session:
            session.run((HERE / "shop.sql").read_text().replace(":words", f"'{{{','.join(WORDS)}}}'::text[]"))

    def command(self, database_port: int, web_port: int, scratch: Path) -> tuple[list[str], dict[str, str]]:
        return ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{self._classes}:{class_path(LIBRARIES)}", "Shop",
                f"jdbc:postgresql://127.0.0.1:{database_port}/{DATABASE}", ROLE, PASSWORD, str(web_port)], {}

    def user(self, web_port: int, number: int) -> User:
        return Customer(web_port)
