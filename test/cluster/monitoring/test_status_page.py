"""The status page in Debian's Chromium: an administrator looks at it, and changes the primary.

With PGTORII_SCREENSHOT, a path, the page is kept as a picture there.
"""

import contextlib
import os
import re

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

import harness
import pcp
import web
import wire
from gate import Gate
from test_promotion import FAST


@contextlib.contextmanager
def browser(width: int = 1280, height: int = 1000):
    options = webdriver.ChromeOptions()
    for argument in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                     f"--window-size={width},{height}", f"--user-data-dir={harness.make_directory()}"):
        options.add_argument(argument)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
    try:
        yield driver
    finally:
        driver.quit()


def roles(page) -> list[str]:
    script = "return [...document.querySelectorAll('#servers .card')].map((each) => each.dataset.role)"
    return page.execute_script(script)


def press(page, button: str) -> None:
    """At once: the page may be drawn anew between a look and a click."""
    page.execute_script("document.querySelector(arguments[0]).click()", button)


def log_in(page, password: str) -> None:
    page.find_element(By.ID, "user").send_keys(pcp.USER)
    page.find_element(By.ID, "password").send_keys(password)
    page.find_element(By.CSS_SELECTOR, "#login button").click()


def test_an_administrator_logs_in_and_changes_the_primary():
    with harness.Cluster(2) as cluster, Gate(cluster, **{**web.ACCESS, **FAST}) as gate, gate.session() as own:
        with browser() as page:
            page.get(f"http://127.0.0.1:{gate.rest_port}/")
            harness.wait_until(lambda: page.find_element(By.ID, "login").is_displayed(), "it asks who is there")
            assert not page.find_element(By.ID, "inside").is_displayed()
            log_in(page, "guessed")
            harness.wait_until(lambda: page.find_element(By.ID, "denied").text, "it has refused a guess")
            page.find_element(By.ID, "user").clear()
            log_in(page, pcp.PASSWORD)
            harness.wait_until(lambda: roles(page) == ["primary", "standby", "standby"], "the servers are shown")
            press(page, "[data-id='1'] .actions button")
            assert "Promote 127.0.0.1" in page.find_element(By.ID, "asked").text
            page.find_element(By.ID, "no").click()
            for _ in range(20):
                own.one("SELECT 1")
            assert roles(page)[0] == "primary"
            press(page, "[data-id='1'] .actions button")
            page.find_element(By.ID, "yes").click()
            harness.wait_until(lambda: roles(page)[1] == "primary", "the page shows the new primary")
            harness.wait_until(lambda: "switchover" in page.find_element(By.ID, "events").text, "and what has happened")
            assert own.one("SELECT pg_is_in_recovery()") is False
            page.find_element(By.ID, "sql").send_keys("SELECT 1")
            page.find_element(By.CSS_SELECTOR, "#explain button").click()
            harness.wait_until(lambda: "balanced" in page.find_element(By.ID, "answer").text, "where a query would go")
            # A 401 is logged as an error by the browser itself.
            complaints = [each for each in page.get_log("browser") if "401" not in each["message"]]
            assert not complaints, complaints


def test_a_login_during_a_refresh_is_not_refused():
    with harness.Cluster(0) as cluster, Gate(cluster, **web.ACCESS) as gate, browser() as page:
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        harness.wait_until(lambda: page.find_element(By.ID, "login").is_displayed(), "the login form is shown")
        page.find_element(By.ID, "user").send_keys(pcp.USER)
        page.find_element(By.ID, "password").send_keys(pcp.PASSWORD)
        # In one script, so that the 401 for the refresh arrives after the form was submitted.
        page.execute_script("refresh(); document.querySelector('#login button').click()")
        denied = page.find_element(By.ID, "denied")
        harness.wait_until(lambda: roles(page) or denied.text, "the login has succeeded or failed")
        assert (roles(page), denied.text) == (["primary"], "")


