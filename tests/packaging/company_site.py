"""What the operator of company.py sets up by the manual: servers, nginx and trust rules."""

import json
import os
import re
import shlex
from pathlib import Path
from typing import Any

from containers import folder, run, until
from hosts import Server
from inventory import CREATE, ROOT, Inventory
from office import Office, actor

URL = "https://locks.example"
# Instead of 12 hours, because a rotation waits for that time.
SIGN_IN_TTL = "1m"
PLATFORMS_ADDRESS = "10.42.0.254"
PLATFORMS = "token.actions.githubusercontent.com gitlab.com kubernetes.default.svc.cluster.local"
ISSUER_HOSTS = f"10.42.0.1 login.example\n{PLATFORMS_ADDRESS} {PLATFORMS}\n"
NGINX_CONFIG = """
user job;
pid /run/nginx.pid;
error_log /run/nginx.log;
events {}
http {
    log_format upstreams $upstream_addr;
    access_log /run/upstreams.log upstreams;
    include /etc/nginx/conf.d/*.conf;
}
"""


def quote(page: str, pattern: str) -> str:
    """The first match in a page of the manual."""
    found = re.findall(pattern, Path(f"docs/{page}.md").read_text())
    assert found, f"docs/{page}.md lacks {pattern}"
    return str(found[0])


def example(page: str, heading: str, language: str = "sh") -> str:
    return quote(page, rf"(?s)# {heading}\n.*?```{language}\n(.*?)```")


def issue_certificates() -> Path:
    """A folder with the company's CA, and one certificate for the proxy and the issuers."""
    made = folder()
    names = ",".join(f"DNS:{it}" for it in ["locks.example", "login.example", *PLATFORMS.split()])
    issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    script = f"""{issue} -subj /CN=company -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign
        {issue} -subj /CN=site -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt \
            -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,{names}"""
    run("sh", "-ec", script, cwd=made)
    return made


class CompanySite(Inventory):
    def __init__(self) -> None:
        super().__init__()
        self._certificates = issue_certificates()
        address, self._proxy = self.new_host()
        hosts = folder() / "hosts"
        hosts.write_text(f"127.0.0.1 localhost\n{address} locks.example\n{ISSUER_HOSTS}")
        run("mount", "--bind", hosts, "/etc/hosts")
        run("ip", "link", "set", "lo", "up")
        run("ip", "address", "add", f"{PLATFORMS_ADDRESS}/24", "dev", "pods")
        self.office = Office(self._certificates / "ca.crt")
        self.issuers = self.office.add_machine("issuers")
        self.issuers.start(
            f"cp {self._certificates}/tls.* .; {actor('issuers', PLATFORMS_ADDRESS)}"
        )
        until("the issuers serve", lambda: self.issuers.has_file("github.json"))
        self._create_cluster()
        self._start_proxy()

    def _create_cluster(self) -> None:
        for name in ("one", "two", "three"):
            self.add_machine(name)
        operator = self.office.add_machine("operator")
        operator.start(quote("operate/ansible", "`(tenure token-key .*?)`")).wait()
        self.save_token_key((operator.home / "token.key").read_text())
        self.save_cluster_file("")
        self.play(CREATE)
        for heading in ("People", "GitHub Actions", "GitLab CI", "Kubernetes"):
            rule = example("operate/sign-in", heading)
            self.operate(rule.replace(" --issuer", f" --ttl {SIGN_IN_TTL} --issuer"))
        for user in ("testers", "gitlab"):
            self.operate(f"tenure user allow {user} 'lock dev/*'")
        self.operate(example("guides/device-pool", "Share a pool of devices"))
        self.save_cluster_file(self.operate("tenure export"))

    def _start_proxy(self) -> None:
        self._proxy.execute("mkdir -p /var/lib/nginx /var/log/nginx /etc/nginx/conf.d")
        self._proxy.write("/etc/nginx/nginx.conf", NGINX_CONFIG, "")
        pair = run("cat", "tls.crt", "tls.key", cwd=self._certificates)
        self._proxy.write("/etc/nginx/locks.pem", pair, "-m 600")
        self.copy_ca_to_proxy()
        self.list_servers_in_proxy()
        self._proxy.execute(os.environ["NGINX_PROGRAM"])

    def add_machine(self, name: str) -> None:
        super().add_machine(name)
        new, authority = self.servers[name], (self._certificates / "ca.crt").read_text()
        new.execute(f"printf %s {shlex.quote(ISSUER_HOSTS)} >>/etc/hosts")
        new.write("/etc/ssl/certs/ca-certificates.crt", authority, "-D")

    def first_server(self) -> Server:
        return next(iter(self.servers.values()))

    def operate(self, script: str) -> str:
        return self.first_server().execute(f'tenure() {{ command tenure "$@" {ROOT}; }}\n{script}')

    def read(self, words: str) -> Any:
        return json.loads(self.operate(f"tenure {words} -o json"))

    def copy_ca_to_proxy(self) -> None:
        server, fetch = self.first_server(), quote("operate/security", "`(curl .*/ca.crt.*?)`")
        server.execute(fetch.replace("HOST", server.address))
        self._proxy.write("/etc/nginx/tenure-ca.crt", server.execute("cat ca.crt"), "")

    def list_servers_in_proxy(self) -> None:
        text = example("operate/load-balancers", "Behind a proxy", "nginx")
        for number, server in enumerate(self.servers.values(), 1):
            text = text.replace(f"10.0.0.{number}:", f"{server.address}:")
        self._proxy.write("/etc/nginx/conf.d/tenure.conf", text, "")

    def reload_proxy(self) -> None:
        self._proxy.execute(f"{os.environ['NGINX_PROGRAM']} -s reload")

    def busiest_server(self) -> str:
        """The one to which nginx has sent most of the office's HTTP requests."""
        log = self._proxy.execute("cat /run/upstreams.log")
        return max(self.servers, key=lambda name: log.count(f"{self.servers[name].address}:"))

    def curl(self, key: str, *words: str) -> str:
        curl = ["curl", "-q", "--noproxy", "*", "--cacert", self._certificates / "ca.crt"]
        return run(*curl, "-H", f"Authorization: Bearer {key}", *words)

    def status_for_key(self, key: str) -> int:
        return int(self.curl(key, "-o", "/dev/null", "-w", "%{http_code}", f"{URL}/v1/me"))

    def print_logs(self) -> None:
        logs = {it.home.name: it.log for it in self.office.machines()}
        logs |= {name: it.root / "run/tenure.log" for name, it in self.servers.items()}
        for name, log in (logs | {"nginx": self._proxy.root / "run/nginx.log"}).items():
            lines = log.read_text().splitlines() if log.exists() else []
            print(f"--- {name}", *list(dict.fromkeys(lines))[-30:], sep="\n", flush=True)
