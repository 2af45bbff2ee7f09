"""The chart and the manifests, with the real API server and controllers of Kubernetes.

There is no kubelet: the tests mark pods as ready in its place. `check.py` runs the servers of
the pods. Arguments choose tests by a part of their names.
"""

import json
import os
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

from containers import PATIENCE_S, folder, run

CHART = "adapters/packaging/chart"
MANIFESTS = Path("adapters/packaging/kubernetes.yaml")
RELEASES = ["67d7e9d2", "f0103468", "f185e645"]
RELEASES_WITH_CHART = RELEASES[2:]
SERVER = "https://127.0.0.1:6443"
POLICY = "app.kubernetes.io/component=rollout-policy"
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
    run("ip", "-batch", "-", input="link set lo up\naddress add 10.42.0.1/32 dev lo\n")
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
        " --bind-address 127.0.0.1 --advertise-address 10.42.0.1"
        " --service-cluster-ip-range 10.96.0.0/16 --authorization-mode RBAC"
        " --token-auth-file tokens.csv --service-account-key-file account.key"
        f" --service-account-signing-key-file account.key --service-account-issuer {SERVER}"
    )
    until(
        "the API server is ready",
        lambda: attempt("kubectl", "get", "--raw", "/readyz").returncode == 0,
    )
    start(
        "kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0"
        " --use-service-account-credentials --service-account-private-key-file account.key"
    )


class Namespace:
    """A namespace that enforces the Pod Security level `restricted`."""

    def __init__(self, name: str) -> None:
        self.name = name
        run("kubectl", "create", "namespace", name)
        levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
        run("kubectl", "label", "namespace", name, *levels)
        until("it has its account", lambda: self.objects("serviceaccounts"))

    def kubectl(self, *words: str, text: str = "") -> str:
        done = attempt("kubectl", "--namespace", self.name, *words, text=text)
        assert done.returncode == 0 and "PodSecurity" not in done.stderr, done
        return done.stdout

    def try_helm(self, *values: str) -> subprocess.CompletedProcess[str]:
        """Each of `values` is an option of Helm, or else the argument of `--set`."""
        options = [it if it.startswith("--") else f"--set={it}" for it in values]
        release = ["tenure", CHART, "--namespace", self.name]
        return attempt("helm", "upgrade", "--install", "--reuse-values", *release, *options)

    def helm(self, *values: str) -> None:
        done = self.try_helm(*values)
        assert done.returncode == 0 and "PodSecurity" not in done.stderr, done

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
        since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 3))
        status = {
            "phase": phase,
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}],
        }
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
        self.kubectl("rollout", "status", "statefulset/tenure", f"--timeout={PATIENCE_S}s")

    def statefulset(self) -> Object:
        [found] = self.objects("statefulsets")
        return found

    def server_spec(self) -> Object:
        found = self.statefulset()
        return {
            "strategy": found["spec"]["updateStrategy"],
            "containers": found["spec"]["template"]["spec"]["containers"],
        }


def test_an_upgrade_waits_for_a_pod_that_is_down_and_leaves_another_release_alone() -> None:
    shop = Namespace("shop")
    other = Namespace("staging")
    shop.helm()
    other.helm("size=5")
    shop.start_pods()
    other.start_pods(5)
    others = other.ids()
    shop.stop_server("tenure-0")
    shop.await_policy()
    before = shop.ids()
    shop.helm("image=tenure:next")
    shop.assert_update_waits(before)
    shop.set_status("tenure-0", "Running", "True")
    shop.finish_update("tenure:next")
    assert other.ids() == others
    assert "set size=5" in other.try_helm("size=3").stderr
    smaller = run("helm", "template", CHART, "--namespace=staging", "--kube-version=1.30.0")
    refused = attempt("kubectl", "apply", "--dry-run=server", "-f", "-", text=smaller)
    assert "updates to statefulset spec" in refused.stderr, refused


def test_without_the_policy_an_upgrade_would_take_the_majority_away() -> None:
    bare = Namespace("bare")
    bare.apply(MANIFESTS.read_text(), "-l", POLICY.replace("=", "!="))
    bare.start_pods()
    bare.stop_server("tenure-0")
    before = bare.ids()
    bare.kubectl("rollout", "restart", "statefulset/tenure")
    until("a second pod is down", lambda: bare.ids() != before)


def test_a_broken_image_stops_at_one_pod_and_the_next_upgrade_repairs_it() -> None:
    shop = Namespace("broken")
    shop.helm()
    shop.start_pods()
    shop.helm("image=tenure:broken")
    until(
        "a pod is new",
        lambda: shop.pods().get("tenure-2", {}).get("status", {}).get("phase") == "Pending",
    )
    shop.stop_server("tenure-2")
    shop.helm("image=tenure:repaired")
    shop.finish_update("tenure:repaired")


def test_the_policy_lets_failed_pods_restart_and_the_set_scale_down() -> None:
    shop = Namespace("failed")
    shop.helm()
    shop.start_pods()
    shop.stop_server("tenure-0")
    shop.await_policy()
    before = shop.ids()
    for name in ("tenure-1", "tenure-2"):
        shop.set_status(name, "Failed", "False")
    until("both are new", lambda: len(shop.ids() - before) == 2)
    shop.start_pods()
    shop.kubectl("scale", "statefulset/tenure", "--replicas=0")
    until("all are gone", lambda: not shop.pods())


