"""Runs the image from a Deployment's pod template, in place of the kubelet and the container runtime.

It applies the user, fsGroup, variables, volumes with their modes, the read-only root, the probes and the preStop hook,
and drops all capabilities. It applies neither the seccomp profile nor the resource limits.
"""

import http.client
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import harness
import image
from hosts import Host

DOMAIN = "shop.svc.cluster.local"


class ClusterDns:
    """dnsmasq with the names of the Services."""

    def __init__(self, host: Host):
        self.address = host.address
        self._names: dict[str, list[str]] = {}
        self._file = harness.make_directory() / "hosts"
        self._file.touch()
        self._log = harness.LogFile(self._file.with_name("log"))
        with host.entered():
            self._process = harness.start_process(
                ["/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
                 "--local=/#/", "--log-facility=-", f"--addn-hosts={self._file}"], self._log.path, as_owner=False)
        self._log.wait_for("read /", alive=self._process)

    def close(self) -> None:
        harness.kill_tree(self._process)

    def publish(self, service: str, *addresses: str) -> None:
        self._names[service] = list(addresses)
        self._file.write_text("".join(f"{address} {name}.{DOMAIN}\n"
                                      for name, listed in self._names.items() for address in listed))
        mark = self._log.mark()
        self._process.send_signal(signal.SIGHUP)
        self._log.wait_for("read /", mark)


