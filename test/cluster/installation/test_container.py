"""The container: its entry script, the image, and the files for Kubernetes and Aurora.

The image is built and run only with PGTORII_IMAGE=1, as root: that takes minutes.
"""

import contextlib
import hashlib
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import psycopg2
import yaml

import harness
from certificates import Authority
from gate import Gate
from image import BUILDS_IMAGE, Builder
from kubernetes_fields import find_unknown
from relay import Relay
from run import Skip
from secret_volume import SecretVolume, served_certificate

TEST_LIMIT = 3000 if BUILDS_IMAGE else 180  # seconds

PACKAGING = Path(__file__).parents[3] / "packaging"
ENTRY_POINT = PACKAGING / "container/entrypoint"
NO_FINDINGS = "0 errors, 0 warnings, 0 notices"
ONLY_SUGGESTION = re.compile(rf".*: suggestion: .*load_balance_driver_transactions.*\n.*: {NO_FINDINGS}\n")
# has every character that is special to a shell or pgpool.conf
SPECIAL_CHARACTERS = """it's 100% "$HOME" `id` \\' \\\\ ;#=é\\"""
USERS = ("ann", "bob", "checker")
PGPOOL_IMAGE_USER = {"POSTGRES_USERNAME": "ann", "POSTGRES_PASSWORD": "ann-secret", "PGPOOL_ENABLE_POOL_PASSWD": "true",
                     "PGPOOL_PASSWORD_ENCRYPTION_METHOD": "scram-sha-256", "PGPOOL_SKIP_PASSWORD_ENCRYPTION": "false"}


class EntryScript:
    """Runs the entry script in private directories. `files` maps the names of mounted files to their contents."""

    def __init__(self, files: dict[str, str] | None = None, **variables):
        self.home = harness.make_directory()
        for name in ("run", "state", "mounted", "bin"):
            (self.home / name).mkdir()
        (self.home / "bin/pgtorii").symlink_to(Gate.program)
        for name, text in (files or {}).items():
            (self.home / "mounted" / name).touch(mode=0o600)
            (self.home / "mounted" / name).write_text(text)
        self.environment = {"PATH": f"{self.home}/bin:{os.environ['PATH']}", "RUNTIME_DIRECTORY": f"{self.home}/run",
                            "STATE_DIRECTORY": f"{self.home}/state", "PGPOOL_CONF_VOLUME": f"{self.home}/mounted",
                            "PGTORII_ROOT": str(self.home),
                            **{name: str(value) for name, value in variables.items()}}
        self.log = harness.LogFile(self.home / "log")

    def call(self, *arguments: str) -> tuple[int, str]:
        """Returns the script's exit code and output."""
        done = subprocess.run([ENTRY_POINT, *arguments], env=self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=harness.WAIT_LIMIT)
        return done.returncode, done.stdout

    def execute(self, *arguments: str) -> tuple[int, str]:
        """Runs pgtorii as `kubectl exec` does: with the variables of the image, and without the entry script."""
        (path,) = re.findall(r"PGTORII_CONFIG_PATH=(\S+)", (PACKAGING / "container/Containerfile").read_text())
        path = ":".join(f"{self.home}{each}" for each in path.split(":"))
        done = subprocess.run([Gate.program, *arguments], env={**self.environment, "PGTORII_CONFIG_PATH": path},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=harness.WAIT_LIMIT)
        return done.returncode, done.stdout

    def settings(self) -> dict[str, str]:
        """Returns the settings of the generated pgpool.conf."""
        return dict(re.findall(r"^(\w+) = '(.*)'$", (self.home / "run/pgpool.conf").read_text(), re.MULTILINE))

    @contextlib.contextmanager
    def running_proxy(self, awaited: str = r"primary node is \d"):
        """Yields the process, which must exit cleanly on the image's stop signal afterward."""
        process = harness.start_process([ENTRY_POINT], self.log.path, as_owner=False, environment=self.environment)
        try:
            self.log.wait_for(awaited, alive=process)
            yield process
            process.send_signal(signal.SIGINT)
            assert harness.wait_for_end(process) == 0
        except BaseException:
            print(self.log.since())
            harness.kill_tree(process)
            raise


def bitnami_variables(cluster: harness.Cluster) -> dict:
    """Returns variables of Bitnami's image, with special characters in the user's name and password."""
    nodes = ",".join(f"{number}:127.0.0.1:{server.port}" for number, server in enumerate(cluster.servers))
    return {"PGPOOL_BACKEND_NODES": nodes, "PGPOOL_PORT_NUMBER": harness.hold_port(),
            "PGPOOL_PARAMS_PCP_PORT": harness.hold_port(), "PGPOOL_PARAMS_REST_PORT": harness.hold_port(),
            "PGPOOL_SR_CHECK_USER": "postgres", "PGPOOL_SR_CHECK_PASSWORD": "secret",
            "PGPOOL_POSTGRES_USERNAME": "it's:me\\", "PGPOOL_POSTGRES_PASSWORD": SPECIAL_CHARACTERS}


# The entry script -----------------------------------------------------------------------------------------------------

