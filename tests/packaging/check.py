"""The tests that `run` starts. Arguments choose tests by a part of their names."""

import base64
import contextlib
import functools
import hashlib
import json
import os
import platform
import re
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import textwrap
import traceback
from collections.abc import Iterator
from pathlib import Path

import kubernetes_validate
import yaml

import chart_apply
import release
import setup_command
from containers import PATIENCE_S, Container, Image, Kubernetes, Network, folder, run, until
from hosts import Host, outcome
from manual import RESTORE, ROOT, in_manual, manual_steps

[CRONTAB] = re.findall(r"```crontab\n(.*?)```", Path("docs/guides/cron.md").read_text(), re.DOTALL)
PODS = ["tenure-0", "tenure-1", "tenure-2"]
network = functools.cache(Network)


def pack(*options, **how):
    out = folder()
    quick = dict(os.environ, DPKG_DEB_COMPRESSOR_TYPE="none", TMPDIR=str(folder()), **how.pop("env", {}))
    run("adapters/packaging/build", "--program", os.environ["TENURE"], *options, out, env=quick, **how)
    return out


results = functools.cache(pack)


@functools.cache
def image():
    """The image that the manual's command builds. Without `-f`, Docker reads the file `Dockerfile`."""
    words = in_manual(r"^\$ docker build (.*)$").replace("target/dist", str(results())).split()
    context = Path(words[-1])
    return Image(Path(words[words.index("-f") + 1]) if "-f" in words else context / "Dockerfile", context)


@functools.cache
def unpacked(name: str) -> Path:
    root, [package] = folder(), results().glob(f"{name}_*.deb")
    run("dpkg-deb", "--raw-extract", package, root)
    return root


def manifests():
    return list(yaml.safe_load_all((results() / "kubernetes.yaml").read_text()))


def group_manifests() -> list[dict]:
    """What the manual applies for a further group, without Helm."""
    command = in_manual(r"`(sed .*) \\\| kubectl apply -f -`")
    return list(yaml.safe_load_all(run("sh", "-c", command, cwd=results())))


def rendered(*lines: str) -> list[dict]:
    """The objects of a release after these `helm` commands of the manual, of which each keeps the earlier values."""
    [namespace] = {line.split()[2] for line in lines}
    [chart] = {word.replace("target/dist", str(results())) for line in lines for word in line.split() if ".tgz" in word}
    values = ["=".join(it) for line in lines for it in re.findall(r"(--set|--set-file) (\S+)", line)]
    text = run("helm", "template", "tenure", chart, "--namespace", namespace, "--kube-version=1.30.0", *values)
    return [each for each in yaml.safe_load_all(text) if each]


def install_line() -> str:
    return manual_steps("Install")[0][2]


def test_packing_again_gives_the_same_bytes():
    first = (results() / "SHA256SUMS").read_text()
    assert ".deb" in first and ".tar.gz" in first
    assert (pack(umask=0o077, env={"TZ": "Asia/Tokyo"}) / "SHA256SUMS").read_text() == first


def test_the_packages_have_their_files_and_dependencies():
    for package, needed in (("tenure", "adduser, "), ("tenure-client", "")):
        root = unpacked(package)
        for pattern in ("usr/bin/tenure", "usr/share/man/man1/tenure-lock.1.gz", "usr/share/*/*/tenure.fish"):
            assert list(root.glob(pattern)), pattern
        assert (root / "usr/share/doc" / package / "examples/client.toml").is_file()
        assert "serve" in (root / "usr/share/bash-completion/completions/tenure").read_text()
        assert ".symtab" not in run("readelf", "--sections", root / "usr/bin/tenure")
        assert re.search(rf"Depends: {needed}libc6 \(>= 2\.\d+\)", (root / "DEBIAN/control").read_text())
    server = unpacked("tenure")
    assert (server / (server / "DEBIAN/conffiles").read_text().strip()[1:]).is_file()


def test_the_packages_have_the_files_of_the_manual_that_its_pages_link_to() -> None:
    for package in ("tenure", "tenure-client"):
        doc = unpacked(package) / "usr/share/doc" / package
        for page in Path("docs").rglob("*.md"):
            packed = doc / page.relative_to("docs")
            for link in re.findall(r'(?:\]\(|src=")([\w/.-]+)[#)"]', packed.read_text()):
                if (page.parent / link).resolve().is_relative_to(Path("docs").resolve()):
                    assert (packed.parent / link).exists(), f"{page}: {link}"


def test_the_server_package_has_the_pages_that_its_files_name() -> None:
    root = unpacked("tenure")
    for file in ("DEBIAN/postinst", "etc/tenure/tenure.toml", "usr/lib/systemd/system/tenure.service"):
        pages = re.findall(r"(?:/usr/share/doc/tenure/| )(\w[\w/-]*\.md)", (root / file).read_text())
        assert pages and all((root / "usr/share/doc/tenure" / page).is_file() for page in pages), file


def test_the_configuration_file_is_the_released_one() -> None:
    digest = hashlib.sha256((unpacked("tenure") / "etc/tenure/tenure.toml").read_bytes()).hexdigest()
    assert digest.startswith("c281ac962f784458"), "at an upgrade, dpkg would stop and offer to replace each cluster's settings"


def test_a_release_has_the_files_of_all_builds_and_their_checksums() -> None:
    release.check_collect(results())


def test_a_release_needs_the_version_of_its_tag_everywhere() -> None:
    release.check_notes()


