"""The chart and the manifests, with the real API server and controllers of Kubernetes.

Most tests mark pods as ready in place of a kubelet. Those of `teams.py` run their servers.
Arguments choose tests by a part of their names.
"""

import json
import os
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

import service_accounts
import teams
from containers import folder, run
from control_plane import CHART, Namespace, attempt, start_kubernetes, until

MANIFESTS = Path("adapters/packaging/kubernetes.yaml")
RELEASES = ["67d7e9d2", "f0103468", "f185e645", "3d428976", "6e5f3aa01"]
RELEASES_WITH_CHART = RELEASES[2:]
# Its chart has the policy with `rollout.automatic`, and no alerts by default.
FIRST_WITH_CHART = RELEASES_WITH_CHART[0]


def test_the_policy_waits_for_a_pod_that_is_down_and_leaves_another_release_alone() -> None:
    shop = Namespace("shop")
    other = Namespace("staging")
    shop.helm_with_policy()
    assert "forbidden" in other.try_helm("rollout.admissionPolicy=true").stderr
    other.helm("size=5")
    shop.start_pods()
    other.start_pods(5)
    others = other.ids()
    shop.stop_server("tenure-0")
    shop.await_policy()
    before = shop.ids()
    shop.helm_with_policy("image=tenure:next")
    shop.assert_update_waits(before)
    shop.set_status("tenure-0", "Running", "True")
    shop.finish_update("tenure:next")
    assert other.ids() == others
    assert "set size=5" in other.try_helm("size=3").stderr
    smaller = run("helm", "template", CHART, "--namespace=staging", "--kube-version=1.30.0")
    refused = attempt("kubectl", "apply", "--dry-run=server", "-f", "-", text=smaller)
    assert "updates to statefulset spec" in refused.stderr, refused


def test_without_the_policy_an_upgrade_with_a_pod_down_takes_the_majority_away() -> None:
    bare = Namespace("bare")
    bare.apply(MANIFESTS.read_text())
    bare.start_pods()
    bare.stop_server("tenure-0")
    before = bare.ids()
    bare.kubectl("rollout", "restart", "statefulset/tenure")
    until("a second pod is down", lambda: bare.ids() != before)


def test_a_broken_image_stops_at_one_pod_and_the_next_upgrade_repairs_it() -> None:
    plain = Namespace("broken")
    break_and_repair(plain, plain.helm)
    guarded = Namespace("broken-with-policy")
    break_and_repair(guarded, guarded.helm_with_policy)


def break_and_repair(shop: Namespace, helm: Callable[..., None]) -> None:
    helm()
    shop.start_pods()
    helm("image=tenure:broken")
    until(
        "a pod is new",
        lambda: shop.pods().get("tenure-2", {}).get("status", {}).get("phase") == "Pending",
    )
    shop.stop_server("tenure-2")
    helm("image=tenure:repaired")
    shop.finish_update("tenure:repaired")


def test_the_policy_lets_failed_pods_restart_and_the_set_scale_down() -> None:
    shop = Namespace("failed")
    shop.helm_with_policy()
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
            manifests = MANIFESTS.read_text().replace("image: tenure", "image: tenure:next")
            shop.apply(manifests, *options)
            shop.finish_update("tenure:next")


def with_released_chart(name: str, release: str, values: str) -> Namespace:
    """The admin of the whole cluster installs it."""
    shop = Namespace(f"{name}-{release}")
    chart = folder() / "chart.tgz"
    run("git", "archive", "--prefix=tenure/", "-o", chart, f"{release}:{CHART}")
    options = ["--set=backup.claim=backups,monitoring.serviceMonitor=true", f"--set={values}"]
    run("helm", "install", "tenure", chart, "-n", shop.name, *options)
    shop.start_pods()
    return shop


def test_a_released_chart_is_upgraded_with_its_old_defaults_and_keeps_its_policy() -> None:
    for release in RELEASES_WITH_CHART:
        is_first = release == FIRST_WITH_CHART
        policy = "rollout.automatic=true" if is_first else "rollout.admissionPolicy=true"
        shop = with_released_chart("automatic", release, policy)
        security = shop.pods()["tenure-0"]["spec"]["securityContext"]
        # Only the admin of the whole cluster can keep `rollout.admissionPolicy` on.
        user = [] if is_first else [f"--kubeconfig={os.environ['KUBECONFIG']}"]
        done = shop.try_helm(*user, "image=tenure:next")
        assert done.returncode == 0, done
        assert ("This release has no alerts" in done.stdout) == is_first, done
        shop.finish_update("tenure:next")
        assert shop.pods()["tenure-0"]["spec"]["securityContext"] == security
        assert shop.objects("cronjobs")
        shop.stop_server("tenure-0")
        shop.await_policy()
        shop.helm_with_policy()


def test_a_released_chart_without_rollouts_gets_new_pods_and_its_own_alerts() -> None:
    for release in RELEASES_WITH_CHART:
        shop = with_released_chart("manual", release, "rollout.automatic=false")
        shop.helm("--reuse-values=false", "--reset-then-reuse-values", "image=tenure:next")
        shop.finish_update("tenure:next")
        assert len(shop.objects("cronjobs,prometheusrules")) == 2


def test_helm_takes_over_the_released_manifests() -> None:
    shop = Namespace("adopted")
    shop.apply(run("git", "show", f"f0103468:{MANIFESTS}"))
    shop.start_pods()
    shop.helm("--take-ownership", "--server-side=false", "image=tenure:next")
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
    perth = Namespace("perth")
    switches = ["monitoring.serviceMonitor", "monitoring.prometheusRule", "networkPolicy.enabled"]
    perth.helm(
        *(f"{name}=true" for name in switches),
        "home=shop,backup.claim=backups,storage.className=fast,zoneSpread=DoNotSchedule",
        "networkPolicy.clients[0].namespaceSelector.matchLabels.team=ci",
        "imagePullSecrets={registry},nodeSelector.disk=ssd,tolerations[0].operator=Exists",
        "service.type=LoadBalancer,commonLabels.team=ci,podAnnotations.inject=no,openshift=true",
        "ingress.host=locks.example,ingress.className=nginx,ingress.tlsSecret=public,tlsSecret=own",
    )
    perth.start_pods()
    perth.kubectl("create", "job", "first", "--from=cronjob/tenure-backup")
    until(
        "the job has a pod",
        lambda: perth.objects("pods", "-l", "app.kubernetes.io/name=tenure-backup"),
    )
    assert len(perth.objects("servicemonitors,prometheusrules,networkpolicies,ingresses")) == 4


def test_the_policy_outlasts_its_release_and_serves_the_next_one() -> None:
    shop = Namespace("again")
    shop.helm_with_policy()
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
    shop.helm_with_policy()
    shop.start_pods()
    shop.stop_server("tenure-0")
    shop.await_policy()


def main() -> bool:
    assert os.environ["NAMESPACES"], "these tests need root, and a kernel that allows namespaces"
    run("mount", "-t", "tmpfs", "-o", "mode=700", "none", os.environ["SCRATCH"])
    os.umask(0o022)  # other users enter the roots of containers
    start_kubernetes()
    results = []
    for name, test in (globals() | vars(teams) | vars(service_accounts)).items():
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