def test_variables_of_both_images_give_a_configuration_without_diagnostics():
    entry = EntryScript(PGPOOL_BACKEND_NODES="0:pg-0:5432, 1:[::1];2:pg-2:5433:3::DISALLOW_TO_FAILOVER",
                        PGPOOL_SR_CHECK_USER="checker", PGPOOL_SR_CHECK_PASSWORD="a", PGPOOL_SR_CHECK_DATABASE="app",
                        PGPOOL_POSTGRES_CUSTOM_USERS="ann,bob", PGPOOL_POSTGRES_CUSTOM_PASSWORDS="x;y",
                        PGPOOL_ADMIN_USERNAME="admin", PGPOOL_ADMIN_PASSWORD="b", PGPOOL_ENABLE_LOAD_BALANCING="yes",
                        PGPOOL_ENABLE_LDAP="no", PGPOOL_MAX_POOL="2", PGPOOL_NUM_INIT_CHILDREN="")
    code, output = entry.call("--check-config")
    assert code == 0 and ONLY_SUGGESTION.fullmatch(output), output
    wanted = {"backend_hostname1": "::1", "backend_port1": "5432", "backend_port2": "5433", "backend_weight2": "3",
              "backend_flag2": "DISALLOW_TO_FAILOVER", "port": "5432", "enable_pool_hba": "on", "max_pool": "2",
              "sr_check_password": "TEXTa", "load_balance_mode": "yes"}
    assert wanted.items() <= entry.settings().items()
    assert "num_init_children" not in entry.settings()
    assert {"ann:TEXTx", "bob:TEXTy"} == set((entry.home / "run/pool_passwd").read_text().splitlines())

    entry = EntryScript(PGPOOL_PARAMS_BACKEND_HOSTNAME0="pg", PGPOOL_PARAMS_BACKEND_FLAG0="ALWAYS_PRIMARY",
                        POSTGRES_USERNAME="ann", POSTGRES_PASSWORD="x", PGPOOL_PCP_USER="admin",
                        PGPOOL_PCP_PASSWORD="b")
    code, output = entry.call("--check-config")
    assert code == 0 and NO_FINDINGS in output and len(output.splitlines()) == 1, output
    assert {"backend_port0": "5432", "sr_check_period": "0"}.items() <= entry.settings().items()


def test_unknown_variables_are_reported_except_kubernetes_service_links():
    entry = EntryScript(PGPOOL_BACKEND_NODES="0:pg-0", PGPOOL_SR_CHECK_USER="checker", PGPOOL_TIMEOUTS="1",
                        PGPOOL_STATS_PORT="tcp://10.0.0.1:9719", PGPOOL_STATS_SERVICE_HOST="10.0.0.1",
                        PGPOOL_STATS_PORT_9719_TCP_ADDR="10.0.0.1")
    code, output = entry.call("--check-config")
    assert code == 0
    assert output.splitlines()[:-1] == ["entrypoint: warning: PGPOOL_TIMEOUTS is not recognized and has no effect"]


def test_a_missing_or_invalid_variable_is_reported_in_one_line():
    nodes = {"PGPOOL_BACKEND_NODES": "0:pg"}
    for variables, words in (
            ({}, "no backend is configured"),
            (nodes, "PGPOOL_SR_CHECK_USER"),
            ({"PGPOOL_BACKEND_NODES": "pg:5432"}, "is not NUMBER:HOST:PORT"),
            ({**nodes, "PGPOOL_SR_CHECK_PASSWORD_FILE": "/nowhere"}, "could not read file /nowhere"),
            ({**nodes, "PGPOOL_SR_CHECK_USER": "a\nb"}, "contains a line break"),
            ({**nodes, "PGPOOL_POSTGRES_CUSTOM_USERS": "a,b"}, "names 2 users"),
            ({**nodes, "PGPOOL_ENABLE_LDAP": "yes"}, "ldap")):
        code, output = EntryScript(**variables).call("--check-config")
        assert code == 1 and words in output and len(output.splitlines()) == 1, output


def test_the_node_id_is_found_in_bitnamis_directory():
    with harness.Cluster(0) as cluster:
        entry = EntryScript(**bitnami_variables(cluster))
        directory = entry.home / "opt/bitnami/pgpool/conf"
        directory.mkdir(parents=True)
        (directory / "pgpool_node_id").write_text("0\n")
        (directory / "pool_hba.conf").write_text("host all all all trust\n")
        (entry.home / "user.conf").write_text(
            f"use_watchdog = on\nwd_authkey = 'secret'\nhostname0 = '127.0.0.1'\nwd_port0 = {harness.hold_port()}\n"
            f"pgpool_port0 = {entry.environment['PGPOOL_PORT_NUMBER']}\n")
        entry.environment["PGPOOL_USER_CONF_FILE"] = str(entry.home / "user.conf")
        with entry.running_proxy():
            assert "host all all all scram-sha-256" in (entry.home / "run/pool_hba.conf").read_text()