def test_the_wheel_and_the_npm_packages_repeat_and_fetch_nothing() -> None:
    release.check_program_packages()


def test_the_npm_command_becomes_the_program_or_names_its_file() -> None:
    release.check_launcher()


def test_a_build_uses_and_publishes_its_profile() -> None:
    release.check_profile()


def test_the_static_build_for_arm_needs_no_helpers_of_gcc() -> None:
    release.check_atomics()


def test_the_training_needs_the_llvm_of_the_compiler() -> None:
    release.check_wrong_llvm()


def test_the_training_load_runs_without_an_error() -> None:
    if os.environ["NAMESPACES"]:
        run("ip", "link", "set", "lo", "up")
    run("adapters/packaging/train.py", os.environ["TENURE"], "0")


def new_host(package: str) -> Host:
    host = Host(network().attach()[1], results())
    host.install(package)
    return host


def as_root(pattern: str) -> str:
    """A line of the manual, without `sudo`."""
    return in_manual(rf"^\$ ({pattern}.*)$").replace("sudo ", "")


@contextlib.contextmanager
def packaged_server(host: Host, once: str = "") -> Iterator[None]:
    """Runs the command of the package's unit."""
    unit = (host.root / "usr/lib/systemd/system/tenure.service").read_text()
    [command] = re.findall(r"^ExecStart=(.*)$", unit, re.MULTILINE)
    server = host.start(f"ONCE={once}; exec {command}", "tenure")
    try:
        host.execute(f"tenure ls --endpoints 127.0.0.1:7601 --patience {PATIENCE_S}s")
        yield
    finally:
        server.terminate()
        code, log = outcome(server)
        assert code == 0, log


def test_host_gets_the_program_from_the_archive() -> None:
    host = Host(network().attach()[1], results())
    host.execute(as_root("tar -xf").replace("x86_64", platform.machine()).replace("musl", "gnu"))
    host.execute(as_root(r"sudo install tenure-\*"))
    assert host.execute("/usr/local/bin/tenure --version", "job") == run(os.environ["TENURE"], "--version")
    assert host.execute("ls tenure-*").split() == ["COPYRIGHT", "LICENSE-APACHE", "client.toml", "tenure"]


def test_host_takes_the_first_lock_of_the_readme_with_the_archive() -> None:
    host = Host(network().attach()[1], results())
    run("cp", "--parents", "README.md", release.SCRIPTS / "try-archive", host.root)
    host.execute("chmod 1777 /tmp; chmod -R a+rX /README.md /adapters; ip link set lo up")
    line = f"/{release.SCRIPTS}/try-archive /target/dist/*.tar.gz"
    assert "$ curl" in host.execute(line, "job")
    host.install("tenure")
    with packaged_server(host, "--bootstrap"):
        code, output = outcome(host.start(line, "job"))
    assert code == 1 and "has not started" in output, output


def test_host_with_the_client_package_gets_no_server_and_no_user() -> None:
    host = new_host("tenure-client")
    assert host.execute("dpkg-query --control-list tenure-client").split() == ["md5sums"], "it runs no script"
    assert not re.findall(r"^/(?:etc/tenure/|var|.*/tenure\.service).*", host.execute("dpkg -L tenure-client"), re.MULTILINE)
    assert host.execute("stat -c %a /etc/tenure") == "755\n"


def test_host_with_the_server_package_is_told_that_its_cluster_is_local() -> None:
    host, notice = Host(network().attach()[1], results()), "serves only this machine"
    assert notice in host.install("tenure")
    upgrade = host.install("tenure")
    assert notice in upgrade and "install the package tenure-client" in upgrade and "chmod" not in upgrade
    [advice] = re.findall(r"^ +(echo .*)$", upgrade, re.MULTILINE)
    assert advice == as_root(r"echo .*127\.0\.0\.1")
    with packaged_server(host, "--bootstrap"):
        assert "no cluster is configured" in host.execute("tenure lock first --quiet -- true", "job")
        host.execute(f"umask 077; {advice}")
        assert host.execute("tenure lock first --quiet -- true", "job") == ""
    assert notice not in host.install("tenure"), "the advice would overwrite client.toml"
    host.execute("rm /etc/tenure/client.toml; sed -i s/127.0.0.1/10.0.0.1/ /etc/tenure/tenure.toml")
    assert notice not in host.install("tenure")


def test_host_keeps_its_data_and_settings_when_one_package_replaces_the_other() -> None:
    host = new_host("tenure-client")
    host.execute(as_root(r"echo .*127\.0\.0\.1"))
    settings = host.execute("cat /etc/tenure/client.toml")

    def change_to(package: str) -> None:
        host.install(package)
        states = host.execute("dpkg-query --show --showformat '${db:Status-Status} ${Package}\\n' 'tenure*'")
        assert re.findall(r"^installed (.*)", states, re.MULTILINE) == [package]
        assert host.execute(f"dpkg --verify {package}; cat /etc/tenure/client.toml", "job") == settings

    change_to("tenure")
    host.execute(f"cd /tmp; tenure token-key token.key; {in_manual(r'`(install -g tenure .*?)`')}")
    with packaged_server(host, "--bootstrap"):
        token = host.execute("tenure acquire kept --ttl 10m 2>/dev/null", "job").strip()
    for package in ("tenure", "tenure-client", "tenure"):
        change_to(package)
        host.execute("test ! -r /etc/tenure/token.key; test ! -r /var/lib/tenure/token.key", "job")
    with packaged_server(host):
        host.execute(f"tenure release kept --token {token}", "job")
    change_to("tenure-client")
    host.execute("dpkg --purge tenure")
    assert host.execute("dpkg --verify tenure-client; dpkg --purge tenure-client >/dev/null 2>&1; cat /etc/tenure/client.toml") == settings


