"""Tests of `check.py` for the chart's value `apply`."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import kubernetes_validate  # type: ignore[import-not-found]
from containers import Kubernetes, run
from manual import manual_steps

Object = dict[str, Any]


def check_jobs(with_values: Callable[[Object, str], dict[str, Object]]) -> None:
    def jobs(file: str, switches: str = "size=3") -> list[str]:
        objects = with_values({"apply": {"file": file}}, switches)
        own = {name: each for name, each in objects.items() if "/tenure-apply" in name}
        for each in own.values():
            kubernetes_validate.validate(each, kubernetes_validate.latest_version(), strict=True)
            if each["kind"] == "ConfigMap":
                assert each["data"] == {"cluster.toml": file}
        assert ("--prune" in str(own)) == ("prune" in switches)
        assert objects["StatefulSet/tenure"] == with_values({}, switches)["StatefulSet/tenure"]
        return [name for name in own if name.startswith("Job/")]

    assert not jobs("") and not jobs("#", "maintenance=true")
    odd = '\ufeff  # {{ "倉\\ }}\r\n---\r\n'
    assert len({*jobs("#"), *jobs(odd), *jobs("#", "image=b"), *jobs("#", "apply.prune=true")}) == 4
    closed = {"apply": {"file": "#"}, "networkPolicy": {"clients": [{"podSelector": {}}]}}
    policy = with_values(closed, "networkPolicy.enabled=true")["NetworkPolicy/tenure"]
    assert "tenure-apply" in str(policy["spec"]["ingress"][1]["from"])


def add_users(pods: Kubernetes, here: Path, render: Callable[[str], list[Object]]) -> None:
    """Follows the manual in the folder `here`, and runs the job."""
    [[write, upgrade]] = manual_steps("Manage users in a file")
    (here / "token.key").write_text(pods.secret("token-key")["token.key"])
    (here / "token.key").chmod(0o600)
    (here / "tenure").symlink_to(Path(os.environ["TENURE"]).resolve())
    run("sh", "-c", f"PATH=$PWD:$PATH\n{write}", cwd=here)
    objects = render(upgrade.replace("=cluster.toml", f"={here}/cluster.toml"))
    pods.apply(objects)
    [job] = [each for each in objects if each["kind"] == "Job"]
    for last_line in ("applied", "no changes"):
        pod = pods.start_pod("apply", job["spec"]["template"]["spec"])
        assert pod.wait() == 0 and pod.log().splitlines()[-1] == last_line, pod.log()