def test_special_characters_are_preserved_and_readiness_reflects_draining():
    with harness.Cluster(0) as cluster:
        entry = EntryScript(**bitnami_variables(cluster), PGPOOL_PARAMS_SYSLOG_IDENT=SPECIAL_CHARACTERS)
        port = entry.environment["PGPOOL_PORT_NUMBER"]
        cluster.primary.run("CREATE ROLE \"it's:me\\\" LOGIN")
        assert entry.call("check")[0] == 0
        with entry.running_proxy():
            client = {"host": "127.0.0.1", "port": port, "user": "it's:me\\", "dbname": "postgres"}
            with harness.Session(**client, password=SPECIAL_CHARACTERS) as session:
                assert session.one("PGPOOL SHOW syslog_ident") == SPECIAL_CHARACTERS
            with contextlib.suppress(psycopg2.OperationalError):
                harness.Session(**client, password="x")
                raise AssertionError("a wrong password has been taken")
            assert entry.call("ready") == (0, "")
            assert entry.call("drain", "0") == (0, "")
            assert entry.call("ready") == (1, "")
        assert entry.call("ready")[0] == 1


def test_variables_override_mounted_files():
    with harness.Cluster(0) as cluster:
        ports = [harness.hold_port() for _ in range(3)]
        secret = harness.make_directory() / "secret"
        secret.write_text("from a file\n")
        entry = EntryScript({"pgpool.conf": f"port = {ports[0]}\nrest_port = {ports[1]}\npcp_port = {ports[2]}\n"
                                            f"backend_hostname0 = '127.0.0.1'\nbackend_port0 = {cluster.primary.port}\n"
                                            "max_pool = 1\nchild_max_connections = 77\n"
                                            "enable_pool_hba = on\nsr_check_user = x\n",
                             "pool_hba.conf": "host all ann all scram-sha-256\nhost all bob all password\n",
                             "pool_passwd": "bob:TEXTmounted\n"},
                            PGPOOL_MAX_POOL=3, PGPOOL_SR_CHECK_USER="postgres", POSTGRES_USERNAME="ann",
                            POSTGRES_PASSWORD_FILE=secret)
        cluster.primary.run("CREATE ROLE ann LOGIN")
        cluster.primary.run("CREATE ROLE bob LOGIN")
        with entry.running_proxy():
            for user, password in (("ann", "from a file"), ("bob", "mounted")):
                with harness.Session(host="127.0.0.1", port=ports[0], user=user, password=password,
                                     dbname="postgres") as session:
                    assert session.one("PGPOOL SHOW max_pool") == "3"
                    assert session.one("PGPOOL SHOW child_max_connections") == "77"
            assert entry.call("ready") == (0, "")


# Deployments of the images that this one replaces ---------------------------------------------------------------------

@contextlib.contextmanager
def cluster_with_passwords():
    """A primary and a standby that ask ann, bob and checker for their passwords, by SCRAM."""
    with harness.Cluster(1) as cluster:
        cluster.run(";".join(f"CREATE ROLE {user} LOGIN PASSWORD '{user}-secret'" for user in USERS))
        for server in cluster.servers:
            server.write_hba(f"host all {','.join(USERS)} 127.0.0.1/32 scram-sha-256")
        yield cluster


def port_variables() -> dict:
    return {"PGPOOL_PARAMS_LISTEN_ADDRESSES": "127.0.0.1", "PGPOOL_PARAMS_REST_LISTEN_ADDRESSES": "localhost",
            **{f"PGPOOL_PARAMS_{name}": harness.hold_port() for name in ("PORT", "PCP_PORT", "REST_PORT")}}


def official_variables(cluster: harness.Cluster, **changes) -> dict:
    """The variables of a deployment of pgpool/pgpool that mounts no pgpool.conf."""
    servers = {}
    for number, flag in enumerate(("ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER", "DISALLOW_TO_FAILOVER")):
        for name, value in (("HOSTNAME", "127.0.0.1"), ("PORT", cluster.servers[number].port), ("WEIGHT", number),
                            ("FLAG", flag)):
            servers[f"PGPOOL_PARAMS_BACKEND_{name}{number}"] = value
    return {**port_variables(), **servers, **PGPOOL_IMAGE_USER, **changes}


def chart_variables(cluster: harness.Cluster, **changes) -> dict:
    """The variables that Bitnami's chart postgresql-ha sets by default. The standby gets all reads."""
    nodes = "".join(f"{number}:127.0.0.1:{server.port}:{number}," for number, server in enumerate(cluster.servers))
    return {**port_variables(), "BITNAMI_DEBUG": "false", "PGPOOL_BACKEND_NODES": nodes,
            "PGPOOL_SR_CHECK_USER": "checker",
            "PGPOOL_SR_CHECK_PASSWORD": "checker-secret", "PGPOOL_SR_CHECK_DATABASE": "postgres",
            "PGPOOL_POSTGRES_USERNAME": "ann", "PGPOOL_POSTGRES_PASSWORD": "ann-secret", "PGPOOL_ENABLE_LDAP": "no",
            "PGPOOL_ADMIN_USERNAME": "admin", "PGPOOL_ADMIN_PASSWORD": "a", "PGPOOL_ENABLE_LOAD_BALANCING": "yes",
            "PGPOOL_AUTHENTICATION_METHOD": "scram-sha-256", "PGPOOL_DISABLE_LOAD_BALANCE_ON_WRITE": "transaction",
            "PGPOOL_ENABLE_LOG_CONNECTIONS": "no", "PGPOOL_ENABLE_LOG_HOSTNAME": "yes", "PGPOOL_ENABLE_TLS": "no",
            "PGPOOL_ENABLE_LOG_PER_NODE_STATEMENT": "no", "PGPOOL_RESERVED_CONNECTIONS": "1",
            "PGPOOL_CHILD_LIFE_TIME": "", "PGPOOL_HEALTH_CHECK_PSQL_TIMEOUT": "6", **changes}


