"""Runs the manual's playbook with Ansible, through the life of a cluster.

The hosts have apt and the real package, and stand-ins for ssh and systemctl.
"""

import contextlib
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from containers import Network, folder, run, until
from hosts import Host, Server, outcome

PAGE = Path("docs/operate/ansible.md").read_text()
[PLAYBOOK] = re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)
CREATE, JOIN, RESTORE = re.findall(r"`(-.*first_start=.*)`", PAGE)
[CONFIG] = re.findall(
    r"```toml\n(cluster = .*?)```", Path("docs/reference/configuration.md").read_text(), re.DOTALL
)
PLAYBOOK_LINES_MAX = 50
ROOT = "--root /var/lib/tenure"
ANSIBLE_CONFIG = """
[defaults]
inventory = inventory
interpreter_python = /usr/bin/python3
remote_user = root
vault_password_file = password
[ssh_connection]
pipelining = true
transfer_method = piped
"""


class Site:
    """The operator's files, the servers, and a client machine."""

    def __init__(self) -> None:
        self._files, self._packages, self._network = folder(), folder(), Network()
        quick = dict(os.environ, DPKG_DEB_COMPRESSOR_TYPE="none")
        program = os.environ["TENURE"]
        run("adapters/packaging/build", "--program", program, self._packages, env=quick)
        run("cp", *self._packages.glob("tenure_*.deb"), self._files / "tenure.deb")
        (self._files / "tenure.yml").write_text(PLAYBOOK)
        (self._files / "ansible.cfg").write_text(ANSIBLE_CONFIG)
        (self._files / "password").write_text("of the vault")
        self.client = Host(self._network.attach()[1], self._packages)
        self.client.install("tenure-client")
        self.use_token_key(self.client.execute("tenure token-key first.key 2>log; cat first.key"))
        self.servers: dict[str, Server] = {}
        for name in ("one", "two", "three"):
            self.add_machine(name)

    def add_machine(self, name: str) -> None:
        """Adds a new machine to the name service, the inventory and `hosts`."""
        new = Server(name, self._network, self._packages)
        new.execute("mkdir -p /etc/apt/apt.conf.d /var/lib/apt/lists /var/cache/apt/archives")
        for other, server in self.servers.items():
            new.execute(f"echo {server.address} {other} >>/etc/hosts")
        for host in (self.client, *self.servers.values()):
            host.execute(f"echo {new.address} {name} >>/etc/hosts")
        self.servers[name] = new
        ssh = self._files / name
        ssh.write_text(f'#!/bin/bash\nexec {shlex.join(new.shell())} -c "${{!#}}"\n')
        ssh.chmod(0o755)
        names = sorted(self.servers)  # a new name shifts the positions of the others
        lines = [f"{it} ansible_ssh_executable={self._files / it}" for it in names]
        (self._files / "inventory").write_text("\n".join(["[tenure]", *lines]))
        (self._files / "tenure.toml").write_text(re.sub(r"\[.*\]", str(names), CONFIG))
        settings = f"endpoints = {names}\napi_key = '@/ci.key'\n"
        self.client.write("/etc/tenure/client.toml", settings, "")

    def use_token_key(self, key: str) -> None:
        """Puts the key and a new API key into the operator's files, without asking a server."""
        self.client.write("/token.key", key, "-m 600")
        entry = self.client.execute(
            "rm -f ci.key; tenure api-key ci.key --token-key token.key 2>log"
        )
        user = f"[users.ci]\nallow = ['lock deploy/*']\nkeys = [{entry}]\n"
        (self._files / "cluster.toml").write_text(user)
        self.save_token_key(key)

    def save_token_key(self, key: str) -> None:
        self._secret = key.strip()
        (self._files / "token.key").write_text(key)
        self._ansible("vault encrypt token.key").check_returncode()

    def _ansible(self, line: str) -> subprocess.CompletedProcess[str]:
        variables = {name: os.environ[name] for name in ("PATH", "PYTHONPATH")}
        return subprocess.run(
            [sys.executable, "-m", "ansible", *shlex.split(line)],
            cwd=self._files,
            env=variables | {"HOME": str(self._files), "LC_ALL": "C.UTF-8"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )

    def play(self, options: str = "", error: str = "") -> str:
        """Runs the playbook, which must succeed, or fail with `error`."""
        done = self._ansible(f"playbook -vvv tenure.yml {options}")
        output = done.stdout + done.stderr
        assert bool(done.returncode) == bool(error) and error in output, output
        assert self._secret not in output
        return output

    def join(self, name: str, printed: str) -> None:
        [options] = re.findall(r"--join \S+ --invite tnr_\S+", printed)
        self.play(JOIN.replace("HOST", name).replace("--join ADDRESS --invite INVITATION", options))

    @contextlib.contextmanager
    def holder(self) -> Iterator[None]:
        """A command that must keep its lock."""
        job = "touch /held; while [ -e /held ]; do sleep 0.1; done"
        process = self.client.start(f"tenure lock deploy/prod --patience 1m -- sh -c '{job}'")
        held = self.client.root / "held"
        until("the lock is held", lambda: held.exists() or process.poll() is not None)
        yield
        held.unlink(missing_ok=True)
        code, output = outcome(process)
        assert code == 0, output

    def assert_repeatable(self) -> None:
        """Another run changes nothing, and the files that it leaves still start the servers."""
        servers = self.servers.values()
        self.servers["one"].await_voters(len(servers))
        before = [server.pid() for server in servers]
        with self.holder():
            output = self.play()
        assert re.findall(r" changed=(\d+)", output) == ["0"] * len(servers), output
        assert [server.pid() for server in servers] == before
        for server in servers:
            server.execute("systemctl restart tenure")
        for name in self.servers:
            self.client.execute(
                f"TENURE_API_KEY=@ci.key tenure lock deploy/a --endpoints {name} -- true"
            )


def builds_a_secure_cluster(site: Site) -> None:
    assert len(PLAYBOOK.splitlines()) <= PLAYBOOK_LINES_MAX
    site.play(CREATE)
    site.assert_repeatable()
    code, output = outcome(site.servers["one"].start("tenure acquire a --endpoints one", "job"))
    assert code != 0 and "API key" in output, output


def replaces_a_server(site: Site) -> None:
    one = site.servers["one"]
    [lost] = re.findall(r"^(\d+) .* three:", one.execute(f"tenure member ls {ROOT}"), re.MULTILINE)
    site.servers.pop("three").lose_disk()
    site.add_machine("four")
    with site.holder():
        site.join("four", one.await_silence(f"tenure member replace {lost} {ROOT}"))
        site.play()
    site.assert_repeatable()


def rotates_the_token_key_and_never_overwrites_it(site: Site) -> None:
    one, rotate = site.servers["one"], f"tenure token-key --rotate new.key {ROOT}"
    old = one.execute("cat /var/lib/tenure/token.key")
    code, output = outcome(one.start(rotate))
    assert code == 1 and "not finished" in output, output
    new = one.execute("cat new.key")
    site.use_token_key(new)
    site.play()
    site.client.execute("TENURE_API_KEY=@ci.key tenure lock deploy/a --endpoints one -- true")
    [user] = json.loads(one.execute(f"tenure user ls -o json {ROOT}"))["users"]
    one.execute(f"tenure user rm-key {user['api_keys'][0]['id']} {ROOT}")
    one.execute(rotate)
    new = one.execute("cat new.key")
    site.save_token_key(new)
    site.assert_repeatable()
    site.save_token_key(old)
    site.play(error="never overwritten")
    for server in site.servers.values():
        assert server.execute("cat /var/lib/tenure/token.key") == new
    site.save_token_key(new)


def refuses_lost_disks_and_restores_a_backup(site: Site) -> None:
    one = site.servers["one"]
    site.client.execute("tenure acquire deploy/kept --owner ann --ttl 1h")
    one.execute(f"tenure snapshot save /root/backup {ROOT}")
    for server in site.servers.values():
        server.lose_disk()
    site.play(error="its disk is lost")
    for server in site.servers.values():
        code, log = outcome(server.start("systemctl start tenure"))
        assert code != 0 and "is empty" in log, log
    site.play(RESTORE.replace("HOST", "one").replace("REMOTE_FILE", "/root/backup"))
    for name in ("two", "four"):
        site.join(name, one.execute(f"tenure member invite {ROOT}"))
    one.execute(f"tenure config set freeze=off {ROOT}")
    site.assert_repeatable()
    assert " ann" in one.execute(f"tenure show deploy/kept {ROOT}")


def main() -> None:
    assert os.environ["NAMESPACES"], "this test needs root, and a kernel that allows namespaces"
    run("mount", "-t", "tmpfs", "-o", "mode=700", "none", os.environ["SCRATCH"])
    os.umask(0o022)  # other users enter the roots of hosts
    site = Site()
    steps = (
        builds_a_secure_cluster,
        replaces_a_server,
        rotates_the_token_key_and_never_overwrites_it,
        refuses_lost_disks_and_restores_a_backup,
    )
    for step in steps:
        step(site)
        print(f"test {step.__name__} ... ok", flush=True)
    print(f"test result: ok. {len(steps)} passed; 0 failed")


main()
