"""Runs the manual's playbook through the life of a cluster."""

import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path

from containers import until
from hosts import outcome
from inventory import CREATE, JOIN, PLAYBOOK, RESTORE, ROOT, Inventory, prepare_namespaces

PLAYBOOK_LINES_MAX = 50


class Site(Inventory):
    """Three servers, and a client machine with an API key."""

    def __init__(self) -> None:
        super().__init__()
        _, self.client = self.new_host()
        self.client.install("tenure-client")
        self.use_token_key(self.client.execute("tenure token-key first.key 2>log; cat first.key"))
        for name in ("one", "two", "three"):
            self.add_machine(name)

    def add_machine(self, name: str) -> None:
        super().add_machine(name)
        self.client.execute(f"echo {self.servers[name].address} {name} >>/etc/hosts")
        settings = f"endpoints = {sorted(self.servers)}\napi_key = '@/ci.key'\n"
        self.client.write("/etc/tenure/client.toml", settings, "")

    def use_token_key(self, key: str) -> None:
        """Puts the key and a new API key into the operator's files, without asking a server."""
        self.client.write("/token.key", key, "-m 600")
        entry = self.client.execute(
            "rm -f ci.key; tenure api-key ci.key --token-key token.key 2>log"
        )
        user = f"[users.ci]\nallow = ['lock deploy/*']\nkeys = [{entry}]\n"
        self.save_cluster_file(user)
        self.save_token_key(key)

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


def starts_a_kept_volume_and_reports_a_stopped_server(site: Site) -> None:
    two = site.servers["two"]
    two.execute("systemctl stop tenure")
    site.play(error="the service does not run")
    trial = Path("adapters/packaging/debian/tenure.toml").read_text()
    two.write("/etc/tenure/tenure.toml", trial, "-m 644")
    site.play()
    site.assert_repeatable()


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
    for options in (RESTORE, JOIN):
        site.play(options.replace("-l HOST ", ""), error="add -l HOST")
    site.play(RESTORE.replace("HOST", "one").replace("REMOTE_FILE", "/root/backup"))
    for name in ("two", "four"):
        site.join(name, one.execute(f"tenure member invite {ROOT}"))
    one.execute(f"tenure config set freeze=off {ROOT}")
    site.assert_repeatable()
    assert " ann" in one.execute(f"tenure show deploy/kept {ROOT}")


def main() -> None:
    prepare_namespaces()
    site = Site()
    steps = (
        builds_a_secure_cluster,
        starts_a_kept_volume_and_reports_a_stopped_server,
        replaces_a_server,
        rotates_the_token_key_and_never_overwrites_it,
        refuses_lost_disks_and_restores_a_backup,
    )
    for step in steps:
        step(site)
        print(f"test {step.__name__} ... ok", flush=True)
    print(f"test result: ok. {len(steps)} passed; 0 failed")


main()