def log_in(entry: EntryScript, user: str, **changes) -> harness.Session:
    return harness.Session(**{"host": "127.0.0.1", "port": entry.environment["PGPOOL_PARAMS_PORT"], "user": user,
                              "password": f"{user}-secret", "dbname": "postgres", **changes})


def login_error(entry: EntryScript, user: str, **changes) -> str:
    try:
        log_in(entry, user, **changes).close()
    except psycopg2.OperationalError as error:
        return str(error)
    raise AssertionError(f"{user} has logged in with {changes}")


def wait_for_balancing(entry: EntryScript, user: str, **changes) -> None:
    def reads_on_standby() -> bool:
        with log_in(entry, user, **changes) as session:
            return session.one("SELECT inet_server_port()") != int(entry.settings()["backend_port0"])
    harness.wait_until(reads_on_standby, f"{user} reads on the standby", 15)


def test_the_official_variables_generate_a_certificate_and_require_tls():
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**official_variables(cluster, PGPOOL_PARAMS_SSL="on", PGPOOL_PARAMS_ENABLE_POOL_HBA="on",
                                                 OTHER_APP_USERNAME="bob", OTHER_APP_PASSWORD="bob-secret"))
        (entry.home / "run/pgpool").mkdir()
        with entry.running_proxy():
            wait_for_balancing(entry, "ann", sslmode="require")
            assert "pool_hba.conf" in login_error(entry, "ann", sslmode="disable")
            assert "password" in login_error(entry, "ann", password="x")
            assert "password" in login_error(entry, "bob")
            with log_in(entry, "ann", host=f"{entry.home}/run/pgpool") as session:
                for name, value in (("num_init_children", "32"), ("failover_on_backend_error", "off")):
                    assert session.one(f"PGPOOL SHOW {name}") == value
        assert "entrypoint:" not in entry.log.since()


def test_the_official_config_map_takes_a_mounted_certificate():
    authority = Authority()
    issued = authority.issue("pgpool", "IP:127.0.0.1")
    sockets = harness.make_directory() / "pgpool"
    with cluster_with_passwords() as cluster:
        entry = EntryScript(
            {"pgpool.conf": f"socket_dir = '{sockets}'\npcp_socket_dir = '{sockets}'\n"
                            f"backend_hostname0 = '127.0.0.1'\nbackend_port0 = {cluster.primary.port}\n"
                            "backend_flag0 = 'ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER'\nsr_check_period = 0\n"
                            "include = 'more.conf'\nssl_prefer_server_ciphers = off\nenable_pool_hba = on",
             "more.conf": "ssl = on"},
            **port_variables(), **PGPOOL_IMAGE_USER)
        (entry.home / "mounted/tls").mkdir()
        for name, origin in (("tls.crt", issued.certificate), ("tls.key", issued.key)):
            shutil.copyfile(origin, entry.home / "mounted/tls" / name)
            (entry.home / "mounted/tls" / name).chmod(0o644)  # as Kubernetes mounts a secret
        with entry.running_proxy():
            log_in(entry, "ann", sslmode="verify-full", sslrootcert=authority.root).close()
            log_in(entry, "ann", host=sockets).close()
            assert "pool_hba.conf" in login_error(entry, "ann", sslmode="disable")


def test_without_pool_passwd_the_official_variables_ask_for_the_password_over_tls():
    with cluster_with_passwords() as cluster:
        variables = official_variables(cluster, PGPOOL_ENABLE_POOL_PASSWD="false")
        entry = EntryScript(**variables)
        with entry.running_proxy():
            wait_for_balancing(entry, "bob", sslmode="require")
            assert "password" in login_error(entry, "bob", password="x")
            assert "pool_hba.conf" in login_error(entry, "ann", sslmode="disable")
            assert (entry.home / "run/pool_passwd").read_text() == ""
        code, output = EntryScript({"pool_hba.conf": "host all all all password\n"}, **variables).call("--check-config")
        assert code == 1 and "hostssl" in output, output


def test_the_defaults_of_bitnamis_chart_accept_31_clients():
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster))
        with entry.running_proxy(), contextlib.ExitStack() as stack:
            clients = [stack.enter_context(log_in(entry, "ann")) for _ in range(31)]
            assert [each.one("SELECT 1") for each in clients] == [1] * 31
            assert "too many clients" in login_error(entry, "ann")
            wanted = {"max_pool": "15", "health_check_period": "30", "health_check_max_retries": "5",
                      "failover_on_backend_error": "0"}
            assert wanted.items() <= {row[:2] for row in clients[0].rows("SHOW POOL_STATUS")}
        assert "entrypoint:" not in entry.log.since()


