"""Tests of `tenure setup`, on hosts with the real package."""

import re
from pathlib import Path

from containers import Network
from hosts import Server, outcome
from manual import in_manual

ROOT = "--root /var/lib/tenure"
TRIAL = "--endpoints 127.0.0.1:7601"
FIRST_LOCK_COMMANDS_MAX = 10


def check_tutorial(network: Network, packages: Path) -> None:
    """Types every command, in order."""
    hosts = {name: Server(name, network, packages) for name in ("one", "two", "three", "four")}
    page = Path("docs/start/first-cluster.md").read_text().split("## Without systemd")[0]
    for number, host in enumerate(hosts.values(), 1):
        page = page.replace(f"10.0.0.{number}", host.address)
    steps = re.findall(r"^(\w+)([#$]) (.*)\n((?:(?:tenure |tnr_).*\n)*)", page, re.MULTILINE)
    assert any(it[2].startswith("tenure lock deploy/") for it in steps[:FIRST_LOCK_COMMANDS_MAX])
    secrets: dict[str, str] = {}
    exports = ""
    for name, prompt, typed, shown in steps:
        host, line = hosts[name], re.sub(r"tnr_\S+", lambda it: secrets[it[0]], typed)
        output = ""
        if line == "apt install ./tenure_*.deb":
            host.install("tenure")
        elif line.startswith("export "):
            exports += f"{line}\n"
        elif prompt == "$":
            host.execute(exports + line, "job")
        elif line == f"tenure member ls {ROOT}":
            host.await_voters(3)
        elif line.startswith("tenure member replace "):
            output = host.await_silence(line)
        else:
            output = host.execute(line)
        printed = re.findall(r"tnr_\w+", output)
        secrets.update(zip(re.findall(r"tnr_\S+", shown), printed, strict=True))
    del hosts["three"]
    for host in hosts.values():
        host.execute("systemctl restart tenure")
    last = hosts["four"]
    last.execute(f"{exports}tenure lock deploy/prod --endpoints {last.address} -- true", "job")
    for host in hosts.values():
        host.lose_disk()


def assert_refused(host: Server, options: str, cause: str, user: str = "root") -> None:
    code, output = outcome(host.start(f"tenure setup {options}", user))
    assert code != 0 and cause in output, f"{options}: {code}\n{output}"


def check_refusals(network: Network, packages: Path) -> None:
    host, create = Server("one", network, packages), "--bootstrap --listen one"
    host.install("tenure")
    trial = host.pid()
    listed = "cluster = 'a'\ndata = '/var/lib/tenure'\nhosts = ['one', '10.42.0.1']\n"
    host.write("/hosts.toml", listed, "")
    host.write("/elsewhere.toml", listed.replace("/var/lib", "/srv"), "")
    host.execute("tenure token-key key; echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind")
    assert_refused(host, create, "as root", "job")
    for options, cause in [
        ("--bootstrap", "add --listen"),
        ("--listen one", "its disk is lost"),
        ("--bootstrap --listen 10.42.0.1", "not an address of this machine"),
        ("--listen one --join one:7600 --invite x", "not an invitation"),
        ("--listen one --restore key --freeze 1h --token-key key", "backup"),
        ("--bootstrap --config hosts.toml", "add --token-key"),
        ("--bootstrap --config elsewhere.toml", "mount the disk there"),
    ]:
        assert_refused(host, options, cause)
    lock = f"held --owner ann --zone shop {TRIAL}"
    host.execute(f"tenure zone add shop {TRIAL}; tenure acquire {lock} --ttl 1h")
    assert_refused(host, create, "locks are held")
    assert host.pid() == trial
    host.execute("systemctl stop tenure")
    assert_refused(host, create, "locks are held")
    host.execute(f"tenure release {lock}; cp /etc/tenure/tenure.toml trial.toml")

    host.execute(f"tenure setup {create}")
    host.execute("tenure snapshot save trial.backup --data /var/lib/tenure/set-aside/trial-*")
    host.execute(f"tenure lock a --endpoints {host.address} {ROOT} -- true")
    assert outcome(host.start(f"tenure lock a {TRIAL} -- true", "job"))[0] != 0
    assert_refused(host, create, "already set up")
    assert_refused(host, "--token-key key", "never overwritten")
    assert host.execute("tenure setup") == "no changes\n"
    host.execute("cp trial.toml /etc/tenure/tenure.toml")
    assert_refused(host, create, "another server than the trial server")
    host.lose_disk()

    joining = "data = 'd'\nlisten = 'one:7600'\njoin.addresses = ['10.42.0.1:7600']"
    host.write("/join.toml", joining, "")
    host.execute("mkdir d; touch d/superblock; cp key d/token.key")
    assert 'add `bind = "0.0.0.0"`' in outcome(host.start("tenure doctor --config join.toml"))[1]


