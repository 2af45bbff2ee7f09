"""The tests that `run` starts. Arguments choose tests by a part of their names."""

import functools
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import traceback
from pathlib import Path

import kubernetes_validate
import yaml

from containers import Container, Image, Kubernetes, Network, folder, run, until

MANUAL = Path("docs/INSTALLING.md").read_text()
PODS = ["tenure-0", "tenure-1", "tenure-2"]
ROOT = "--root /etc/tenure/config/tenure-0.toml"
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
def unpacked():
    root, [package] = folder(), results().glob("*.deb")
    run("dpkg-deb", "--raw-extract", package, root)
    return root


def manifests():
    return list(yaml.safe_load_all((results() / "kubernetes.yaml").read_text()))


def in_manual(pattern):
    [found] = re.findall(pattern, MANUAL, re.MULTILINE)
    return found


def test_packing_again_gives_the_same_bytes():
    first = (results() / "SHA256SUMS").read_text()
    assert ".deb" in first
    assert (pack(umask=0o077, env={"TZ": "Asia/Tokyo"}) / "SHA256SUMS").read_text() == first


def test_the_package_has_its_files_and_dependencies():
    for pattern in ("usr/bin/tenure", "usr/share/man/man1/tenure-serve.1.gz", "usr/share/*/*/tenure.fish"):
        assert list(unpacked().glob(pattern)), pattern
    assert "serve" in (unpacked() / "usr/share/bash-completion/completions/tenure").read_text()
    assert ".symtab" not in run("readelf", "--sections", unpacked() / "usr/bin/tenure")
    assert (unpacked() / (unpacked() / "DEBIAN/conffiles").read_text().strip()[1:]).is_file()
    assert re.search(r"Depends: adduser, libc6 \(>= 2\.\d+\)", (unpacked() / "DEBIAN/control").read_text())


def test_the_script_refuses_wrong_arguments():
    for words, cause in [
        (["--program", "missing"], "no such file"),
        (["--revision=one"], "not a number"),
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
    for each in manifests():
        kubernetes_validate.validate(each, kubernetes_validate.latest_version(), strict=True)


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


@functools.cache
def cluster():
    """The manifests' cluster. Its pods start one by one, each before its name resolves."""
    key = folder() / "token.key"
    run(os.environ["TENURE"], "token-key", key)
    secret, file = in_manual(r"create secret generic (\S+) --from-file=(\S+)")
    made = Kubernetes(image(), network(), manifests(), {secret: {file: key.read_text()}})
    assert made.set["spec"]["replicas"] == len(PODS)
    for name in PODS:
        made.start(name)
        made.await_probe(name, "startupProbe")
        made.await_probe(name, "livenessProbe")
        if name == PODS[0]:
            made.await_probe(name, "readinessProbe", 503)
            assert made.set["spec"]["podManagementPolicy"] == "Parallel", "the next pod would wait for this one"
        made.publish()
    settle(made)
    return made


def settle(pods):
    for name in PODS:
        pods.await_probe(name, "readinessProbe")
    pods.publish()


def test_pods_form_a_cluster_that_users_reach_by_its_service():
    client = cluster().pods[PODS[0]]
    key = client.ask(in_manual(r"exec tenure-0 -- (tenure user add .*)$"))
    endpoints = in_manual(r"`(TENURE_ENDPOINTS=\S+)`")
    client.ask(f"{endpoints} TENURE_API_KEY={key} tenure acquire deploy/prod")


def restart(pods, names, how):
    for name in names:
        code = pods.pods[name].stop(how)
        assert code == 0 or how == signal.SIGKILL, pods.pods[name].log()
    for name in names:
        pods.start(name)
    pods.publish()
    settle(pods)


def test_pods_keep_their_locks_through_a_rolling_update():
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
    host = in_manual(r"^\$ (H=\S+)$")
    pods.pods[PODS[0]].ask(f"{host}; " + in_manual(r"exec tenure-0 -- (tenure member replace .*)$"))
    pods.objects["ConfigMap", "tenure"]["data"][f"{lost}.toml"] = replacement(pods, lost)
    pods.start(lost)
    pods.await_probe(lost, "startupProbe")
    pods.publish()
    settle(pods)
    token = pods.pods[PODS[0]].ask(f"tenure acquire kept --ttl 10m {ROOT}")
    # All return at new addresses. Two files still list the old member, and the service of `[join]` has no pod.
    restart(pods, PODS, signal.SIGKILL)
    # Without the new member there is no majority.
    assert pods.pods[PODS[1]].stop(signal.SIGTERM) == 0
    pods.pods[PODS[0]].ask(f"tenure release kept --token {token} {ROOT}")


def replacement(pods, name):
    """The pod's file, changed as the manual says."""
    before = pods.objects["ConfigMap", "tenure"]["data"][f"{name}.toml"].split("[members]")[0]
    return re.sub(r"^(cluster|id) = .*\n", "", before, flags=re.MULTILINE) + in_manual(r"```toml\n([^`]*)```")


def lacking(name):
    """What this machine lacks for a test, if anything."""
    if not all(map(shutil.which, ("dpkg-deb", "readelf", "strip"))):
        return "dpkg and binutils"
    if name.startswith(("test_container", "test_pod")) and not os.environ["NAMESPACES"]:
        return "root, iproute2, procps, and a kernel that allows namespaces and bridges"
    return None


def main():
    if os.environ["NAMESPACES"]:  # a disk that other programs keep busy would delay the servers
        run("mount", "-t", "tmpfs", "-o", "mode=700", "none", os.environ["SCRATCH"])
    counts = {"ok": 0, "FAILED": 0, "ignored": 0}
    for name, test in list(globals().items()):
        if not name.startswith("test_") or not all(part in name for part in sys.argv[1:]):
            continue
        outcome = "ok"
        if needed := lacking(name):
            outcome = f"ignored, it needs {needed}"
        else:
            try:
                test()
            except Exception:
                traceback.print_exc()
                outcome = "FAILED"
        counts[outcome.split(",")[0]] += 1
        print(f"test {name[5:]} ... {outcome}", flush=True)
    ignored = f"; {counts['ignored']} ignored" if counts["ignored"] else ""
    verdict = "FAILED" if counts["FAILED"] else "ok"
    print(f"test result: {verdict}. {counts['ok']} passed; {counts['FAILED']} failed{ignored}")
    return counts["FAILED"]


sys.exit(main())