def test_host_whose_directory_hides_a_key_is_told_to_open_it() -> None:
    host = new_host("tenure")
    host.execute("chmod 750 /etc/tenure")
    host.write("/etc/tenure/token.key", "secret", "-m 644")
    assert "chmod o+x /etc/tenure" in host.install("tenure")
    host.execute("test ! -r /etc/tenure/token.key", "job")


def test_hosts_follow_the_tutorial() -> None:
    setup_command.check_tutorial(network(), results())


def test_host_keeps_its_trial_server_if_setup_refuses() -> None:
    setup_command.check_refusals(network(), results())


def test_host_repeats_a_failed_setup_and_restores_a_backup() -> None:
    setup_command.check_recovery(network(), results())


def test_host_with_a_new_system_starts_its_kept_data() -> None:
    setup_command.check_new_system(network(), results())


def cron_hosts() -> list[Host]:
    """Two client machines with a job and its key. For them, `locks.example` is a new cluster with TLS."""
    place, volume = network().attach(), folder() / "volume"
    run("cp", "-a", image().root / "var/lib/tenure", volume)
    serve = f"serve --bootstrap --listen {place[0]}:7600 --data /var/lib/tenure".split()
    server = Container(image(), place, serve, [(volume, "/var/lib/tenure", "rw")], image().user)
    until("it is ready", lambda: server.status(f"https://{place[0]}:7600/readyz") == 200)
    key = server.ask("tenure user add cron --allow 'lock cron/*' --root /var/lib/tenure")
    hosts = [new_host("tenure-client"), new_host("tenure-client")]
    for host in hosts:
        host.execute(f"echo {place[0]} locks.example >>/etc/hosts")
        host.write("/etc/tenure/cron.key", f"{key}\n", "-o job -m 600")
        host.write("/usr/bin/report.sh", "#!/bin/sh\necho reported\n", "-m 755")
    return hosts


def assert_one_runs(hosts: list[Host], crontab: str) -> None:
    jobs = [host.start_cron_job(crontab) for host in hosts]
    outcomes = sorted(map(outcome, jobs))
    assert outcomes == [(0, "reported\n"), (73, "")], outcomes


def test_hosts_run_the_job_of_the_cron_guide_once() -> None:
    assert_one_runs(cron_hosts(), CRONTAB)


def test_hosts_run_the_cron_job_once_with_client_toml_instead_of_variables() -> None:
    by_manual, by_example = cron_hosts()
    by_manual.execute(as_root("sudo install -d"))
    by_manual.execute(as_root(r"echo .*locks\.example"))
    by_manual.execute(f"echo '{in_manual(r'`(api_key = .*?)`')}' >>/etc/tenure/client.toml")
    # With all settings switched on. An unknown one would get a warning.
    by_example.execute(r"sed 's/^#\(\w\)/\1/' /usr/share/doc/tenure-client/examples/client.toml >/etc/tenure/client.toml")
    for host in (by_manual, by_example):
        host.execute("mv /etc/tenure/cron.key /etc/tenure/client.key")
    assert_one_runs([by_manual, by_example], CRONTAB.splitlines()[-1])


def test_every_server_has_all_names_of_the_service() -> None:
    objects = manifests() + in_results("target/dist/kubernetes-restored.yaml")
    files = [text for each in objects if each["kind"] == "ConfigMap" for text in each["data"].values()]
    assert len(files) == 2 * len(PODS)
    for text in files:
        for suffix in ("", ".tenure", ".tenure.svc", ".tenure.svc.cluster.local"):
            assert re.search(rf'^names = .*"tenure{re.escape(suffix)}"', text, re.MULTILINE), text


def test_the_script_refuses_wrong_arguments():
    for words, cause in [
        (["--program", "missing"], "no such file"),
        (["--revision=one"], "not a number"),
        (["--profile=missing"], "no such file"),
        (["--profile", "README.md"], "another version or machine"),
        (["--train", "--profile", "README.md"], "only one of"),
        (["--program", os.environ["TENURE"], results()], "is not empty"),
    ]:
        done = subprocess.run(["adapters/packaging/build", *words], capture_output=True, text=True)
        assert done.returncode == 2 and cause in done.stderr, done


def test_the_script_refuses_a_build_with_symbols():
    tools, target = folder(), folder()
    # This `cargo` builds nothing. It puts a program with symbols where the script expects its result.
    (tools / "cargo").write_text("""#!/bin/sh
if [ "$1" = tree ]; then exec echo crate; fi
until [ "$1" = --target ]; do shift; done
echo 'int main() {}' | cc -x c -o "$0.out" -
install -D "$0.out" "$CARGO_TARGET_DIR/$2/release/tenure"
""")
    (tools / "cargo").chmod(0o755)
    env = dict(os.environ, PATH=f"{tools}:{os.environ['PATH']}", CARGO_TARGET_DIR=str(target))
    done = subprocess.run(["adapters/packaging/build"], capture_output=True, text=True, env=env)
    assert done.returncode == 2 and "is not stripped" in done.stderr, done


