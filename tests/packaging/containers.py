"""Stands in for a container engine and for Kubernetes, with namespaces. It follows the Containerfile and the manifests.

The base image is this machine's /usr, and DNS is a hosts file. It must run in its own mount and network namespaces.
"""

import http.client
import itertools
import json
import os
import shlex
import shutil
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

PATIENCE_S = 90
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# As in Debian's image, it knows no package before `update`.
APT_GET = """#!/bin/sh -e
case $* in
update) mkdir -p /var/lib/apt/lists/main ;;
"install -y "*ca-certificates)
  test -d /var/lib/apt/lists/main
  cat /usr/share/ca-certificates/mozilla/*.crt >/etc/ssl/certs/ca-certificates.crt ;;
*) exit 100 ;;
esac
"""


def run(*words: object, **options: Any) -> str:
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{words}: {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def until(what: str, is_so: Callable[[], Any]) -> Any:
    """Waits until the function returns something true, and returns that."""
    end = time.monotonic() + PATIENCE_S
    while not (found := is_so()):
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.05)
    return found


def folder() -> Path:
    made = Path(tempfile.mkdtemp(dir=os.environ["SCRATCH"]))
    made.chmod(0o755)
    return made


def status(url: str) -> int | None:
    """The status of a GET, or None without an answer. Like the kubelet, this does not check certificates."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        return direct.open(url, timeout=5).status
    except urllib.error.HTTPError as refusal:
        return refusal.code
    except (OSError, http.client.HTTPException):
        return None


class Image:
    """A root directory, made by the instructions of a Containerfile."""

    def __init__(self, recipe: Path, context: Path) -> None:
        self.root, self.user = folder(), "0:0"
        for line in recipe.read_text().replace("\\\n", "").splitlines():
            word, _, rest = line.partition(" ")
            if word == "FROM":
                self._base()
            elif word == "COPY":
                source, target = rest.split()
                shutil.copy(context / source, self.root / target[1:])
            elif word == "RUN":
                run("chroot", self.root, "env", f"PATH={PATH}", "sh", "-c", rest)
            elif word == "USER":
                self.user = rest
            elif word == "ENTRYPOINT":
                self.entrypoint = json.loads(rest)
            else:
                assert word in ("", "#", "ARG", "EXPOSE", "CMD"), f"unknown instruction {word}"

    def _base(self):
        for name in ("usr", "etc/ssl/certs", "dev", "proc", "var/lib"):
            (self.root / name).mkdir(parents=True)
        for name in ("bin", "sbin", "lib", "lib64"):
            (self.root / name).symlink_to(f"usr/{name}")
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n")
        run("mount", "--bind", "-o", "ro", "/usr", self.root / "usr")
        run("mount", "--bind", folder(), self.root / "usr/local")
        (self.root / "usr/local/bin").mkdir()
        (self.root / "usr/local/bin/apt-get").write_text(APT_GET)
        (self.root / "usr/local/bin/apt-get").chmod(0o755)


class Network:
    """A bridge, at which each container gets an address that none had before."""

    def __init__(self) -> None:
        self._numbers = itertools.count(2)
        run("ip", "-batch", "-", input="link add pods up type bridge\naddress add 10.42.0.1/24 dev pods\n")

    def attach(self) -> tuple[str, Path]:
        """Returns the address and the file of a new network namespace."""
        number, namespace = next(self._numbers), folder() / "net"
        namespace.touch()
        link = f"link add eth0 up type veth peer name pod{number} netns {os.getpid()}\n"
        inside = f"{link}link set lo up\naddress add 10.42.0.{number}/24 dev eth0\n"
        run("unshare", f"--net={namespace}", "ip", "-batch", "-", input=inside)
        run("ip", "link", "set", f"pod{number}", "master", "pods", "up")
        return f"10.42.0.{number}", namespace


class Container:
    """The image's program as PID 1, with a read-only root and no capabilities."""

    def __init__(self, image, place, args, mounts, user, command=None):
        """`mounts` has rows of source, target and "ro" or "rw". `command` replaces the image's entry point."""
        self.address, self._namespace = place
        self._log = folder() / "log"
        uid, gid, *groups = user.split(":")
        self._as_user = ["setpriv", f"--reuid={uid}", f"--regid={gid}", f"--groups={','.join([gid, *groups])}"]
        self._as_user += ["--bounding-set=-all", "--no-new-privs", "env", "-i", f"PATH={PATH}"]
        steps = [["mount", "--rbind", image.root, image.root], ["mount", "-t", "proc", "proc", image.root / "proc"]]
        shared_memory = folder()
        shared_memory.chmod(0o1777)
        for source, target, mode in [(Path("/dev/null"), "/dev/null", "rw"), (shared_memory, "/dev/shm", "rw"), *mounts]:
            point = image.root / target[1:]
            point.mkdir(parents=True, exist_ok=True) if source.is_dir() else point.touch()
            steps.append(["mount", "--bind", "-o", mode, source, point])
        steps.append(["mount", "-o", "remount,bind,ro", image.root])
        steps.append(["exec", "chroot", image.root, *self._as_user, *(command or image.entrypoint), *args])
        script = " && ".join(shlex.join(map(str, step)) for step in steps)
        words = ["nsenter", f"--net={self._namespace}", "unshare", "--mount", "--pid", "--fork", "sh", "-c", script]
        with self._log.open("w") as log:
            self._process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def pid(self):
        return int(run("pgrep", "-P", self._process.pid))

    def log(self) -> str:
        return self._log.read_text()

    def status(self, url):
        """The status of a GET. The container must still run."""
        assert self._process.poll() is None, self.log()
        return status(url)

    def inside(self) -> list[str]:
        """The arguments that run a command in the container, like `kubectl exec`."""
        return ["nsenter", "--target", str(self.pid()), "--mount", "--net", "--root", "--wd", *self._as_user]

    def execute(self, line: str) -> str:
        return run(*self.inside(), "sh", "-c", line).strip()

    def runs(self, program: str) -> bool:
        """Whether process 1 has started this program."""
        found = subprocess.run(["pgrep", "-P", str(self._process.pid)], capture_output=True, text=True).stdout.strip()
        return bool(found) and subprocess.run(["pgrep", "-P", found, "-x", program], capture_output=True).returncode == 0

    def ask(self, line: str) -> str:
        """Runs a line that ends with a command of `tenure`, which may have to wait for an election."""
        return self.execute(f"{line} --patience {PATIENCE_S}s")

    def kill(self) -> None:
        """Ends the container, also one that is just starting or ending."""
        while self.exit_code() is None:
            subprocess.run(["pkill", "-KILL", "--parent", str(self._process.pid)])

    def exit_code(self) -> int | None:
        return self._process.poll()

    def stop(self, signal: int) -> int:
        os.kill(self.pid(), signal)
        return self.wait()

    def wait(self) -> int:
        return self._process.wait(PATIENCE_S)