def test_the_released_manifests_are_upgraded_by_each_kind_of_apply() -> None:
    for release in RELEASES:
        for name, options in (("client", []), ("server", ["--server-side"])):
            shop = Namespace(f"{name}-{release}")
            shop.apply(run("git", "show", f"{release}:{MANIFESTS}"), *options)
            shop.start_pods()
            shop.stop_server("tenure-0")
            before = shop.ids()
            manifests = MANIFESTS.read_text().replace("image: tenure", "image: tenure:next")
            shop.apply(manifests, *options, "-l", POLICY)
            shop.await_policy()
            shop.apply(manifests, *options)
            shop.assert_update_waits(before)
            shop.set_status("tenure-0", "Running", "True")
            shop.finish_update("tenure:next")


def test_a_released_chart_is_upgraded_with_its_values() -> None:
    for release in RELEASES_WITH_CHART:
        shop = Namespace(f"chart-{release}")
        chart = folder() / "chart.tgz"
        run("git", "archive", "--prefix=tenure/", "-o", chart, f"{release}:{CHART}")
        run("helm", "install", "tenure", chart, "-n", shop.name, "--set=backup.claim=backups")
        shop.start_pods()
        shop.helm("image=tenure:next")
        shop.finish_update("tenure:next")
        assert shop.objects("cronjobs")


def test_helm_takes_over_the_released_manifests() -> None:
    shop = Namespace("adopted")
    shop.apply(run("git", "show", f"f0103468:{MANIFESTS}"))
    shop.start_pods()
    options = ["--take-ownership", "--server-side=false", "image=tenure:next"]
    shop.stop_server("tenure-0")
    assert "wait until all pods are ready" in shop.try_helm(*options).stderr
    shop.start_pods()
    until("all count as ready", lambda: shop.statefulset()["status"]["readyReplicas"] == 3)
    shop.helm(*options)
    shop.finish_update("tenure:next")
    shop.helm("maintenance=true")
    assert "livenessProbe" not in shop.server_spec()["containers"][0]


def test_maintenance_replaces_no_pod_and_is_the_same_as_a_value_and_as_a_patch() -> None:
    by_value = Namespace("by-value")
    by_patch = Namespace("by-patch")
    by_value.helm()
    by_patch.apply(MANIFESTS.read_text(), "--server-side")
    usual = by_value.server_spec()
    by_value.helm("maintenance=true")
    by_patch.kubectl(
        "patch",
        "statefulset/tenure",
        "--patch-file",
        "adapters/packaging/kubernetes-maintenance.yaml",
    )
    assert by_value.server_spec() == by_patch.server_spec()
    assert by_value.server_spec()["strategy"] == {"type": "OnDelete"}
    by_value.helm("maintenance=false")
    by_patch.apply(MANIFESTS.read_text(), "--server-side", "--force-conflicts")
    assert by_value.server_spec() == by_patch.server_spec() == usual


def test_all_options_are_accepted_and_the_pod_of_a_backup_is_admitted() -> None:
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
    perth = Namespace("perth")
    switches = ["monitoring.serviceMonitor", "monitoring.prometheusRule", "networkPolicy.enabled"]
    perth.helm(
        *(f"{name}=true" for name in switches),
        "home=shop,backup.claim=backups,storage.className=fast,zoneSpread=DoNotSchedule",
        "networkPolicy.clients[0].namespaceSelector.matchLabels.team=ci",
        "imagePullSecrets={registry},nodeSelector.disk=ssd,tolerations[0].operator=Exists",
    )
    perth.start_pods()
    perth.kubectl("create", "job", "first", "--from=cronjob/tenure-backup")
    until(
        "the job has a pod",
        lambda: perth.objects("pods", "-l", "app.kubernetes.io/name=tenure-backup"),
    )
    assert len(perth.objects("servicemonitors,prometheusrules,networkpolicies")) == 3


def test_the_policy_outlasts_its_release_and_serves_the_next_one() -> None:
    shop = Namespace("again")
    shop.helm()
    shop.start_pods()
    # A pod on a node stays until its kubelet deletes it again.
    binding = {"metadata": {"name": "tenure-0"}, "target": {"name": "node"}}
    path = "/api/v1/namespaces/again/pods/tenure-0/binding"
    shop.kubectl("create", "--raw", path, "-f", "-", text=json.dumps(binding))
    run("helm", "uninstall", "tenure", "--namespace", shop.name)
    shop.kubectl("delete", "pod", "tenure-0", "--force", "--grace-period=0", "--ignore-not-found")
    run(
        "kubectl",
        "get",
        "validatingadmissionpolicy,validatingadmissionpolicybinding",
        "tenure-rollout-again",
    )
    until("the pods are gone", lambda: not shop.pods())
    shop.helm()
    shop.start_pods()
    shop.stop_server("tenure-0")
    shop.await_policy()


def main() -> bool:
    assert os.environ["NAMESPACES"], "these tests need root, and a kernel that allows namespaces"
    run("mount", "-t", "tmpfs", "-o", "mode=700", "none", os.environ["SCRATCH"])
    start_kubernetes()
    results = []
    for name, test in list(globals().items()):
        if name.startswith("test_") and all(part in name for part in sys.argv[1:]):
            try:
                test()
                results.append("ok")
            except AssertionError:
                traceback.print_exc()
                results.append("FAILED")
            print(f"test {name[5:]} ... {results[-1]}", flush=True)
    is_ok = set(results) == {"ok"}
    counts = f"{results.count('ok')} passed; {results.count('FAILED')} failed"
    print(f"test result: {'ok' if is_ok else 'FAILED'}. {counts}")
    return is_ok


sys.exit(not main())