class Pod:
    """A running pod. `objects` are the rendered Helm manifests. `secrets` has the keys and values of each Secret."""

    def __init__(self, host: Host, dns: ClusterDns, objects: dict[str, dict], secrets: dict[str, dict[str, str]]):
        self.host = host
        self._objects, self._secrets = objects, secrets
        self._spec = objects["Deployment/pgtorii"]["spec"]["template"]["spec"]
        (self._container,) = self._spec["containers"]
        self._fs_group = self._spec["securityContext"]["fsGroup"]
        self._ports = {each["name"]: each["containerPort"] for each in self._container["ports"]}
        self._root, self._image = image.unpacked()
        self._home = harness.make_directory()
        (self._home / "resolv.conf").write_text(f"nameserver {dns.address}\nsearch {DOMAIN}\noptions ndots:5\n")
        (self._home / "hosts").write_text("127.0.0.1 localhost\n")
        self._is_stopping = False
        self.log = harness.LogFile(self._home / "log")

    def __enter__(self):
        self.update_volumes()
        script = [*self._mount_commands(), ["exec", "chroot", self._root, *self._as_user(*self._image["Entrypoint"])]]
        with self.host.entered():
            self._process = harness.start_process(
                ["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec",
                 "\n".join(shlex.join(map(str, line)) for line in script)], self.log.path, as_owner=False)
        try:
            harness.wait_until(lambda: self.passes("readinessProbe"), "the pod is ready", alive=self._process)
        except AssertionError:
            self.__exit__(AssertionError)
            raise
        self._pid = harness.descendants_of(self._process.pid)[0]
        return self

    def __exit__(self, failure, *_):
        if failure:
            print(self.log.since())
            harness.kill_tree(self._process)
        else:
            self.stop()
            assert harness.wait_for_end(self._process) == 0, self.log.since()

    def stop(self) -> None:
        """Sends the image's stop signal once, and does not wait."""
        if not self._is_stopping:
            self._is_stopping = True
            harness.signal_each([self._pid], signal.Signals[self._image["StopSignal"]])

    def run_pre_stop(self) -> None:
        assert self.execute(*self._container["lifecycle"]["preStop"]["exec"]["command"]) == (0, "")

    def execute(self, *command: str) -> tuple[int, str]:
        """As kubectl exec: the exit code and the output."""
        done = subprocess.run(["nsenter", f"--target={self._pid}", "--mount", "--net", "--pid", "--root", "--wd",
                               *self._as_user(*command)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=harness.WAIT_LIMIT)
        return done.returncode, done.stdout

    def get(self, path: str, port: str) -> tuple[int, str]:
        connection = http.client.HTTPConnection(self.host.address, self._ports[port], timeout=harness.WAIT_LIMIT)
        try:
            with self.host.entered():
                connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except ConnectionError:
            return 0, ""
        finally:
            connection.close()

    def passes(self, probe: str) -> bool:
        return self.get(**self._container[probe]["httpGet"])[0] == 200

    def session(self, user: str, **changes) -> harness.Session:
        with self.host.entered():
            return harness.Session(**{"host": "pgtorii", "hostaddr": self.host.address, "user": user,
                                      "port": self._ports["postgresql"], "password": f"{user}-secret",
                                      "dbname": "postgres", "sslmode": "require", **changes})

    def update_volumes(self) -> None:
        for volume in self._spec["volumes"]:
            directory = self._home / volume["name"]
            directory.mkdir(exist_ok=True)
            os.chown(directory, 0, self._fs_group)
            directory.chmod(0o3777 if volume.get("emptyDir", {}).get("medium") else 0o2777)
            (kind,) = volume.keys() - {"name"}
            if kind != "emptyDir":
                self._replace_files(directory, self._volume_files(kind, volume[kind]),
                                    volume[kind].get("defaultMode", 0o644))

    def _volume_files(self, kind: str, source: dict) -> dict[str, str]:
        if kind == "projected":
            return {name: text for each in source["sources"] for part in each.items()
                    for name, text in self._volume_files(*part).items()}
        name = source.get("secretName") or source["name"]
        data = self._secrets[name] if kind == "secret" else self._objects[f"ConfigMap/{name}"]["data"]
        return {each["path"]: data[each["key"]] for each in source["items"]} if "items" in source else data

    @staticmethod
    def _replace_files(directory: Path, files: dict[str, str], mode: int) -> None:
        """Replaces a volume's files atomically, as the kubelet does: by redirecting the symbolic link ..data."""
        old = list(directory.glob("..20*"))
        new = Path(tempfile.mkdtemp(prefix="..20", dir=directory))
        new.chmod(0o2755)
        for name, text in files.items():
            (new / name).write_text(text)
            (new / name).chmod(mode | 0o440)
        (directory / "..data_tmp").symlink_to(new.name)
        (directory / "..data_tmp").rename(directory / "..data")
        for name in files.keys() - set(os.listdir(directory)):
            (directory / name).symlink_to(f"..data/{name}")
        for each in old:
            shutil.rmtree(each)

    def _mount_commands(self) -> list[list]:
        root = self._root
        commands = [["mount", "--bind", root, root], ["mount", "-t", "proc", "proc", root / "proc"],
                    ["mount", "-t", "tmpfs", "-o", "mode=755", "none", root / "dev"],
                    ["ln", "-s", "/proc/self/fd", root / "dev/fd"]]
        for origin, name in (("/dev/null", "dev/null"), ("/dev/urandom", "dev/urandom"),
                             (self._home / "resolv.conf", "etc/resolv.conf"), (self._home / "hosts", "etc/hosts")):
            commands += [["touch", root / name], ["mount", "--bind", origin, root / name]]
        for each in self._container["volumeMounts"]:
            commands.append(["mount", "--mkdir", "-o", "bind,ro" if each.get("readOnly") else "bind",
                             self._home / each["name"], f"{root}{each['mountPath']}"])
        if self._container["securityContext"]["readOnlyRootFilesystem"]:
            commands.append(["mount", "-o", "remount,bind,ro", root])
        return commands

    def _as_user(self, *command: str) -> list[str]:
        ids = self._spec["securityContext"]
        return ["setpriv", f"--reuid={ids['runAsUser']}", f"--regid={ids['runAsGroup']}", f"--groups={self._fs_group}",
                "--no-new-privs", "--bounding-set=-all", "--pdeathsig=keep", "env", "-i", "HOME=/",
                *self._image["Env"], *(f"{each['name']}={each['value']}" for each in self._container["env"]), *command]