class Kubernetes:
    """Runs the pods of the one StatefulSet among the manifests."""

    def __init__(self, image, network, manifests, secrets, beside: "Kubernetes | None" = None):
        """With `beside`, the pods of both namespaces resolve each other's names."""
        self._image, self._network, self._secrets = image, network, secrets
        self.objects = {}
        self._secret_mounts: list[tuple[str, Path]] = []
        self.apply(manifests)
        self.pods: dict[str, Container] = {}
        self.claims: dict[str, Path] = {}
        self.ready: set[str] = set()
        self._hosts = beside._hosts if beside else folder() / "hosts"
        self._hosts.touch()
        self._published = beside._published if beside else {}

    def apply(self, manifests: list[dict[str, Any]]) -> None:
        """Takes these objects for the pods that start from now on."""
        self.objects |= {(each["kind"], each["metadata"]["name"]): each for each in manifests}
        [self.set] = [each for each in manifests if each["kind"] == "StatefulSet"]
        self._pod = self.set["spec"]["template"]["spec"]
        [self._container] = self._pod["containers"]

    def start(self, name):
        """Starts a pod at a new address. Its name does not resolve to that before `publish`."""
        self.ready.discard(name)
        [claim] = self.set["spec"]["volumeClaimTemplates"]
        volume = {"name": claim["metadata"]["name"], "persistentVolumeClaim": {"claimName": name}}
        self.pods[name] = self.start_pod(name, self._pod | {"volumes": [volume, *self._pod["volumes"]]})
        return self.pods[name]

    def secret(self, name: str) -> dict[str, str]:
        """The files of a secret."""
        return self._secrets[name]

    def set_secret(self, name: str, files: dict[str, str]) -> None:
        """Creates or changes a secret, also in the pods that have mounted it."""
        self._secrets[name] = files
        for mounted in (path for secret, path in self._secret_mounts if secret == name):
            for file, text in files.items():
                shutil.copy(mounted / file, mounted / "next")
                os.chown(mounted / "next", 0, (mounted / file).stat().st_gid)
                (mounted / "next").write_text(text)
                (mounted / "next").rename(mounted / file)

    def start_pod(self, name: str, pod: dict[str, Any]) -> Container:
        """Starts a pod from its `spec`. Its claims are in `claims`, by their names."""
        [container] = pod["containers"]
        mounts = [(self._hosts, "/etc/hosts", "ro")]
        for mount in container["volumeMounts"]:
            [volume] = [each for each in pod["volumes"] if each["name"] == mount["name"]]
            claim = volume.get("persistentVolumeClaim")
            source = self._claim(claim["claimName"]) if claim else self._projection(volume)
            mounts.append((source, mount["mountPath"], "ro" if mount.get("readOnly") else "rw"))
        fields = {"metadata.name": name}
        args = container.get("args", [])
        variables = []
        for each in container.get("env", []):
            value = each["value"] if "value" in each else fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
            args = [arg.replace(f"$({each['name']})", value) for arg in args]
            variables.append(f"{each['name']}={value}")
        command = ["env", *variables, *container["command"]]
        user = "{runAsUser}:{runAsGroup}:{fsGroup}".format(**pod["securityContext"])
        return Container(self._image, self._network.attach(), args, mounts, user, command)

    def _claim(self, name: str) -> Path:
        if name not in self.claims:
            self.claims[name] = folder()
            (self.claims[name] / "lost+found").mkdir()
            os.chown(self.claims[name], 0, self._pod["securityContext"]["fsGroup"])
            self.claims[name].chmod(0o2775)
        return self.claims[name]

    def _projection(self, volume: dict[str, Any]) -> Path:
        """A folder with the files of a secret or a ConfigMap."""
        group = self._pod["securityContext"]["fsGroup"]
        made = folder()
        if source := volume.get("secret"):
            files = self._secrets[source["secretName"]]
            self._secret_mounts.append((source["secretName"], made))
        else:
            source = volume["configMap"]
            files = self.objects["ConfigMap", source["name"]]["data"]
        for file, text in files.items():
            (made / file).write_text(text)
            os.chown(made / file, 0, group)
            (made / file).chmod(source.get("defaultMode", 0o644))
        return made

    def publish(self) -> None:
        """Lets the names of the pods resolve, as far as the services do."""
        labels = self.set["spec"]["template"]["metadata"]["labels"]
        lines = []
        for (kind, service), each in self.objects.items():
            if kind != "Service" or not each["spec"]["selector"].items() <= labels.items():
                continue
            domain = f"{service}.{each['metadata']['namespace']}.svc"
            is_own = each["spec"].get("clusterIP") == "None" and service == self.set["spec"]["serviceName"]
            for name, pod in self.pods.items():
                if each["spec"].get("publishNotReadyAddresses") or name in self.ready:
                    lines.append(f"{pod.address} {name}.{domain}\n" if is_own else f"{pod.address} {domain}\n")
        self._published[self.set["metadata"]["namespace"]] = "".join(lines)
        self._hosts.write_text("".join(self._published.values()))

    def _probe(self, name, kind):
        get, pod = self._container[kind]["httpGet"], self.pods[name]
        [port] = [each["containerPort"] for each in self._container["ports"] if each["name"] == get["port"]]
        return pod.status(f"{get.get('scheme', 'HTTP').lower()}://{pod.address}:{port}{get['path']}")

    def await_probe(self, name, kind, wanted=200):
        until(f"the {kind} of {name} gets {wanted}", lambda: self._probe(name, kind) == wanted)
        if (kind, wanted) == ("readinessProbe", 200):
            self.ready.add(name)
