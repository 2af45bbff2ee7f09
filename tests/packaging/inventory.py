"""Runs the manual's playbook with Ansible.

The hosts have apt and the real package, and stand-ins for ssh and systemctl.
"""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from containers import Network, folder, run
from hosts import Host, Server

PAGE = Path("docs/operate/ansible.md").read_text()
[PLAYBOOK] = re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)
CREATE, JOIN, RESTORE = re.findall(r"`(-.*first_start=.*)`", PAGE)
[CONFIG] = re.findall(
    r"```toml\n(cluster = .*?)```", Path("docs/reference/configuration.md").read_text(), re.DOTALL
)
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


def prepare_namespaces() -> None:
    assert os.environ["NAMESPACES"], "this test needs root, and a kernel that allows namespaces"
    run("mount", "-t", "tmpfs", "-o", "mode=700", "none", os.environ["SCRATCH"])
    os.umask(0o022)  # other users enter the roots of hosts


class Inventory:
    """The operator's files, and the servers."""

    def __init__(self) -> None:
        self._files, self._packages, self._network = folder(), folder(), Network()
        quick = dict(os.environ, DPKG_DEB_COMPRESSOR_TYPE="none")
        program = os.environ["TENURE"]
        run("adapters/packaging/build", "--program", program, self._packages, env=quick)
        run("cp", *self._packages.glob("tenure_*.deb"), self._files / "tenure.deb")
        (self._files / "tenure.yml").write_text(PLAYBOOK)
        (self._files / "ansible.cfg").write_text(ANSIBLE_CONFIG)
        (self._files / "password").write_text("of the vault")
        self.servers: dict[str, Server] = {}

    def new_host(self) -> tuple[str, Host]:
        """A machine outside the inventory, after its address."""
        address, namespace = self._network.attach()
        return address, Host(namespace, self._packages)

    def add_machine(self, name: str) -> None:
        """Adds a new machine to the name service, the inventory and `hosts`."""
        new = Server(name, self._network, self._packages)
        new.execute("mkdir -p /etc/apt/apt.conf.d /var/lib/apt/lists /var/cache/apt/archives")
        for other, server in self.servers.items():
            new.execute(f"echo {server.address} {other} >>/etc/hosts")
        for host in self.servers.values():
            host.execute(f"echo {new.address} {name} >>/etc/hosts")
        self.servers[name] = new
        ssh = self._files / name
        ssh.write_text(f'#!/bin/bash\nexec {shlex.join(new.shell())} -c "${{!#}}"\n')
        ssh.chmod(0o755)
        names = sorted(self.servers)  # a new name shifts the positions of the others
        lines = [f"{it} ansible_ssh_executable={self._files / it}" for it in names]
        (self._files / "inventory").write_text("\n".join(["[tenure]", *lines]))
        (self._files / "tenure.toml").write_text(re.sub(r"\[.*\]", str(names), CONFIG))

    def save_cluster_file(self, text: str) -> None:
        (self._files / "cluster.toml").write_text(text)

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