def test_the_probes_of_the_chart_succeed_where_only_its_volumes_are_writable():
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster), RUNTIME_DIRECTORY="", STATE_DIRECTORY="")
        sockets, logs = (entry.home / "opt/bitnami/pgpool" / name for name in ("tmp", "logs"))
        for directory in (sockets, logs, entry.home / "tmp"):
            directory.mkdir(parents=True)
        probe = entry.home / "healthcheck.sh"
        probe.symlink_to(ENTRY_POINT)

        def is_healthy() -> bool:
            done = subprocess.run([probe], env=entry.environment, capture_output=True, timeout=harness.WAIT_LIMIT)
            return done.returncode == 0

        with entry.running_proxy():
            assert is_healthy()
            with log_in(entry, "ann", host=sockets, password="") as session:  # empty where the password is in a file
                assert session.one("SELECT 1") == 1
        assert not is_healthy()
        assert (logs / "pgpool_status").exists()

    made = (PACKAGING / "container/Containerfile").read_text().split()
    assert {"/opt/bitnami/scripts/pgpool/healthcheck.sh", "/opt/bitnami/pgpool/tmp", "/opt/bitnami/pgpool/logs",
            "/run/pgpool", "postgresql-client", "openssl"} <= set(made)


def test_the_entry_script_runs_as_a_user_without_a_name():
    """Bitnami's chart sets a user ID that is not in the image's /etc/passwd."""
    if os.geteuid() != 0:
        raise Skip("only root can become another user")
    entry = EntryScript(PGPOOL_BACKEND_NODES="0:pg", PGPOOL_SR_CHECK_USER="checker", PGPOOL_ADMIN_USERNAME="admin",
                        PGPOOL_ADMIN_PASSWORD="a")
    (entry.home / "bin/pgtorii").unlink()
    for program, name in ((Gate.program, "pgtorii"), (ENTRY_POINT, "entrypoint")):
        shutil.copy(program, entry.home / "bin" / name)  # that user may be unable to read the source tree
    os.chown(entry.home / "run", 41001, 41001)
    done = subprocess.run([entry.home / "bin/entrypoint", "--check-config"], env=entry.environment, user=41001,
                          group=41001, cwd="/", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0 and NO_FINDINGS in done.stdout, done.stdout
    assert (entry.home / "run/pcp.conf").read_text() == f"admin:{hashlib.md5(b'a').hexdigest()}\n"


def test_bitnamis_variables_accept_only_the_users_that_its_image_accepts():
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster, REPMGR_USERNAME="bob", REPMGR_PASSWORD="bob-secret"))
        with entry.running_proxy():
            assert "password" in login_error(entry, "checker")
            assert "password" in login_error(entry, "bob")


def test_the_log_names_the_variables_that_admit_new_roles_and_show_new_tables():
    with cluster_with_passwords() as cluster:
        cluster.run("ALTER ROLE checker SUPERUSER; GRANT ALL ON SCHEMA public TO ann")
        entry = EntryScript(**chart_variables(cluster))
        with entry.running_proxy():
            wait_for_balancing(entry, "ann")
            cluster.standbys[0].pause_replay()
            assert "password" in login_error(entry, "bob")
            entry.log.wait_for("HINT: .*PGPOOL_ENABLE_AUTH_QUERY=yes")
            with log_in(entry, "ann") as session:
                session.run("CREATE TABLE first (i int)")
                session.fails("42P01", "SELECT count(*) FROM first")
            entry.log.wait_for("HINT: .*PGPOOL_CAUSAL_READS=global")

        entry = EntryScript(**chart_variables(cluster, PGPOOL_ENABLE_AUTH_QUERY="yes", PGPOOL_CAUSAL_READS="global"))
        with entry.running_proxy():
            log_in(entry, "bob").close()
            assert "password" in login_error(entry, "bob", password="x")
            assert "password" in login_error(entry, "checker")
            with log_in(entry, "ann") as session:
                session.run("CREATE TABLE second (i int)")
                assert session.one("SELECT count(*) FROM second") == 0
        assert "entrypoint:" not in entry.log.since() and "PGPOOL_" not in entry.log.since()


def test_bitnamis_trust_method_excludes_the_administrator():
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster, PGPOOL_AUTHENTICATION_METHOD="trust"))
        with entry.running_proxy():
            assert "password" in login_error(entry, "ann", password="x")
            assert "password" in login_error(entry, "checker", password="x")
            for user in ("ann", "bob"):
                log_in(entry, user).close()


def test_without_pool_hba_bitnamis_variables_balance_unlisted_users():
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster, PGPOOL_ENABLE_POOL_HBA="no"))
        with entry.running_proxy():
            wait_for_balancing(entry, "bob")
            assert "password" in login_error(entry, "bob", password="x")


def test_bitnamis_variables_accept_a_readable_key_and_a_password_file_and_discard_the_status():
    authority = Authority()
    issued = authority.issue("pgpool", "IP:127.0.0.1")
    issued.key.chmod(0o644)
    passwords = harness.make_directory() / "passwords"
    passwords.write_text("bob:TEXTbob-secret\n")
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster, PGPOOL_ENABLE_TLS="yes", PGPOOL_TLS_CERT_FILE=issued.certificate,
                                              PGPOOL_TLS_KEY_FILE=issued.key, PGPOOL_PASSWD_FILE=passwords))
        (entry.home / "state/pgpool_status").write_text("up\ndown a\n")
        with entry.running_proxy():
            wait_for_balancing(entry, "bob", sslmode="verify-full", sslrootcert=authority.root)
            log_in(entry, "ann", sslmode="disable").close()


