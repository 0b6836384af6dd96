"""The status page in Debian's Chromium: an administrator views it, and changes the primary.

If PGTORII_SCREENSHOT is set to a path, a screenshot is saved there.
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
from test_promotion import FAST_FAILOVER
from test_watchdog import Trio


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


def shown_roles(page) -> list[str]:
    script = "return [...document.querySelectorAll('#servers .card')].map((each) => each.dataset.role)"
    return page.execute_script(script)


def press(page, button: str) -> None:
    """Finds and clicks the button in one script, because the page could be redrawn between two steps."""
    page.execute_script("document.querySelector(arguments[0]).click()", button)


def log_in(page, password: str) -> None:
    page.find_element(By.ID, "user").send_keys(pcp.USER)
    page.find_element(By.ID, "password").send_keys(password)
    page.find_element(By.CSS_SELECTOR, "#login button").click()


def test_an_administrator_logs_in_and_changes_the_primary():
    with harness.Cluster(2) as cluster, Gate(cluster,
                                             **{**web.ACCESS, **FAST_FAILOVER}) as gate, gate.session() as conn:
        with browser() as page:
            page.get(f"http://127.0.0.1:{gate.rest_port}/")
            harness.wait_until(lambda: page.find_element(By.ID, "login").is_displayed(), "the login form is shown")
            assert not page.find_element(By.ID, "inside").is_displayed()
            log_in(page, "guessed")
            harness.wait_until(lambda: page.find_element(By.ID, "denied").text, "the wrong password is refused")
            page.find_element(By.ID, "user").clear()
            log_in(page, pcp.PASSWORD)
            harness.wait_until(lambda: shown_roles(page) == ["primary", "standby", "standby"], "the servers are shown")
            press(page, "[data-id='1'] .actions button")
            assert "Promote 127.0.0.1" in page.find_element(By.ID, "asked").text
            page.find_element(By.ID, "no").click()
            for _ in range(20):
                conn.one("SELECT 1")
            assert shown_roles(page)[0] == "primary"
            press(page, "[data-id='1'] .actions button")
            page.find_element(By.ID, "yes").click()
            harness.wait_until(lambda: shown_roles(page)[1] == "primary", "the page shows the new primary")
            harness.wait_until(lambda: "switchover" in page.find_element(By.ID, "events").text, "the event is listed")
            assert conn.one("SELECT pg_is_in_recovery()") is False
            page.find_element(By.ID, "sql").send_keys("SELECT 1")
            page.find_element(By.CSS_SELECTOR, "#explain button").click()
            harness.wait_until(lambda: "balanced" in page.find_element(By.ID, "answer").text, "the route is shown")
            # A 401 is logged as an error by the browser itself.
            errors = [each for each in page.get_log("browser") if "401" not in each["message"]]
            assert not errors, errors


def test_a_login_during_a_refresh_is_not_refused():
    with harness.Cluster(0) as cluster, Gate(cluster, **web.ACCESS) as gate, browser() as page:
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        harness.wait_until(lambda: page.find_element(By.ID, "login").is_displayed(), "the login form is shown")
        page.find_element(By.ID, "user").send_keys(pcp.USER)
        page.find_element(By.ID, "password").send_keys(pcp.PASSWORD)
        # In one script, so that the 401 for the refresh arrives after the form was submitted.
        page.execute_script("refresh(); document.querySelector('#login button').click()")
        denied = page.find_element(By.ID, "denied")
        harness.wait_until(lambda: shown_roles(page) or denied.text, "the login has succeeded or failed")
        assert (shown_roles(page), denied.text) == (["primary"], "")


def test_the_page_shows_the_share_of_the_standbys_and_the_remedies():
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS) as gate, browser() as page:
        gate.one("/* app */ SELECT 1")
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        card = page.find_element(By.ID, "balancing")
        harness.wait_until(lambda: "Standbys: 0.0 %" in card.text and "allow_sql_comments" in card.text,
                           "the share and the remedy are shown")
        gate.reload(query_stats_size=0)
        harness.wait_until(lambda: "query_stats_size is 0" in card.text, "the page says that nothing is measured")


def test_the_page_fits_a_phone_screen():
    with harness.Cluster(1) as cluster, Gate(cluster, **web.ACCESS) as gate, browser(500, 800) as page:
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        harness.wait_until(lambda: len(shown_roles(page)) == 2, "the servers are shown")
        script = "return document.documentElement.scrollWidth <= document.documentElement.clientWidth"
        assert page.execute_script(script), "the page is wider than the screen"


def test_a_blocked_failover_is_shown_while_it_lasts():
    with harness.Cluster(1) as cluster, Gate(cluster, fence_command="false",
                                             **{**web.ACCESS, **FAST_FAILOVER}) as gate, \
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
                           "the page shows the cause and the remedy")
        assert web.Web(gate).post("/api/servers/1/promote").status == 200
        harness.wait_until(lambda: shown_roles(page)[1] == "primary" and not banner.text, "the failover has ended")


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
        harness.wait_until(lambda: "degraded" in page.find_element(By.ID, "ready").text, "the header shows degraded")
        assert re.findall(r"Node (\d)", page.find_element(By.ID, "servers").text) == ["0", "1", "2"]
        errors = [each for each in page.get_log("browser") if "401" not in each["message"]]
        assert not errors, errors


def texts_of(page, selector: str) -> list[str]:
    script = "return [...document.querySelectorAll(arguments[0])].map((each) => each.textContent)"
    return page.execute_script(script, selector)


def diagram_arrows(page, source: str) -> set[str]:
    """Returns "FROM KIND TO" for each arrow of the diagram whose origin begins with `source`."""
    script = """return [...document.querySelectorAll(`#diagram [data-from^=${arguments[0]}]`)]
        .map((each) => `${each.dataset.from} ${each.classList[1]} ${each.dataset.to}`)"""
    return set(page.execute_script(script, source))


def test_the_diagram_shows_replication_and_the_watchdog():
    commands = dict.fromkeys(("if_up_cmd", "if_down_cmd", "arping_cmd"), "/bin/true")
    with harness.Cluster(2) as cluster:
        first, second = cluster.standbys
        cluster.primary.set("synchronous_standby_names", first.name)
        second.set("primary_conninfo", f"host=127.0.0.1 port={first.port} user=postgres application_name={second.name}")
        with browser() as page, Trio(cluster, delegate_ip="127.0.0.57", auto_promote="off", **commands) as trio:
            leader = trio.wait_for_leader()
            page.get(f"http://127.0.0.1:{leader.rest_port}/")
            log_in(page, pcp.PASSWORD)
            harness.wait_until(lambda: diagram_arrows(page, "server") == {"server-0 sync server-1",
                                                                          "server-1 async server-2"},
                               "the cascade is drawn")
            assert re.fullmatch(r"synchronous · lag .*B", texts_of(page, "[data-key=server-1] text")[-1])
            key = f"watchdog-{trio.gates.index(leader)}"
            assert diagram_arrows(page, "clients") == {f"clients traffic {key}"}
            assert "watchdog leader" in texts_of(page, f"[data-key={key}] text")
            harness.wait_until(lambda: "127.0.0.57" in texts_of(page, ".good[data-key=clients] text"), "the IP is up")

            lost = trio.others(leader)[0]
            harness.kill_tree(lost.process)
            second.set("primary_conninfo", f"host=127.0.0.1 port={first.port} user=nobody")
            harness.wait_until(lambda: texts_of(page, f".wrong[data-key=watchdog-{trio.gates.index(lost)}]") and
                               "not streaming" in "".join(texts_of(page, ".wrong[data-key=server-2] text")),
                               "the lost node and the standby are red")
            assert "server-1 async server-2" not in diagram_arrows(page, "server")
            assert texts_of(page, "#ready b.wrong") == ["degraded"]
            assert texts_of(page, "#problems [data-code=standby_not_streaming] dt") == ["Cause", "Remedy"]


def test_the_plots_show_what_happened_before_the_page_was_opened():
    with harness.Cluster(1) as cluster, \
            Gate(cluster, pool_mode="transaction", num_init_children=1, **web.ACCESS) as gate, \
            gate.wire() as holder, gate.wire() as waiter, browser() as page:
        api = web.Web(gate)

        def has_waiter_and_has_lag() -> set[bool]:
            samples = api.get("/api/samples").json
            return {any(samples["waiting_clients"][-1:]), any(samples["servers"][1]["lag"][-1:])}

        cluster.standbys[0].pause_replay()
        holder.query("CREATE TABLE t (i int)")
        holder.query("BEGIN; DELETE FROM t")
        waiter.send(wire.query("DELETE FROM t"))
        harness.wait_until(lambda: has_waiter_and_has_lag() == {True}, "a sample has the waiter and the lag")
        holder.query("COMMIT")
        assert not waiter.answer().error
        cluster.standbys[0].run("SELECT pg_wal_replay_resume()")
        harness.wait_until(lambda: has_waiter_and_has_lag() == {False}, "a sample has neither")

        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        peaks = harness.wait_until(lambda: texts_of(page, "#plots .peak"), "the plots are shown")
        assert [float(each.split()[1]) > 0 for each in peaks] == [True] * 4, peaks
        script = "return [...document.querySelectorAll('#plots .line')].map((each) => each.getBBox().height > 0)"
        assert page.execute_script(script) == [True] * 4


def test_stale_data_is_not_shown_as_ready():
    with harness.Cluster(0) as cluster, Gate(cluster, **web.ACCESS) as gate, browser() as page:
        page.get(f"http://127.0.0.1:{gate.rest_port}/")
        log_in(page, pcp.PASSWORD)
        head = page.find_element(By.ID, "ready")
        harness.wait_until(lambda: "ready" in head.text, "the header shows ready")
        with harness.stalled(gate.process.pid):
            harness.wait_until(lambda: "ready" not in head.text, "the page notices that its requests hang")
            assert "last updated" in head.text and texts_of(page, "#inside.stale")
        harness.wait_until(lambda: "ready" in head.text and not texts_of(page, "#inside.stale"), "it is ready again")
