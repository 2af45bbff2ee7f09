"""Starts the API server and the controllers of Kubernetes, and works in their namespaces."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from containers import PATIENCE_S, folder, run

CHART = "adapters/packaging/chart"
SERVER = "https://127.0.0.1:6443"
# As in a real cluster, its keys are at another address: the advertised one.
ISSUER = "https://localhost:6443"
Object = dict[str, Any]


def until(what: str, is_so: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE_S
    while not is_so():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.5)


def attempt(*words: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, input=text, capture_output=True, text=True, check=False)


def start_kubernetes() -> None:
    """The processes end with the namespaces of `run`."""
    here = folder()
    run("ip", "-batch", "-", input="link set lo up\naddress add 10.43.0.1/32 dev lo\n")
    run("openssl", "genrsa", "-out", here / "account.key", 2048)
    (here / "tokens.csv").write_text("secret,admin,1,system:masters\n")
    config = {
        "clusters": [
            {"name": "test", "cluster": {"server": SERVER, "insecure-skip-tls-verify": True}}
        ],
        "users": [{"name": "admin", "user": {"token": "secret"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
    (here / "config").write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
    (here / "config").chmod(0o600)
    os.environ.update(KUBECONFIG=str(here / "config"), HOME=str(here))

    def start(line: str) -> None:
        with (here / f"{line.split()[0]}.log").open("w") as log:
            subprocess.Popen(line.split(), cwd=here, stdout=log, stderr=log)

    start("etcd --data-dir etcd")
    start(
        "kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certs"
        " --bind-address 0.0.0.0 --advertise-address 10.43.0.1"
        " --service-cluster-ip-range 10.96.0.0/16 --authorization-mode RBAC"
        " --token-auth-file tokens.csv --service-account-key-file account.key"
        f" --service-account-signing-key-file account.key --service-account-issuer {ISSUER}"
    )
    until(
        "the API server is ready",
        lambda: attempt("kubectl", "get", "--raw", "/readyz").returncode == 0,
    )
    start(
        "kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0"
        " --use-service-account-credentials --service-account-private-key-file account.key"
        " --root-ca-file certs/apiserver.crt"
    )
    define_monitoring()


def define_monitoring() -> None:
    """Defines the kinds of the Prometheus Operator, and lets the admins of namespaces use them."""
    for kind, plural in (
        ("ServiceMonitor", "servicemonitors"),
        ("PrometheusRule", "prometheusrules"),
    ):
        schema = {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        }
        version = {"name": "v1", "served": True, "storage": True, "schema": schema}
        spec = {
            "group": "monitoring.coreos.com",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
        }
        head = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        names = {"metadata": {"name": f"{plural}.monitoring.coreos.com"}}
        run(
            "kubectl",
            "apply",
            "-f",
            "-",
            input=json.dumps({**head, **names, "spec": {**spec, "versions": [version]}}),
        )
    run("kubectl", "wait", "--for=condition=Established", "crd", "--all")
    kinds = "servicemonitors.monitoring.coreos.com,prometheusrules.monitoring.coreos.com"
    run("kubectl", "create", "clusterrole", "monitoring", "--verb=*", f"--resource={kinds}")
    label = "rbac.authorization.k8s.io/aggregate-to-admin=true"
    run("kubectl", "label", "clusterrole", "monitoring", label)
    role = ["kubectl", "get", "clusterrole", "admin", "--output=json"]
    until("admins have their rights", lambda: all(it in run(*role) for it in ("monitors", "pods")))


def pod_status(phase: str, ready: str) -> Object:
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 3))
    return {
        "phase": phase,
        "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}],
    }


class Namespace:
    """A namespace that enforces the Pod Security level `restricted`.

    Helm runs with `kubeconfig`, as a user whose only role is `admin` in this namespace.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        run("kubectl", "create", "namespace", name)
        levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
        run("kubectl", "label", "namespace", name, *levels)
        until("it has its account", lambda: self.objects("serviceaccounts"))
        self.kubectl("create", "rolebinding", "team", "--clusterrole=admin", f"--user=team-{name}")
        config = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
        config["users"][0]["user"]["as"] = f"team-{name}"
        self.kubeconfig = folder() / "config"
        self.kubeconfig.write_text(json.dumps(config))
        self.kubeconfig.chmod(0o600)

    def kubectl(self, *words: str, text: str = "") -> str:
        done = attempt("kubectl", "--namespace", self.name, *words, text=text)
        assert done.returncode == 0 and "PodSecurity" not in done.stderr, done
        return done.stdout

    def try_helm(self, *values: str) -> subprocess.CompletedProcess[str]:
        """Each of `values` is an option of Helm, or else the argument of `--set`."""
        options = [it if it.startswith("--") else f"--set={it}" for it in values]
        release = ["tenure", CHART, "--namespace", self.name, f"--kubeconfig={self.kubeconfig}"]
        return attempt("helm", "upgrade", "--install", "--reuse-values", *release, *options)

    def helm(self, *values: str) -> None:
        done = self.try_helm(*values)
        assert done.returncode == 0 and "PodSecurity" not in done.stderr, done

    def helm_with_policy(self, *values: str) -> None:
        """Runs Helm as the admin of the whole cluster."""
        self.helm(
            f"--kubeconfig={os.environ['KUBECONFIG']}", "rollout.admissionPolicy=true", *values
        )

    def apply(self, manifests: str, *options: str) -> None:
        """Applies manifests that are written for the namespace `tenure`."""
        for old in ("namespace: {}", 'namespace: "{}"', 'metadata.name: "{}"', "tenure-rollout-{}"):
            manifests = manifests.replace(old.format("tenure"), old.format(self.name))
        self.kubectl("apply", *options, "-f", "-", text=manifests)

    def objects(self, kind: str, *options: str) -> list[Object]:
        items: list[Object] = json.loads(self.kubectl("get", kind, *options, "-o", "json"))["items"]
        return items

    def pods(self) -> dict[str, Object]:
        return {
            pod["metadata"]["name"]: pod
            for pod in self.objects("pods", "-l", "app.kubernetes.io/name=tenure")
        }

    def ids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def set_status(self, pod: str, phase: str, ready: str) -> None:
        status = pod_status(phase, ready)
        self.kubectl(
            "patch", "pod", pod, "--subresource=status", "--patch", json.dumps({"status": status})
        )

    def await_healthy(self, count: int) -> None:
        until(
            "the budget has counted",
            lambda: self.objects("pdb")[0]["status"]["currentHealthy"] == count,
        )

    def start_pods(self, size: int = 3) -> None:
        until("all pods exist", lambda: len(self.pods()) == size)
        for name in self.pods():
            self.set_status(name, "Running", "True")
        self.await_healthy(size)

    def stop_server(self, pod: str) -> None:
        self.set_status(pod, "Running", "False")
        self.await_healthy(2)
        until("the set has counted", lambda: self.statefulset()["status"]["readyReplicas"] == 2)

    def await_policy(self) -> None:
        """The API server reads new policies once a second. `tenure-0` must be down."""
        account = "--as=system:serviceaccount:kube-system:statefulset-controller"
        trial = [
            "kubectl",
            "-n",
            self.name,
            "delete",
            "pod",
            "tenure-2",
            "--dry-run=server",
            account,
        ]
        until("the policy applies", lambda: "another pod of Tenure" in attempt(*trial).stderr)

    def assert_update_waits(self, before: set[str]) -> None:
        def refusals() -> list[Object]:
            events = self.objects("events", "--field-selector=reason=FailedDelete")
            return [
                event
                for event in events
                if "another pod of Tenure is not ready" in event["message"]
            ]

        until("the controller is refused", refusals)
        assert self.ids() == before

    def finish_update(self, image: str) -> None:
        """Starts each new pod, and checks that no second one was replaced meanwhile."""

        def step() -> bool:
            pods = self.pods()
            new = [name for name, pod in pods.items() if pod["status"]["phase"] == "Pending"]
            assert len(pods) - len(new) >= 2, f"two pods are down: {new}"
            for name in new:
                self.set_status(name, "Running", "True")
            return not new and [
                pod["spec"]["containers"][0]["image"] for pod in pods.values()
            ] == 3 * [image]

        until("all pods are replaced", step)
        script = "adapters/packaging/kubernetes-rollout"
        run(script, f"--timeout={PATIENCE_S}s", env=os.environ | {"NAMESPACE": self.name})

    def statefulset(self) -> Object:
        [found] = self.objects("statefulsets")
        return found

    def server_spec(self) -> Object:
        found = self.statefulset()
        return {
            "strategy": found["spec"]["updateStrategy"],
            "containers": found["spec"]["template"]["spec"]["containers"],
        }
