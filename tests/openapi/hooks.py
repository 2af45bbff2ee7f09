"""Gives schemathesis valid tokens, sessions and items, and short waits."""

import requests
import schemathesis

# Waits, and answers that last until their caller hangs up.
SHORT = {"wait": "10ms", "ttl": "60s"}
# Of so many requests with a token or a secret one has a right one.
EVERY = 3
asked = 0


def ask(case, path):
    """The answer of the same server; none if it says no."""
    answer = requests.post(case.operation.base_url.rstrip("/") + path, timeout=10)
    return answer.json() if answer.ok else None


@schemathesis.hook
def before_call(context, case, kwargs):
    global asked
    for said in (case.query, case.body):
        if isinstance(said, dict):
            said.update({name: short for name, short in SHORT.items() if name in said})
    asked += 1
    if asked % EVERY:
        return
    path, name = case.operation.path, f"mine-{asked}"
    is_report = path.endswith((":done", ":fail"))
    if is_report or "{queue}" in path:
        pushed = ask(case, f"/v1/queues/{name}/items?data_hex=ff")
        if pushed and not is_report:
            case.path_parameters.update({place: pushed[place] for place in ("queue", "item") if place in case.path_parameters})
    if not case.headers:
        return
    if "Lock-Token" in case.headers and "lock" in case.path_parameters:
        if grant := ask(case, f"/v1/queues/{name}:take?ttl=5s" if is_report else f"/v1/locks/{name}?ttl=5s"):
            case.path_parameters["lock"] = grant["lock"]
            case.headers["Lock-Token"] = grant["token"]
            for name in ("Lock-Session", "If-Match"):
                case.headers.pop(name, None)
    elif "Lock-Session" in case.headers and "session" in case.path_parameters:
        if session := ask(case, "/v1/sessions?ttl=5s"):
            case.headers["Lock-Session"] = session["secret"]
            case.path_parameters["session"] = session["session"]