def test_the_manifests_fit_the_schemas_of_kubernetes():
    for each in manifests() + in_results("target/dist/kubernetes-restored.yaml") + group_manifests():
        kubernetes_validate.validate(each, kubernetes_validate.latest_version(), strict=True)


def test_chart_is_the_source_of_the_manifests() -> None:
    out = folder()
    run("adapters/packaging/generate-manifests", out)
    files = [file.relative_to(out) for file in out.rglob("*.y*ml")]
    assert len(files) == 4
    for file in files:
        is_current = (out / file).read_text() == Path("adapters/packaging", file).read_text()
        assert is_current, f"{file}: run adapters/packaging/generate-manifests"
    chart = yaml.safe_load(Path("adapters/packaging/chart/Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == run(os.environ["TENURE"], "--version").split()[1]


ALL_OBJECTS = "backup.claim=backups,ingress.host=locks.example,maintenance=true,monitoring.serviceMonitor=true,networkPolicy.enabled=true,rollout.admissionPolicy=true"


def with_values(values: dict, switches: str = ALL_OBJECTS) -> dict[str, dict]:
    """The chart's objects by `Kind/name`."""
    options = ["--namespace=shop", "--kube-version=1.30.0", "--values=-", f"--set={switches}"]
    text = run("helm", "template", "adapters/packaging/chart", *options, input=json.dumps(values))
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(text) if each}


def pod_templates(objects: dict[str, dict]) -> list[dict]:
    """That of the servers is the first."""
    job = objects["CronJob/tenure-backup"]["spec"]["jobTemplate"]
    return [each["spec"]["template"] for each in (objects["StatefulSet/tenure"], job, objects["Deployment/tenure-backup-reader"])]


def test_chart_always_replaces_pods_and_leaves_its_namespace_only_for_the_policy() -> None:
    for value in ("automatic=true", "automatic=false", "admissionPolicy=true"):
        objects = with_values({}, f"rollout.{value}")
        servers = objects["StatefulSet/tenure"]["spec"]
        assert servers["updateStrategy"]["type"] == "RollingUpdate"
        assert any("namespace" not in each["metadata"] for each in objects.values()) == (value == "admissionPolicy=true")
        assert objects["PodDisruptionBudget/tenure"]["spec"] == {"maxUnavailable": 1, "selector": servers["selector"]}


def test_chart_adds_labels_and_annotations_and_keeps_those_that_select() -> None:
    objects = with_values({
        "commonLabels": {"team": "7", "app.kubernetes.io/name": "shop"},
        "commonAnnotations": {"wave": "1"},
        "podLabels": {"tier": "locks"},
        "podAnnotations": {"inject": "false"},
    })
    for name, each in objects.items():
        assert each["metadata"]["labels"]["team"] == "7" and each["metadata"]["annotations"]["wave"] == "1", name
    assert objects["Service/members"]["metadata"]["labels"]["app.kubernetes.io/name"] == "tenure"
    for pod, name in zip(pod_templates(objects), ("tenure", "tenure-backup", "tenure-backup-reader")):
        assert pod["metadata"]["labels"] == {"team": "7", "tier": "locks", "app.kubernetes.io/name": name}
        assert pod["metadata"]["annotations"]["inject"] == "false"


def test_chart_gives_the_settings_of_pods_to_all_of_them() -> None:
    fields = {"priorityClassName": "high", "serviceAccountName": "locks", "tolerations": [{"operator": "Exists"}]}
    nodes = {"preferredDuringSchedulingIgnoredDuringExecution": []}
    pods = pod_templates(with_values(fields | {
        "openshift": True,
        "podSecurityContext": {"fsGroup": 1000680000},
        "containerSecurityContext": {"readOnlyRootFilesystem": False},
        "affinity": {"nodeAffinity": nodes},
        "imagePullPolicy": "Always",
    }))
    for pod in (each["spec"] for each in pods):
        assert fields.items() <= pod.items() and pod["affinity"]["nodeAffinity"] == nodes
        assert {"fsGroup": 1000680000, "runAsNonRoot": True}.items() <= pod["securityContext"].items()
        assert "runAsUser" not in pod["securityContext"]
        [container] = pod["containers"]
        assert {"readOnlyRootFilesystem": False, "allowPrivilegeEscalation": False}.items() <= container["securityContext"].items()
        assert container["imagePullPolicy"] == "Always"
    assert ["podAntiAffinity" in pod["spec"]["affinity"] for pod in pods] == [True, False, False]
    one_node = {"podAntiAffinity": {}}
    assert pod_templates(with_values({"affinity": one_node}))[0]["spec"]["affinity"] == one_node


def test_chart_exposes_only_the_service_for_clients() -> None:
    fields = {"type": "LoadBalancer", "loadBalancerSourceRanges": ["10.0.0.0/8"]}
    objects = with_values({"service": fields | {"annotations": {"internal": "true"}}})
    assert fields.items() <= objects["Service/tenure"]["spec"].items()
    assert objects["Service/tenure"]["metadata"]["annotations"] == {"internal": "true"}
    assert objects["Service/members"] == with_values({})["Service/members"]


def test_chart_has_an_ingress_that_reaches_the_http_port_with_tls() -> None:
    [[upgrade]] = manual_steps("Connect from outside")
    before, after = rendered(install_line()), rendered(install_line(), upgrade)
    [ingress] = [each for each in after if each not in before]  # so no pod is replaced
    kubernetes_validate.validate(ingress, kubernetes_validate.latest_version(), strict=True)
    [rule] = ingress["spec"]["rules"]
    assert ingress["spec"]["tls"] == [{"hosts": [rule["host"]], "secretName": "locks-tls"}]
    backend = rule["http"]["paths"][0]["backend"]["service"]
    [service] = [each for each in after if (each["kind"], each["metadata"]["name"]) == ("Service", backend["name"])]
    assert backend["port"] | {"port": 7600} in service["spec"]["ports"]
    assert ingress["metadata"]["annotations"]["nginx.ingress.kubernetes.io/backend-protocol"] == "HTTPS"

    own = {"haproxy.org/timeout-server": "60s", "cert-manager.io/issuer": "company"}
    changed = with_values({"ingress": {"className": "haproxy", "annotations": own}})["Ingress/tenure"]
    assert changed["metadata"]["annotations"] == ingress["metadata"]["annotations"] | own
    assert {"ingressClassName": "haproxy", "tls": [{"hosts": ["locks.example"]}]}.items() <= changed["spec"].items()


def test_chart_has_an_ingress_that_balances_as_the_manual_does() -> None:
    def annotations(values: dict) -> dict:
        return with_values(values)["Ingress/tenure"]["metadata"]["annotations"]

    manual = Path("docs/operate/load-balancers.md").read_text()
    usual, snippet = annotations({}), "haproxy.org/backend-config-snippet"
    assert "balance " in usual[snippet] and textwrap.indent(usual[snippet], "    ") in manual
    assert f"option httpchk GET {usual['haproxy.org/check-http']}\n" in manual
    assert usual["nginx.ingress.kubernetes.io/upstream-hash-by"] == "$connection"
    for holder in ("ingress", "service"):  # the snippet would override the operator's choice
        assert snippet not in annotations({holder: {"annotations": {"haproxy.org/load-balance": "leastconn"}}})


def test_chart_that_is_not_enabled_has_no_objects() -> None:
    assert with_values({"enabled": False}) == {}


def test_chart_limits_every_rule_to_the_job_of_its_service_monitor() -> None:
    general = yaml.safe_load(Path("docs/prometheus/alerts.yml").read_text())
    assert with_values({}, "monitoring.prometheusRule=true")["PrometheusRule/tenure"]["spec"] == general
    assert "PrometheusRule/tenure" not in with_values({"monitoring": {"prometheusRule": False}})
    [group] = with_values({"monitoring": {"alertLabels": {"team": "a"}}})["PrometheusRule/tenure"]["spec"]["groups"]
    for rule, source in zip(group["rules"], general["groups"][0]["rules"], strict=True):
        assert rule["labels"] == source["labels"] | {"namespace": "shop", "team": "a"}
        matchers = re.findall(r"\b(?:up|tenure_\w+)\b(\{[^,}]*)?", rule["expr"])
        assert set(matchers) == {'{job="tenure/shop"'}, rule


def test_chart_has_a_new_job_for_each_file_and_keeps_its_servers() -> None:
    chart_apply.check_jobs(with_values)


def test_chart_refuses_wrong_values() -> None:
    for value in ("size=4", "replicas=5", "backup.enabled=true", "extraEnv[0].name=POD", "monitoring.alertLabels.cost-centre=a"):
        done = subprocess.run(["helm", "template", "adapters/packaging/chart", "--set", value], capture_output=True, text=True)
        assert done.returncode == 1 and "schema" in done.stderr, done


def test_chart_scrapes_the_pods_that_are_not_ready() -> None:
    [[_, upgrade]] = manual_steps("Monitoring")
    objects = {(each["kind"], each["metadata"]["name"]): each for each in rendered(install_line(), upgrade)}
    members = objects["Service", "members"]
    assert objects["ServiceMonitor", "tenure"]["spec"]["selector"]["matchLabels"] == members["metadata"]["labels"]
    assert members["spec"]["publishNotReadyAddresses"]


def test_container_ends_cleanly_as_pid_1_and_keeps_its_locks():
    place, volume = network().attach(), folder() / "volume"
    run("cp", "-a", image().root / "var/lib/tenure", volume)
    first = shlex.split(in_manual(r"^\s*tenure:\S+ (serve .*)$").replace("HOST", place[0]))
    for args in (first, [word for word in first if word != "--bootstrap"]):
        server = Container(image(), place, args, [(volume, "/var/lib/tenure", "rw")], image().user)
        until("it is ready", lambda: server.status(f"https://{place[0]}:7600/readyz") == 200)
        facts = Path(f"/proc/{server.pid()}/status").read_text()
        assert re.search(r"NSpid:.*\t1\n", facts) and "Uid:\t7600\t" in facts, facts
        assert "Read-only" in server.execute("touch /file 2>&1 || true")
        if args == first:
            token = server.ask("tenure acquire kept --ttl 10m --root /var/lib/tenure")
        else:
            server.ask(f"tenure release kept --token {token} --root /var/lib/tenure")
        assert server.stop(signal.SIGTERM) == 0, server.log()


def test_container_has_the_public_authorities() -> None:
    """Without any, a server with an HTTPS webhook refuses to start."""
    place, volume = network().attach(), folder() / "volume"
    run("cp", "-a", image().root / "var/lib/tenure", volume)
    args = f"serve --bootstrap --listen {place[0]}:17700 --data /var/lib/tenure --notify https://{place[0]}:17700"
    server = Container(image(), place, args.split(), [(volume, "/var/lib/tenure", "rw")], image().user)
    until("it is ready", lambda: server.status(f"https://{place[0]}:17700/readyz") == 200)
    server.kill()


def new_cluster():
    """The chart's cluster. Its pods start one by one, each before its name resolves."""
    key = folder() / "token.key"
    run(os.environ["TENURE"], "token-key", key)
    secret, file = in_manual(r"create secret generic (\S+ --from-file=\S+)").split(" --from-file=")
    made = Kubernetes(image(), network(), rendered(install_line()), {secret: {file: key.read_text()}})
    assert made.set["spec"]["replicas"] == len(PODS)
    for name in PODS:
        made.start(name)
        made.await_probe(name, "startupProbe")
        made.await_probe(name, "livenessProbe")
        if name == PODS[0]:
            made.await_probe(name, "readinessProbe", 503)
            assert without_tls(made.pods[name], "/readyz") == (503, "")
            assert made.set["spec"]["podManagementPolicy"] == "Parallel", "the next pod would wait for this one"
        made.publish()
    settle(made)
    return made


cluster = functools.cache(new_cluster)


def settle(pods):
    for name in PODS:
        pods.await_probe(name, "readinessProbe")
    pods.publish()


def test_pods_form_a_cluster_that_users_reach_by_its_service():
    client = cluster().pods[PODS[0]]
    key = client.ask(in_manual(r"exec tenure-0 -- (tenure user add ci .*)$"))
    endpoints = in_manual(r"`(TENURE_ENDPOINTS=\S+)`")
    client.ask(f"{endpoints} TENURE_API_KEY={key} tenure acquire deploy/prod")


def test_pod_shows_the_operators_certificate() -> None:
    here = folder()
    run(os.environ["TENURE"], "token-key", here / "token.key")
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=locks"
    run("openssl", *request.split(), "-addext", "subjectAltName=DNS:locks.example", cwd=here)
    files = {"token-key": ["token.key"], "own": ["tls.crt", "tls.key"]}
    secrets = {secret: {name: (here / name).read_text() for name in names} for secret, names in files.items()}
    pods = Kubernetes(image(), network(), rendered(f"{install_line()} --set size=1,tlsSecret=own"), secrets)
    pod = pods.start(PODS[0])
    pods.publish()
    pods.await_probe(PODS[0], "readinessProbe")
    assert ssl.get_server_certificate((pod.address, 7600)) == secrets["own"]["tls.crt"]
    pod.ask(f"tenure whoami {ROOT}")
    pod.stop(signal.SIGKILL)


def test_pods_of_another_namespace_get_a_zone_and_keep_it_through_a_rollout() -> None:
    home, here = new_cluster(), folder()
    [[_, invite, create_secret, install], [move]] = manual_steps("Add a group")
    home.pods[PODS[0]].ask(f"tenure zone shop locks=none {ROOT}")
    key = home.pods[PODS[0]].ask(f"tenure user add ci --admin {ROOT}")

    def as_client(namespace: str) -> str:
        return f"TENURE_ENDPOINTS=tenure.{namespace}.svc:7601 TENURE_API_KEY={key} TENURE_ZONE=shop tenure"

    token = home.pods[PODS[0]].ask(f"{as_client('tenure')} acquire kept --ttl 10m")
    run(*with_kubectl(home, invite), cwd=here)
    (here / "token.key").write_text(home.secret("token-key")["token.key"])
    files = {name: (here / name).read_text() for name in re.findall(r"--from-file[= ](\S+)", create_secret)}
    group = Kubernetes(image(), network(), rendered(install), {"token-key": files}, beside=home)
    for name in PODS:
        group.start(name)
        group.await_probe(name, "startupProbe")
        group.await_probe(name, "readinessProbe", 503)
    group.publish()
    run(*with_kubectl(home, move))
    settle(group)
    for name in reversed(PODS):
        restart(group, [name], signal.SIGTERM)
    home.pods[PODS[0]].ask(f"{as_client('tenure')} renew kept --token {token}")
    for pod in home.pods.values():
        pod.stop(signal.SIGKILL)
    group.pods[PODS[0]].ask(f"{as_client('perth')} release kept --token {token}")
    for pod in group.pods.values():
        pod.stop(signal.SIGKILL)


def without_tls(pod: Container, *paths: str) -> tuple[int, str]:
    """Sends plain requests on one connection. Returns the first status, and all that follows its headers."""
    with socket.create_connection((pod.address, 7600), PATIENCE_S) as connection:
        connection.sendall("".join(f"GET {path} HTTP/1.1\r\nHost: {pod.address}\r\n\r\n" for path in paths).encode())
        head, _, rest = connection.makefile(newline="").read().partition("\r\n\r\n")
    return int(head.split()[1]), rest


def test_pods_answer_only_the_readiness_check_without_tls() -> None:
    pod = cluster().pods[PODS[0]]
    assert without_tls(pod, "/readyz", "/ca.crt") == (200, "")
    for path in ("/ca.crt", "/readyz/../ca.crt", "/v1/locks"):
        assert without_tls(pod, path)[0] == 400, path


def restart(pods, names, how):
    for name in names:
        code = pods.pods[name].stop(how)
        assert code == 0 or how == signal.SIGKILL, pods.pods[name].log()
    for name in names:
        pods.start(name)
    pods.publish()
    settle(pods)


def test_pods_keep_their_locks_through_a_rollout():
    pods = cluster()
    token = pods.pods[PODS[0]].ask(f"tenure acquire kept --ttl 10m {ROOT}")
    for name in reversed(PODS):
        restart(pods, [name], signal.SIGTERM)
    pods.pods[PODS[0]].ask(f"tenure release kept --token {token} {ROOT}")


def test_pod_without_its_volume_is_refused_until_it_is_replaced():
    pods, lost = cluster(), PODS[2]
    pods.pods[lost].stop(signal.SIGKILL)
    shutil.rmtree(pods.claims.pop(lost))
    assert pods.start(lost).wait() == 70, pods.pods[lost].log()
    [begin, _], [replace], [join], [end, _] = manual_steps("Replace a lost volume")
    pods.apply(rendered(install_line(), begin))
    pods.start(lost)
    pods.publish()
    until("the pod runs", lambda: pods.pods[lost].runs("sleep"))
    [invitation] = re.findall(r"--invite (\S+)", run(*with_kubectl(pods, replace)))
    with subprocess.Popen(with_kubectl(pods, join.replace("INVITATION", invitation)), stderr=subprocess.DEVNULL, start_new_session=True) as server:
        try:
            until("it is ready", lambda: pods.pods[lost].status(f"https://{pods.pods[lost].address}:7600/readyz") == 200)
        finally:
            os.killpg(server.pid, signal.SIGINT)
    pods.apply(rendered(install_line(), begin, end))
    pods.pods[lost].stop(signal.SIGTERM)
    pods.start(lost)
    pods.await_probe(lost, "startupProbe")
    pods.publish()
    settle(pods)
    until("all three vote", lambda: has_three_voters(pods.pods[PODS[0]].ask(f"tenure member ls -o json {ROOT}")))
    token = pods.pods[PODS[0]].ask(f"tenure acquire kept --ttl 10m {ROOT}")
    # All return at new addresses. Their files still list the old member.
    restart(pods, PODS, signal.SIGKILL)
    # Without the new member there is no majority.
    assert pods.pods[PODS[1]].stop(signal.SIGTERM) == 0
    pods.pods[PODS[0]].ask(f"tenure release kept --token {token} {ROOT}")


def with_kubectl(pods, line):
    """A shell for a line of the manual, in which `kubectl -n tenure exec` reaches the pods."""
    cases = "".join(f"{name}) inside=({shlex.join(pod.inside())}) ;; " for name, pod in pods.pods.items())
    kubectl = f"""kubectl() {{
      [ "$1 $2 $3" = "-n tenure exec" ] || return 2
      until [ "$2" = -- ]; do shift; done
      case $1 in {cases} esac
      "${{inside[@]}}" "${{@:3}}"
    }}"""
    return ["bash", "-ec", f'{kubectl}\ntenure() {{ {shlex.quote(os.path.abspath(os.environ["TENURE"]))} "$@"; }}\n{line}']


def replace_all(pods):
    """Does what `kubectl delete pod` does with all pods."""
    for pod in pods.pods.values():
        pod.stop(signal.SIGTERM)
    for name in PODS:
        pods.start(name)
    pods.publish()


def test_pods_are_backed_up_and_recovered_from_one_volume_as_the_manual_says():
    pods, here = new_cluster(), folder()

    def follow(*lines):
        for line in lines:
            run(*with_kubectl(pods, line), cwd=here)

    key = pods.pods[PODS[0]].ask(in_manual(r"exec tenure-0 -- (tenure user add ci .*)$"))
    client = in_manual(r"`(TENURE_ENDPOINTS=\S+)`") + f" TENURE_API_KEY={key} tenure"
    _, back_up = manual_steps("Back up")
    (here / "token.key").write_text(pods.secret("token-key")["token.key"])
    follow(*back_up)
    token = pods.pods[PODS[1]].ask(f"tenure acquire deploy/prod --ttl 10m {ROOT.replace('-0', '-1')}")

    [begin, _], _, save, [*upload, restore, clean], [end, _, add] = manual_steps(RESTORE)
    pods.apply(rendered(install_line(), begin))
    for lost in (PODS[0], PODS[2]):
        del pods.claims[lost]
    replace_all(pods)
    until("the pods run", lambda: all(pod.runs("sleep") for pod in pods.pods.values()))
    follow(*save, "mv survivor.backup tenure.backup", *upload)
    with subprocess.Popen(with_kubectl(pods, restore), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True) as server:
        has_restored = any("new cluster, " in line for line in server.stdout)
        os.killpg(server.pid, signal.SIGINT)
        server.stdout.read()
    assert has_restored
    follow(clean)

    pods.apply(rendered(install_line(), begin, end))
    replace_all(pods)
    pods.await_probe(PODS[0], "readinessProbe")
    pods.publish()
    for name in PODS[1:]:
        assert pods.pods.pop(name).wait() != 0, "it is no member yet"
    follow(add)
    for name in PODS[1:]:  # as the kubelet restarts them
        pods.start(name)
    pods.publish()
    settle(pods)
    members = f"tenure member ls -o json {ROOT}"
    until("all three vote", lambda: has_three_voters(pods.pods[PODS[0]].ask(members)))
    restart(pods, PODS, signal.SIGKILL)
    assert pods.pods.pop(PODS[0]).stop(signal.SIGTERM) == 0
    pods.publish()
    pods.pods[PODS[2]].ask(f"{client} release deploy/prod --token {token}")
    assert "zone-closed" in pods.pods[PODS[2]].execute(f"{client} acquire deploy/prod --try -o json 2>&1 || true")


def test_pods_are_backed_up_by_the_cron_job() -> None:
    pods = new_cluster()
    here = folder()
    [create_secret, upgrade, _], _ = manual_steps("Back up")
    chart_apply.add_users(pods, here, functools.partial(rendered, install_line()))
    *_, secret, _, name, file = re.split("[ =]", create_secret)
    pods.set_secret(secret, {name: (here / file).read_text()})
    [cron_job] = [each for each in rendered(install_line(), upgrade) if each["kind"] == "CronJob"]
    job = pods.start_pod("backup", cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"])
    assert job.wait() == 0, job.log()
    [backup] = pods.claims["backups"].glob("*day.backup")
    run(os.environ["TENURE"], "snapshot", "status", backup)
    assert "the last backup was saved" in pods.pods[PODS[0]].execute(f"tenure doctor {ROOT} || true")
    for pod in pods.pods.values():
        pod.stop(signal.SIGKILL)


def test_pods_get_a_new_token_key_from_the_script() -> None:
    pods = new_cluster()
    here = folder()
    first = pods.secret("token-key")["token.key"]
    token = pods.pods[PODS[0]].ask(f"tenure acquire kept --ttl 10m {ROOT}")

    def take_step(line: str) -> subprocess.CompletedProcess[str]:
        """Runs a line with a `kubectl` whose secret is a file. Then the pods get that, as from the kubelet."""
        (here / "secret").write_bytes(base64.b64encode(pods.secret("token-key")["token.key"].encode()))
        (here / "kubectl").write_text(f"""#!/bin/sh
case $3 in
get) cat secret ;;
patch) cat >patch ;;
exec) shift 6; exec {shlex.join(pods.pods[PODS[0]].inside())} "$@" ;;
esac""")
        (here / "kubectl").chmod(0o755)
        env = dict(os.environ, PATH=f"{here}:{os.environ['PATH']}")
        words = line.replace("target/dist", str(results())).split()
        done = subprocess.run(words, cwd=here, env=env, capture_output=True, text=True)
        assert (here / "patch").exists() == (done.returncode == 0), done
        if done.returncode == 0:
            key = json.loads((here / "patch").read_text())["data"]["token.key"]
            (here / "patch").unlink()
            pods.set_secret("token-key", {"token.key": base64.b64decode(key).decode()})
        return done

    [add, swap, drop], _ = manual_steps("Rotate the token key")
    assert take_step(add).returncode == 0
    until("the key is swapped", lambda: take_step(swap).returncode == 0)
    until("the lock is named", lambda: "such as kept" in take_step(drop).stderr)
    pods.pods[PODS[0]].ask(f"tenure release kept --token {token} {ROOT}")
    until("the key is dropped", lambda: take_step(drop).returncode == 0)
    assert first.strip() not in pods.secret("token-key")["token.key"]
    restart(pods, [PODS[2]], signal.SIGTERM)
    for pod in pods.pods.values():
        pod.stop(signal.SIGKILL)


def has_three_voters(printed):
    return printed.count('"role":"voter"') == 3 and '"next":{' not in printed


def in_results(line):
    """The objects in the files of `target/dist` that a command names."""
    files = re.findall(r"target/dist/(\S+)", line)
    return [each for file in files for each in yaml.safe_load_all((results() / file).read_text())]


def needs(name):
    """The words of TENURE_SKIP for what a test needs, each with what that means and whether it is there."""
    yield "dpkg", "dpkg and binutils", all(map(shutil.which, ("dpkg-deb", "readelf", "strip")))
    if name.startswith(("test_chart", "test_pod")):
        yield "helm", "Helm", bool(shutil.which("helm"))
    if name.startswith("test_the_npm"):
        yield "node", "Node.js", bool(shutil.which("node"))
    if name.endswith("certificate"):
        yield "openssl", "OpenSSL", bool(shutil.which("openssl"))
    if name.startswith(("test_container", "test_host", "test_pod")):
        what = "root, iproute2, procps, and a kernel that allows namespaces, bridges and overlays"
        yield "namespaces", what, bool(os.environ["NAMESPACES"])


def run_unless_skipped(name, test):
    skipped = os.environ.get("TENURE_SKIP", "").split(",")
    for word, _, _ in needs(name):
        if word in skipped:
            print(f"SKIPPED ({word}): {name[5:]}")
            return
    for word, what, is_there in needs(name):
        assert is_there, f"this test needs {what}; provide that or set TENURE_SKIP={word}"
    test()


def main():
    os.umask(0o022)  # other users enter the roots of hosts and containers
    if os.environ["NAMESPACES"]:  # a disk that other programs keep busy would delay the servers
        run("mount", "-t", "tmpfs", "-o", "mode=700", "none", os.environ["SCRATCH"])
    counts = {"ok": 0, "FAILED": 0}
    for name, test in list(globals().items()):
        if not name.startswith("test_") or not all(part in name for part in sys.argv[1:]):
            continue
        result = "ok"
        try:
            run_unless_skipped(name, test)
        except Exception:
            traceback.print_exc()
            result = "FAILED"
        counts[result] += 1
        print(f"test {name[5:]} ... {result}", flush=True)
    verdict = "FAILED" if counts["FAILED"] or not counts["ok"] else "ok"
    print(f"test result: {verdict}. {counts['ok']} passed; {counts['FAILED']} failed")
    return verdict != "ok"


sys.exit(main())