def test_a_mounted_pgbouncer_ini_is_run_unless_a_variable_names_a_server():
    with cluster_with_passwords() as cluster:
        port = harness.hold_port()
        entry = EntryScript(PGPOOL_MAX_POOL=3)
        directory = entry.home / "etc/pgbouncer"
        directory.mkdir(parents=True)
        (directory / "users.txt").write_text('"ann" "ann-secret"\n')

        def write_ini(server: harness.Server) -> None:
            (directory / "pgbouncer.ini").write_text(
                f"[databases]\nshop = host=127.0.0.1 port={server.port} dbname=postgres\n[pgbouncer]\n"
                f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir = {entry.home}/run\n"
                "auth_type = scram-sha-256\nauth_file = users.txt\n")

        def server_port() -> int:
            with harness.Session(host="127.0.0.1", port=port, user="ann", password="ann-secret", dbname="shop") as own:
                return own.one("SELECT inet_server_port()")

        write_ini(cluster.primary)
        assert entry.call("ready")[0] != 0
        with entry.running_proxy("successfully started") as process:
            assert server_port() == cluster.primary.port
            assert entry.call("ready") == (0, "")
            write_ini(cluster.standbys[0])
            process.send_signal(signal.SIGHUP)
            harness.wait_until(lambda: server_port() == cluster.standbys[0].port, "the file is reloaded")
        assert "PGPOOL_MAX_POOL has no effect" in entry.log.since()

        entry.environment |= {"PGPOOL_BACKEND_NODES": "0:pg", "PGPOOL_SR_CHECK_USER": "checker"}
        assert entry.call("--check-config")[0] == 0 and entry.settings()["backend_hostname0"] == "pg"


def test_unsupported_values_and_init_scripts_are_reported():
    nodes = {"PGPOOL_BACKEND_NODES": "0:pg", "PGPOOL_SR_CHECK_USER": "checker"}
    server = {"PGPOOL_PARAMS_BACKEND_HOSTNAME0": "pg", **PGPOOL_IMAGE_USER}
    for variables, name, value in ((nodes, "PGPOOL_AUTHENTICATION_METHOD", "password"),
                                   (nodes, "PGPOOL_ENABLE_POOL_PASSWD", "no"),
                                   (server, "PGPOOL_PASSWORD_ENCRYPTION_METHOD", "trust")):
        code, output = EntryScript(**{**variables, name: value}).call("--check-config")
        assert code == 1 and name in output and len(output.splitlines()) == 1, output
    entry = EntryScript(**nodes)
    (entry.home / "docker-entrypoint-initdb.d").mkdir()
    (entry.home / "docker-entrypoint-initdb.d/rules.sh").touch()
    assert "are not run" in entry.call("--check-config")[1]


# Changes while the container runs -------------------------------------------------------------------------------------

def test_commands_in_the_container_need_no_options():
    with cluster_with_passwords() as cluster:
        cluster.run("GRANT pg_monitor TO checker")
        for writable in ("run/pgtorii", "tmp"):
            conf = "enable_pool_hba = on\nnum_init_children = 4\n"
            volume = SecretVolume({"pgpool.conf": conf, "pool_hba.conf": "host all ann all scram-sha-256\n",
                                   "pool_passwd": "checker:TEXTchecker-secret\n"})
            entry = EntryScript(**official_variables(cluster, PGPOOL_SR_CHECK_USER="checker", PGPOOL_AES_KEY="key"),
                                RUNTIME_DIRECTORY="", PGPOOL_CONF_VOLUME=volume.directory)
            (entry.home / writable).mkdir()
            with entry.running_proxy():
                assert entry.call("check")[0] == 0  # must not change the files of the running process
                for command in ("status", "check", "route"):
                    code, output = entry.execute(command)
                    assert code == 0 and "already in use" not in output, output
                assert "pool_hba.conf" in login_error(entry, "bob")
                encrypted = entry.execute("passwd", "-u", "bob", "bob-secret")[1].split()[-1]
                volume.update({"pgpool.conf": f"{conf}max_client_connections = 777\n",
                               "pool_hba.conf": "host all all all scram-sha-256\n",
                               "pool_passwd": f"checker:TEXTchecker-secret\nbob:{encrypted}\n"})
                assert entry.execute("reload") == (0, "")
                with log_in(entry, "bob") as session:
                    assert session.one("PGPOOL SHOW max_client_connections") == "777"

                assert entry.execute("passwd", "-m", "-u", "postgres", "postgres-secret")[0] == 0
                assert entry.execute("reload") == (0, "")
                log_in(entry, "postgres").close()