def test_it_fits_a_telephone():
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS) as gate, browser(500, 800) as page:
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        harness.wait_until(lambda: len(roles(page)) == 2, "the servers are shown")
        script = "return document.documentElement.scrollWidth <= document.documentElement.clientWidth"
        assert page.execute_script(script), "the page is wider than the screen"


def test_a_blocked_failover_is_shown_while_it_lasts():
    with harness.Cluster(1) as cluster, Gate(cluster, fence_command="false", **{**web.ACCESS, **FAST}) as gate, \
            browser() as page:
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        pause = page.find_element(By.ID, "paused")
        for verb in ("pause", "resume"):
            assert web.Web(gate).post(f"/api/failover/{verb}").status == 200
            harness.wait_until(lambda v=verb: ("is paused" in pause.text) == (v == "pause"), f"it shows the {verb}")
        cluster.primary.stop()
        banner = page.find_element(By.ID, "blocked")
        harness.wait_until(lambda: "fence_command has failed" in banner.text and "pcp_promote_node -n 1" in banner.text,
                           "the page gives the cause and the way out")
        assert web.Web(gate).post("/api/servers/1/promote").status == 200
        harness.wait_until(lambda: roles(page)[1] == "primary" and not banner.text, "the failover has ended")


def rows_of(page, table: str) -> list[str]:
    script = "return [...document.querySelectorAll(arguments[0] + ' tr')].slice(1).map((row) => row.innerText)"
    return page.execute_script(script, table)


def test_an_administrator_frees_a_starved_pool_and_finds_the_slow_query():
    with harness.Cluster(2) as cluster, \
            Gate(cluster, pool_mode="transaction", num_init_children=1, **web.ACCESS) as gate, \
            gate.wire(application_name="forgetful") as holder, contextlib.ExitStack() as stack, \
            browser(height=1560) as page:
        cluster.run("CREATE TABLE orders AS SELECT n AS id, false AS is_paid FROM generate_series(1, 100) n")
        waiters = [stack.enter_context(gate.wire(application_name="shop")) for _ in range(3)]
        for number in range(30):
            waiters[0].query(f"SELECT is_paid FROM orders WHERE id = {number}")
        waiters[0].query("SELECT count(*), pg_sleep(1.5) FROM orders WHERE id > 42")
        holder.query("BEGIN")
        holder.query("UPDATE orders SET is_paid = true WHERE id = 7")
        for each in waiters:
            each.send(wire.query("SELECT is_paid FROM orders WHERE id = 7 FOR SHARE"))  # needs the primary
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)

        def waiting_count() -> int:
            return sum("waiting for the pool" in row for row in rows_of(page, "#sessions"))

        harness.wait_until(lambda: waiting_count() == 3, "the page shows the queue")
        first = rows_of(page, "#sessions")[0]
        assert all(part in first for part in ("forgetful", "idle in transaction", "holding node 0", "UPDATE orders"))
        assert "ready" in page.find_element(By.ID, "ready").text
        if picture := os.environ.get("PGTORII_SCREENSHOT"):
            page.save_screenshot(picture)
        assert not any(each.has_unread() and each.read().kind != "N" for each in waiters)
        press(page, "#sessions button.terminate")
        page.find_element(By.ID, "yes").click()
        assert [each.answer().one for each in waiters] == ["f"] * 3
        assert holder.answer().error["C"] == "57P01"
        harness.wait_until(lambda: waiting_count() == 0 and len(rows_of(page, "#sessions")) == 3, "the queue drains")
        assert "SELECT count(*), pg_sleep($1) FROM orders WHERE id > $2" in rows_of(page, "#queries")[0]

        cluster.standbys[1].stop()
        harness.wait_until(lambda: "degraded" in page.find_element(By.ID, "ready").text, "the head says so")
        assert re.findall(r"Node (\d)", page.find_element(By.ID, "servers").text) == ["0", "1", "2"]
        complaints = [each for each in page.get_log("browser") if "401" not in each["message"]]
        assert not complaints, complaints
