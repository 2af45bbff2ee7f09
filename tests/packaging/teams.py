"""Tests of `api_server.py` with two teams, each of which is the admin of one namespace."""

import json
from contextlib import closing
from itertools import permutations

from containers import folder, run
from control_plane import Namespace, Object
from kubelet import Kubelet
from manual import RESTORE, ROOT, in_manual, manual_steps

PODS = ["tenure-0", "tenure-1", "tenure-2"]
LOG_AS_JSON = "extraEnv[0].name=TENURE_LOG_FORMAT,extraEnv[0].value=json"


def install(kubelet: Kubelet, namespace: str, values: str = "") -> str:
    """Follows the manual, and returns the command of a client."""
    [[_, *lines]] = manual_steps("Install")
    secret, chart, user = (line.replace("-n tenure", f"-n {namespace}") for line in lines)
    kubelet.follow(in_manual(r"`(tenure token-key token.key)`"))
    kubelet.follow(secret)
    kubelet.follow(f"{chart} {values}")
    key = kubelet.follow(user)
    return f"TENURE_ENDPOINTS=tenure.{namespace}.svc:7601 TENURE_API_KEY={key} tenure"


def back_up(kubelet: Kubelet) -> None:
    for line in manual_steps("Manage users in a file")[0] + manual_steps("Back up")[0]:
        kubelet.follow(line)
    kubelet.follow("kubectl -n tenure wait --for=condition=Complete --timeout=90s job/first-backup")


def restore_without_volumes(kubelet: Kubelet) -> None:
    stop, fetch, _, [*upload, restore, clean], [*start, add] = manual_steps(RESTORE)
    for line in stop:
        kubelet.follow(line)
    kubelet.await_idle(*PODS)
    for name in PODS:
        kubelet.empty_volume(f"data-{name}")
    for line in fetch + upload:
        kubelet.follow(line)
    kubelet.follow(restore, interrupt_at=in_manual(r"has printed `(.*?)`"))
    for line in [clean, *start]:
        kubelet.follow(line)
    kubelet.await_ready(PODS[0])
    kubelet.follow(add)
    kubelet.await_ready(*PODS)


def test_a_team_installs_upgrades_and_restores_by_the_manual_beside_a_trial() -> None:
    production = Namespace("tenure")
    trial = Namespace("trial")
    with closing(Kubelet(production)) as ours, closing(Kubelet(trial)) as theirs:
        values = f"--set 'size=1,podSecurityContext.runAsUser=1000680000,{LOG_AS_JSON}'"
        their_client = install(theirs, trial.name, values)
        single = theirs.pod(PODS[0])
        assert single.execute("id -u") == "1000680000" and '{"' in single.log(), single.log()
        their_token = single.ask(f"{their_client} acquire deploy/kept --ttl 1h")
        their_pods = trial.ids()

        client = install(ours, production.name)
        token = ours.pod(PODS[0]).ask(f"{client} acquire deploy/kept --ttl 1h")
        before = production.ids()
        [[upgrade, wait]] = manual_steps("Upgrade")
        ours.follow(f"{upgrade}-next")
        ours.follow(wait)
        assert not before & production.ids()

        back_up(ours)
        late = json.loads(ours.pod(PODS[0]).ask(f"{client} acquire deploy/late --ttl 1h -o json"))
        restore_without_volumes(ours)
        pod = ours.pod(PODS[0])
        claim = f"{client} acquire deploy/late --try -o json"
        refusal = pod.execute(f"! {claim} 2>&1")
        assert "zone-closed" in refusal, f"the holder from the lost cluster still runs: {refusal}"
        pod.ask(f"{client} renew deploy/kept --token {token}")
        pod.ask(f"tenure config set freeze=off {ROOT}")
        assert json.loads(pod.ask(claim))["fence"] > late["fence"]
        assert not production.objects("deployments")

        assert trial.ids() == their_pods
        theirs.follow("kubectl -n trial delete pod tenure-0")
        theirs.await_ready(PODS[0])
        theirs.pod(PODS[0]).ask(f"{their_client} release deploy/kept --token {their_token}")


def series(monitor: Object, changes: dict[str, str]) -> list[Object]:
    """The samples of healthy servers for five minutes. Then metrics change to the given values."""
    [endpoint] = monitor["spec"]["endpoints"]
    [job] = [it["replacement"] for it in endpoint["relabelings"] if it["targetLabel"] == "job"]
    labels = f'job="{job}",namespace="{monitor["metadata"]["namespace"]}"'
    return [
        {
            "series": f'{metric}{{{labels},instance="{pod}"}}',
            "values": f"1+0x5 {changes.get(metric, '1+0x10')}",
        }
        for metric in ("up", "tenure_has_leader")
        for pod in PODS
    ]


def only_page(alert: str, team: str) -> list[Object]:
    """Checks that this is the one page, and that no ticket goes elsewhere."""
    route = f'namespace="{team}",team="{team}"'
    pages = 'count by (alertname, namespace, team) (ALERTS{alertstate="firing",severity="page"})'
    expected = {pages: f'alertname="{alert}",{route}', "group by (namespace, team) (ALERTS)": route}
    return [
        {"expr": query, "eval_time": "12m", "exp_samples": [{"labels": f"{{{it}}}", "value": 1}]}
        for query, it in expected.items()
    ]


def test_each_outage_pages_only_its_own_team() -> None:
    here = folder()
    monitors = {}
    # One name begins with the other.
    for team in ("web", "web-staging"):
        namespace = Namespace(team)
        namespace.helm(f"monitoring.serviceMonitor=true,monitoring.alertLabels.team={team}")
        monitors[team], rules = namespace.objects("servicemonitors,prometheusrules")
        (here / team).write_text(json.dumps(rules["spec"]))
    outages = [
        ("TenureNoLeader", {"tenure_has_leader": "0+0x10"}),
        ("TenureGone", {"tenure_has_leader": "stale", "up": "0+0x10"}),
        ("TenureGone", {"tenure_has_leader": "stale", "up": "stale"}),
    ]
    tests = [
        {
            "interval": "1m",
            "input_series": series(monitors[team], changes) + series(monitors[other], {}),
            "promql_expr_test": only_page(alert, team),
        }
        for team, other in permutations(monitors)
        for alert, changes in outages
    ]
    (here / "tests").write_text(json.dumps({"rule_files": list(monitors), "tests": tests}))
    run("promtool", "test", "rules", here / "tests")
