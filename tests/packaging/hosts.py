"""Stands in for Debian machines, on which dpkg installs the packages. They have no systemd."""

import re
import shlex
import subprocess
from pathlib import Path

from containers import PATIENCE_S, Network, folder, run, until

PACKAGES = ("adduser", "libc6", "libgcc-s1")
FILES = {
    "etc/passwd": "root:x:0:0::/root:/bin/sh\njob:x:1000:1000::/home/job:/bin/sh\n",
    "etc/group": "root:x:0:\njob:x:1000:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files\n",
    "etc/hosts": "127.0.0.1 localhost\n",
}


class Host:
    """A root with a copy-on-write view of this machine's /usr, and the accounts root and job."""

    def __init__(self, network_namespace: Path, packages: Path) -> None:
        """The folder `packages` appears as /target/dist."""
        self.root = folder()
        self._namespace = network_namespace
        for name in ("usr", "etc", "dev", "proc", "run", "tmp", "var/lib/dpkg", "target/dist"):
            (self.root / name).mkdir(parents=True)
        for name in ("bin", "sbin", "lib", "lib64"):
            (self.root / name).symlink_to(f"usr/{name}")
        for name, text in FILES.items():
            (self.root / name).write_text(text)
        installed = run("dpkg-query", "--status", *PACKAGES)
        # apt refuses to work while their own dependencies are missing.
        installed = re.sub(r"^(Pre-)?Depends: .*\n", "", installed, flags=re.MULTILINE)
        (self.root / "var/lib/dpkg/status").write_text(installed)
        layers = f"lowerdir=/usr,upperdir={folder()},workdir={folder()}"
        run("mount", "-t", "overlay", "-o", layers, "none", self.root / "usr")
        run("mount", "-t", "proc", "proc", self.root / "proc")
        run("mount", "--rbind", "/dev", self.root / "dev")
        run("mount", "--bind", "-o", "ro", packages, self.root / "target/dist")
        # This machine may have Tenure installed.
        self.execute("rm -f /usr/bin/tenure /usr/lib/systemd/system/tenure.service")

    def shell(self, user: str = "root") -> list[str]:
        """Words that run a shell whose only variable is `PATH`. A user has that of cron."""
        path = "/usr/sbin:/usr/bin" if user == "root" else "/usr/bin:/bin"
        words = ["nsenter", f"--net={self._namespace}", "chroot", str(self.root)]
        words += ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
        return [*words, "env", "-i", f"PATH={path}", "sh"]

    def start(self, line: str, user: str = "root") -> subprocess.Popen[str]:
        words = [*self.shell(user), "-ec", line]
        output = subprocess.PIPE
        return subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, text=True
        )

    def execute(self, line: str, user: str = "root") -> str:
        """Runs a line that must succeed, and returns its output and errors."""
        code, output = outcome(self.start(line, user))
        assert code == 0, f"{line}: {code}\n{output}"
        return output

    def install(self, package: str) -> str:
        return self.execute(f"dpkg -i /target/dist/{package}_*.deb")

    def write(self, path: str, text: str, options: str) -> None:
        """Creates a file with these options of `install`."""
        self.execute(f"printf %s {shlex.quote(text)} | install {options} /dev/stdin {path}")

    def start_cron_job(self, crontab: str) -> subprocess.Popen[str]:
        """Starts the one job of a crontab with that file's variables, as cron does."""
        *variables, entry = crontab.splitlines()
        assert all(re.fullmatch(r"\w+=\S+", line) for line in variables), variables
        command = entry.split(maxsplit=5)[5]
        assert "%" not in command, "cron would end the command there"
        return self.start(shlex.join(["exec", "env", *variables, "sh", "-c", command]), "job")


class Server(Host):
    """A host whose `systemctl` is a stand-in that runs the package's unit."""

    def __init__(self, name: str, network: Network, packages: Path) -> None:
        self.address, namespace = network.attach()
        super().__init__(namespace, packages)
        self.write("/usr/bin/systemctl", Path("tests/packaging/systemctl.py").read_text(), "-m 755")
        self.execute("mkdir -p /run/systemd/system /root; rm -f /usr/sbin/policy-rc.d")
        self.execute(f"echo 127.0.1.1 {name} >>/etc/hosts")  # as Debian's installer does

    def pid(self) -> str:
        """The process ID of the service, which must run."""
        return self.execute("systemctl is-active tenure; cat /run/tenure.pid")

    def lose_disk(self) -> None:
        self.execute("systemctl stop tenure; rm -r /var/lib/tenure")

    def await_voters(self, count: int) -> None:
        def voters() -> int:
            _, table = outcome(self.start("tenure member ls --root /var/lib/tenure"))
            return len(re.findall(r"^\d+ +(?:up|leads) +voter", table, re.MULTILINE))

        until(f"{count} servers vote", lambda: voters() == count)

    def await_silence(self, line: str) -> str:
        """Repeats `tenure member replace` while the stopped server still counts as running."""

        def attempt() -> str:
            code, output = outcome(self.start(line))
            assert code == 0 or " is running" in output, output
            return "" if code else output

        return str(until("the server counts as stopped", attempt))


def outcome(process: subprocess.Popen[str]) -> tuple[int, str]:
    """Waits for the end of a shell, and returns its exit code and all that it has printed."""
    output, _ = process.communicate(timeout=PATIENCE_S)
    return process.returncode, output