def check_recovery(network: Network, packages: Path) -> None:
    host = Server("one", network, packages)
    host.install("tenure")
    # What an interrupted run leaves behind.
    host.execute("systemctl stop tenure; cd /var/lib/tenure; mkdir -p set-aside/unfinished")
    host.execute("cd /var/lib/tenure; mv superblock wal set-aside/unfinished")
    assert_refused(host, f"--bootstrap --listen {host.address}:80", "journalctl")
    host.execute("test ! -e /run/tenure.once; cd /var/lib/tenure/set-aside/trial-*; ls wal log-end")
    host.execute(f"tenure setup --bootstrap --listen {host.address}")
    host.execute(f"tenure acquire kept --owner ann --ttl 1h {ROOT}")
    host.execute(f"tenure snapshot save tenure.backup {ROOT}; cp /var/lib/tenure/token.key .")
    host.lose_disk()
    host.execute("echo \"names = ['locks']\" >>/etc/tenure/tenure.toml")
    assert_refused(host, "--bootstrap --listen one", "would overwrite")
    host.execute(in_manual(r"`(tenure setup --restore .*?)`"))
    assert " ann" in host.execute(f"systemctl restart tenure; tenure show kept {ROOT}")
    assert "zone-closed" in outcome(host.start(f"tenure acquire new {ROOT}"))[1]
    host.lose_disk()


def check_new_system(network: Network, packages: Path) -> None:
    """A machine keeps its data volume, and gets the package's own configuration again."""
    one, two = Server("one", network, packages), Server("two", network, packages)
    for host in (one, two):
        host.install("tenure")
    one.execute(f"tenure setup --bootstrap --listen {one.address}")
    [join] = re.findall(r"--join \S+ --invite \S+", one.execute(f"tenure member invite {ROOT}"))
    two.write("/right.key", one.execute("cat /var/lib/tenure/token.key"), "-m 600")
    two.execute("tenure token-key outdated.key; cp /etc/tenure/tenure.toml trial.toml")
    assert_refused(two, f"{join} --listen {two.address} --token-key outdated.key", "journalctl")
    two.execute(f"tenure setup {join} --listen {two.address} --token-key right.key")
    one.await_voters(2)

    two.execute("systemctl stop tenure")
    assert "the service does not run" in two.execute("tenure setup")
    assert outcome(two.start("systemctl is-active tenure"))[0] != 0
    two.execute("cp trial.toml /etc/tenure/tenure.toml")
    assert_refused(two, f"{join} --listen {two.address}", "leave out --bootstrap")
    assert_refused(two, f"--listen {two.address} --token-key outdated.key", "never overwritten")
    assert_refused(two, f"--listen {two.address}:80", "journalctl")
    two.execute(f"tenure setup --listen {two.address} --token-key right.key")
    two.execute(f"tenure lock a {ROOT} -- true")
    assert two.execute("tenure setup") == "no changes\n"
    for host in (one, two):
        host.lose_disk()
