"""Stands in for the kubelet: runs the pods that the real controllers create in a namespace."""

import base64
import functools
import json
import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from containers import Container, Image, Kubernetes, Network, folder, run, status
from control_plane import CHART, Namespace, Object, attempt, pod_status, until

network = functools.cache(Network)
# The API server decides whether the user may, and nsenter does the kubelet's part.
KUBECTL = """kubectl() {
  if [ "$3" != exec ]; then command kubectl "$@"; return; fi
  command kubectl "$1" "$2" auth can-i --quiet create pods --subresource=exec || return
  until [ "$2" = -- ]; do shift; done
  case $1 in %s *) echo "no pod for $1" >&2; return 1 ;; esac
}
"""


@functools.cache
def image() -> Image:
    context = folder()
    (context / "tenure").symlink_to(Path(os.environ["TENURE"]).resolve())
    return Image(Path("adapters/packaging/Containerfile"), context)


class Kubelet:
    """It acts only while a test waits in `until` or `follow`."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = namespace
        self._secrets: dict[str, dict[str, str]] = {}
        self._node: Kubernetes | None = None
        self._by_uid: dict[str, Container] = {}
        self._by_name: dict[str, Container] = {}
        self._directory = folder()
        dist = self._directory / "target/dist"
        package = Path(run("helm", "package", CHART, "--destination", dist).split()[-1])
        package.rename(dist / package.name.replace("tenure", "tenure-chart"))

    def pod(self, name: str) -> Container:
        return self._by_name[name]

    def until(self, what: str, is_so: Callable[[], object]) -> None:
        def step() -> object:
            self._sync()
            return is_so()

        until(what, step)

    def await_ready(self, *names: str) -> None:
        self.until(f"{names} are ready", lambda: self._node and self._node.ready >= set(names))

    def await_idle(self, *names: str) -> None:
        self.until(
            f"{names} run without a server",
            lambda: all(name in self._by_name and self.pod(name).runs("sleep") for name in names),
        )

    def follow(self, line: str, interrupt_at: str | None = None) -> str:
        """Runs a line of the manual as the namespace's admin, and returns its standard output."""
        cases = "".join(
            f'{name}) {shlex.join(container.inside())} "${{@:3}}" ;; '
            for name, container in self._by_name.items()
            if " exec " in line and name in line.replace(";", " ").split()
        )
        env = os.environ | {
            "KUBECONFIG": str(self._namespace.kubeconfig),
            "PATH": f"{image().root}/usr/local/bin:{os.environ['PATH']}",
        }
        output = self._directory / "stdout"
        errors = self._directory / "stderr"
        with output.open("w") as stdout, errors.open("w") as stderr:
            shell = subprocess.Popen(
                ["bash", "-eo", "pipefail", "-c", KUBECTL % cases + line],
                cwd=self._directory,
                env=env,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
            )

        def is_due() -> bool:
            return bool(interrupt_at and interrupt_at in output.read_text() + errors.read_text())

        self.until(f"this ends: {line}", lambda: shell.poll() is not None or is_due())
        if is_due():
            os.killpg(shell.pid, signal.SIGINT)
            shell.wait()
        else:
            assert shell.returncode == 0 and not interrupt_at, f"{line}: {errors.read_text()}"
        return output.read_text().strip()

    def empty_volume(self, claim: str) -> None:
        assert self._node
        shutil.rmtree(self._node.claims[claim] / "data")

    def close(self) -> None:
        self._stop(set(self._by_uid))

    def _stop(self, uids: set[str]) -> None:
        for uid in uids:
            self._by_uid.pop(uid).kill()

    def _sync(self) -> None:
        # Pods are read first, so that the objects which they need are there too.
        objects = self._namespace.objects("pods,statefulsets,services,configmaps,secrets")
        pods = [each for each in objects if each["kind"] == "Pod"]
        self._stop(set(self._by_uid) - {pod["metadata"]["uid"] for pod in pods})
        self._by_name = {}
        if not any(each["kind"] == "StatefulSet" for each in objects):
            return
        for secret in (each for each in objects if each.get("type") == "Opaque"):
            files = {file: base64.b64decode(text).decode() for file, text in secret["data"].items()}
            self._secrets[secret["metadata"]["name"]] = files
        node = self._node = self._node or Kubernetes(image(), network(), objects, self._secrets)
        node.apply(objects)
        node.pods.clear()
        node.ready.clear()
        for pod in pods:
            if pod["status"]["phase"] != "Succeeded":
                self._sync_pod(node, pod)
        node.publish()

    def _sync_pod(self, node: Kubernetes, pod: Object) -> None:
        name = pod["metadata"]["name"]
        uid = pod["metadata"]["uid"]
        [owner] = pod["metadata"]["ownerReferences"]
        container = self._by_uid.get(uid)
        if container and container.exit_code() is not None and owner["kind"] == "Job":
            assert container.exit_code() == 0, container.log()
            self._report(pod, "Succeeded", is_ready=False)
            return
        if not container or container.exit_code() is not None:
            if container:
                print(f"{name} restarts after:", *container.log().splitlines()[-1:], flush=True)
            container = self._by_uid[uid] = node.start_pod(name, pod["spec"])
        is_ready = False
        if owner["kind"] == "StatefulSet":
            node.pods[name] = self._by_name[name] = container
            is_ready = status(f"https://{container.address}:7600/readyz") == 200
            if is_ready:
                node.ready.add(name)
        elif owner["kind"] == "ReplicaSet":
            self._by_name[f"deployment/{owner['name'].rpartition('-')[0]}"] = container
            is_ready = container.runs("sleep")
        self._report(pod, "Running", is_ready)

    def _report(self, pod: Object, phase: str, is_ready: bool) -> None:
        known = [each["status"] for each in pod["status"].get("conditions", [])]
        if pod["status"]["phase"] == phase and known == [str(is_ready)]:
            return
        changed = json.dumps(pod | {"status": pod["status"] | pod_status(phase, str(is_ready))})
        done = attempt("kubectl", "replace", "--subresource=status", "-f", "-", text=changed)
        # A controller may have deleted or changed the pod since it was read.
        assert done.returncode == 0 or "Conflict" in done.stderr or "NotFound" in done.stderr, done