def test_changed_secrets_take_effect_in_the_container():
    authority = Authority()
    first, second = authority.issue("first"), authority.issue("second")
    volume = SecretVolume({"ann": "ann-secret", "checker": "checker-secret", "admin": "a", "token": "old",
                           "tls.crt": first.certificate.read_text(), "tls.key": first.key.read_text()}, mode=0o644)
    files = {f"PGPOOL_{variable}_FILE": volume.directory / name for variable, name in (
        ("POSTGRES_PASSWORD", "ann"), ("SR_CHECK_PASSWORD", "checker"), ("ADMIN_PASSWORD", "admin"),
        ("PARAMS_REST_ACT_TOKEN", "token"), ("TLS_CERT", "tls.crt"), ("TLS_KEY", "tls.key"))}
    with cluster_with_passwords() as cluster:
        entry = EntryScript(**chart_variables(cluster, PGPOOL_ENABLE_TLS="yes", PGPOOL_PARAMS_SECRET_CHECK_PERIOD=1,
                                              PGPOOL_SR_CHECK_PERIOD=1, **files))
        with entry.running_proxy(), log_in(entry, "ann") as session:
            volume.update({"ann": ""})
            entry.log.wait_for("(?s)problem secret_refresh_failed.*ann is empty")
            log_in(entry, "ann").close()

            quoted = SPECIAL_CHARACTERS.replace("'", "''")
            cluster.run(f"ALTER ROLE ann PASSWORD 'new'; ALTER ROLE checker PASSWORD '{quoted}'")
            cluster.primary.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'checker'")
            entry.log.wait_for("problem sr_check_login_failed on node 0")
            volume.update({"ann": "new", "checker": SPECIAL_CHARACTERS, "admin": "b", "token": "new",
                           "tls.crt": second.certificate.read_text(), "tls.key": second.key.read_text()})
            for line in ("reloaded changed files: .*pool_passwd", "reloaded changed files: .*tls.key",
                         "sr_check_login_failed on node 0.* is resolved", "secret_refresh_failed is resolved"):
                entry.log.wait_for(line)
            log_in(entry, "ann", password="new").close()
            assert "password" in login_error(entry, "ann")
            assert served_certificate(int(entry.environment["PGPOOL_PARAMS_PORT"])) == second.certificate.read_text()
            assert (entry.home / "run/pcp.conf").read_text() == f"admin:{hashlib.md5(b'b').hexdigest()}\n"
            assert "rest_act_token = 'new'" in (entry.home / "run/.secrets.conf").read_text()
            assert entry.call("drain", "0") == (0, "")
            assert session.one("SELECT 1") == 1
        assert entry.log.since().count("ann is empty") == 1


def test_a_secret_that_was_deleted_after_use_does_not_prevent_a_reload():
    secret = harness.make_directory() / "secret"
    for variables, status in (({}, 0), ({"PGPOOL_PARAMS_SECRET_CHECK_PERIOD": 5}, 1)):
        entry = EntryScript(PGPOOL_PARAMS_BACKEND_HOSTNAME0="127.0.0.1", POSTGRES_USERNAME="ann",
                            POSTGRES_PASSWORD_FILE=secret, **variables)
        for password, action in (("first", "--check-config"), ("second", "refresh")):
            secret.write_text(password)
            assert entry.call(action)[0] == 0
        secret.unlink()
        assert entry.call("refresh")[0] == status
        assert (entry.home / "run/pool_passwd").read_text() == "ann:TEXTsecond\n"


def test_discovery_needs_no_configured_backend():
    entry = EntryScript(PGPOOL_PARAMS_BACKEND_DISCOVERY="patroni", PGPOOL_PARAMS_CLUSTER_MANAGER="patroni",
                        PGPOOL_PARAMS_PATRONI_URLS=f"http://127.0.0.1:{harness.hold_port()}", **PGPOOL_IMAGE_USER)
    code, output = entry.call("--check-config")
    assert code == 0 and "sr_check_period" not in entry.settings(), output


# Kubernetes and Aurora ------------------------------------------------------------------------------------------------

def kubernetes_objects() -> dict[str, dict]:
    """Returns the objects in packaging/kubernetes, by kind."""
    texts = [path.read_text() for path in (PACKAGING / "kubernetes").glob("*.yaml")]
    return {each["kind"]: each for text in texts for each in yaml.safe_load_all(text)}


def test_the_kubernetes_objects_are_consistent():
    by_kind = kubernetes_objects()
    assert set(by_kind) == {"ConfigMap", "Deployment", "Service", "PodDisruptionBudget", "ServiceMonitor"}
    assert [find_unknown(each, kind, kind) for kind, each in by_kind.items()] == [[]] * len(by_kind)
    pod = by_kind["Deployment"]["spec"]["template"]
    labels = pod["metadata"]["labels"]
    assert by_kind["Service"]["spec"]["selector"] == labels
    for kind in ("Deployment", "PodDisruptionBudget"):
        assert by_kind[kind]["spec"]["selector"]["matchLabels"] == labels
    assert by_kind["ServiceMonitor"]["spec"]["selector"]["matchLabels"] == by_kind["Service"]["metadata"]["labels"]
    (container,) = pod["spec"]["containers"]
    ports = {each["name"] for each in container["ports"]}
    assert {each["targetPort"] for each in by_kind["Service"]["spec"]["ports"]} <= ports
    assert {each["port"] for each in by_kind["ServiceMonitor"]["spec"]["endpoints"]} <= ports
    assert {container[probe]["httpGet"]["port"] for probe in ("livenessProbe", "readinessProbe")} <= ports
    assert {each["name"] for each in container["volumeMounts"]} == {each["name"] for each in pod["spec"]["volumes"]}
    assert container["lifecycle"]["preStop"]["exec"]["command"][1] == "drain"

    secret = harness.make_directory() / "secret"
    secret.write_text("x")
    secrets = {each["name"]: secret for each in container["env"]}
    code, output = EntryScript(by_kind["ConfigMap"]["data"], **secrets).call("--check-config")
    assert code == 0 and ONLY_SUGGESTION.fullmatch(output), output


