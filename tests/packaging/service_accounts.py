"""A test of `api_server.py`: pods sign in with the tokens of their service accounts."""

import os
import re
import subprocess
from pathlib import Path

from containers import folder, run, status
from control_plane import ISSUER, Namespace, attempt, until

GUIDE = Path("docs/operate/sign-in.md").read_text()
ADDRESS = "127.0.0.1:7700"


def issuer_settings(release: Namespace, here: Path) -> str:
    """Those of the chart. Writes their files below `here`, as the kubelet would project them."""
    release.helm(f"size=1,issuers[0].url={ISSUER},issuers[0].serviceAccount=true")
    until("the pod is admitted", release.pods)
    pod = release.pods()["tenure-0"]["spec"]
    maps = {it["metadata"]["name"]: it["data"] for it in release.objects("configmaps")}
    [volume] = [it for it in pod["volumes"] if "projected" in it]
    [mount] = [it for it in pod["containers"][0]["volumeMounts"] if it["name"] == volume["name"]]
    account, authority = volume["projected"]["sources"]
    token = release.kubectl("create", "token", pod["serviceAccountName"])
    files = maps[authority["configMap"]["name"]] | {account["serviceAccountToken"]["path"]: token}
    target = here / mount["mountPath"].lstrip("/")
    target.mkdir(parents=True)
    for name, text in files.items():
        (target / name).write_text(text)
    config: str = maps["tenure"]["tenure-0.toml"]
    return config[config.index("[[issuer]]") :].replace('"/', f'"{here}/')


def test_a_service_account_signs_in_by_the_guide_with_the_settings_of_the_chart() -> None:
    here = folder()
    ours = Namespace("issuers")
    web = Namespace("pods")  # another test has the namespace web
    tenure = os.environ["TENURE"]
    config = here / "tenure.toml"
    general = f'data = "data"\nlisten = "{ADDRESS}"\nrequire_keys = true\n'
    config.write_text(general + issuer_settings(ours, here))
    client = ["env", f"TENURE_ENDPOINTS=https://{ADDRESS}"]

    def pod_in(namespace: Namespace, *options: str) -> list[str]:
        token = folder() / "token"
        token.write_text(namespace.kubectl("create", "token", "default", *options))
        return [*client, f"TENURE_CA={here}/ca.crt", f"TENURE_ID_TOKEN=@{token}", tenure]

    with (here / "log").open("w") as log:
        serve = [tenure, "serve", "--bootstrap", "--config", str(config)]
        server = subprocess.Popen(serve, stdout=log, stderr=log)
    try:
        until("the server is ready", lambda: status(f"https://{ADDRESS}/readyz") == 200)
        run("curl", "-k", "--noproxy", "*", f"https://{ADDRESS}/ca.crt", "-o", here / "ca.crt")
        [commands] = re.findall(r"## Kubernetes\n.*?```sh\n(.*?)```", GUIDE, re.DOTALL)
        commands = commands.replace("namespace=web", "namespace=pods")
        as_root = f'tenure() {{ "$TENURE" "$@" --root {config}; }}\n'
        run("bash", "-ec", as_root + re.sub(r"https://\S+", ISSUER, commands))

        pod = pod_in(web, "--audience=tenure")
        done = attempt(*pod, "acquire", "web/1", "--ttl=1m")
        assert done.returncode == 0, done.stderr + (here / "log").read_text()
        run(*pod, "login", "--key-file", here / "key")
        shown = run(*client, f"TENURE_API_KEY=@{here}/key", tenure, "show", "web/1", "-o", "json")
        assert "pods+system:serviceaccount:pods:default" in shown, shown
        for stranger in (pod_in(ours, "--audience=tenure"), pod_in(web)):
            refused = attempt(*stranger, "acquire", "web/2", "--ttl=1m")
            assert refused.returncode == 77, refused
    finally:
        server.kill()
        server.wait()