def test_the_configuration_for_aurora_is_valid():
    directory = harness.make_directory()
    shutil.copy(PACKAGING / "aurora/pgpool.conf", directory)
    for name in ("pool_passwd", "pcp.conf"):
        (directory / name).touch(mode=0o600)
    command = [Gate.program, "--check-config"]
    for option, name in (("-f", "pgpool.conf"), ("-F", "pcp.conf"), ("-a", "pool_hba.conf")):
        command += [option, directory / name]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0 and NO_FINDINGS in done.stdout, done.stdout


def test_sessions_follow_the_addresses_of_an_operator_or_of_aurora():
    """The writer endpoint moves to the promoted server, and the reader endpoint to another standby."""
    texts = [kubernetes_objects()["ConfigMap"]["data"]["pgpool.conf"],
             (PACKAGING / "aurora/reader-endpoint.conf").read_text()]
    for text in texts:
        with harness.Cluster(2) as cluster, Relay() as writer, Relay() as reader:
            first, second, third = (server.port for server in cluster.servers)
            writer.target, reader.target = first, second
            ports = {name: harness.hold_port() for name in ("port", "rest_port", "pcp_port")}
            changes = "".join(f"{name} = {port}\n" for name, port in ports.items())
            changes += "catalog_wait_timeout = '60s'\n"  # after this timeout, a read would go to the primary
            changes += "peer_hosts = ''\n"
            entry = EntryScript({"pgpool.conf": f"{text}\nbackend_ssl_mode = disable\n{changes}"
                                                "backend_hostname0 = '127.0.0.1'\nbackend_hostname1 = '127.0.0.1'\n"
                                                f"backend_port0 = {writer.port}\nbackend_port1 = {reader.port}\n"},
                                PGPOOL_HEALTH_CHECK_USER="postgres", PGPOOL_HEALTH_CHECK_PASSWORD="x")
            with entry.running_proxy(), harness.Session(host="127.0.0.1", port=ports["port"], user="postgres",
                                                        password="x", dbname="postgres") as session:
                session.run("CREATE TABLE t (i int)")
                cluster.wait_for_replay()
                assert session.one("SELECT inet_server_port() FROM (SELECT count(*) FROM t) AS t") == second
                cluster.primary.stop(signal.SIGKILL)
                cluster.standbys[0].promote()
                writer.target, reader.target = second, third
                session.run("INSERT INTO t VALUES (1)")
                assert cluster.standbys[0].one("SELECT count(*) FROM t") == 1


# The image ------------------------------------------------------------------------------------------------------------

def test_the_image_can_be_configured_by_variables_or_mounted_files():
    builder = Builder()
    builder.make_base()
    builder.make_image()
    with harness.Cluster(1) as cluster:
        cluster.run("CREATE ROLE \"it's:me\\\" LOGIN")
        variables = bitnami_variables(cluster)
        with builder.running(**variables) as name:
            shown = subprocess.run(["psql", "-XAt", "-h", "127.0.0.1", "-p", str(variables["PGPOOL_PORT_NUMBER"]), "-U",
                                    "it's:me\\", "-c", "SHOW POOL_NODES", "postgres"], check=True, text=True,
                                   stdout=subprocess.PIPE, env={**os.environ, "PGPASSWORD": SPECIAL_CHARACTERS}).stdout
            assert len(shown.splitlines()) == 2
            builder.check_health(name)
            builder.call("run", "--isolation", "chroot", name, "--", "/opt/bitnami/scripts/pgpool/healthcheck.sh")

        mounted = harness.make_directory()
        ports = {each: harness.hold_port() for each in ("port", "rest_port", "pcp_port")}
        (mounted / "pgpool.conf").write_text(
            "".join(f"{each} = {port}\n" for each, port in ports.items()) + "sr_check_user = 'postgres'\n"
            f"backend_hostname0 = '127.0.0.1'\nbackend_port0 = {cluster.primary.port}\n")
        volume = f"--volume={mounted}:/etc/pgtorii:ro"
        with builder.running(volume) as name:
            with harness.Session(host="127.0.0.1", port=ports["port"], user="postgres", dbname="postgres") as session:
                assert len(session.rows("SHOW POOL_NODES")) == 1
            builder.check_health(name, volume)


def test_the_image_is_compiled_from_the_current_commit():
    if not (PACKAGING.parent / ".git").exists():
        raise Skip("this is no clone")
    builder = Builder()
    builder.make_base()
    builder.make_image(compiles=True)
    name = builder.call("from", "localhost/pgtorii")
    commit = subprocess.check_output(["git", "-C", PACKAGING, "rev-parse", "HEAD"], text=True)[:7]
    assert commit in builder.call("run", "--isolation", "chroot", name, "--", "sh", "-c", "pgtorii --version 2>&1")
