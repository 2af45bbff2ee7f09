#!/usr/bin/env python3
"""make_groups.py BINARY FOLDER: writes a secure cluster with groups and history with a new release.

`groups.tar.gz` has the data of `home`, which keeps the zone `office`; of `perth`, to which
`default`, `shop` and `lab` have moved; of `oslo`, which waits for its first zone; a backup of the
first two; and the export. `groups.json` has the secrets and the last output of each list. Like
make_secure.py, this needs a network namespace of its own.
"""

import subprocess

from make_secure import (
    HOST,
    PORTS,
    TEN_YEARS,
    Cluster,
    add_changed_keys,
    run_in_scratch_folder,
    stop,
    store,
    wait_until,
)

STATE = (
    "user ls",
    "ls",
    "ls --zone office",
    "ls --zone shop",
    "limit ls --zone shop",
    "items jobs --failed --zone shop",
)


def add_group(cluster: Cluster, name: str) -> str:
    """Returns the invitation, which the server needs until it has a zone."""
    line = cluster.run("group", "invite", name, "--count", "1").split()
    invitation = line[line.index("--invite") + 1]
    cluster.spawn("--join", f"{HOST}:{PORTS[0]}", "--invite", invitation)
    wait_until("the group waits", lambda: "waiting" in cluster.run("group", "ls"))
    return invitation


def add_events(cluster: Cluster, key: str, zone: str, suffix: str) -> str:
    """Causes events of each kind. Returns the token of the lock `held/SUFFIX`."""

    def run(line: str, *command: str) -> str:
        return cluster.run(*line.split(), "--zone", zone, *command, api_key=key)

    run(f"lock released/{suffix} --holder ann --value here", "--", "true")
    run(f"acquire expired/{suffix} --holder ann --ttl 1s")
    run(f"lock expired/{suffix} --holder waiter --wait 1m", "--", "true")
    fence = run(f"acquire forced/{suffix} --holder ann --ttl 1h").split(".")[0]
    run(f"force-unlock forced/{suffix} --fence {fence} --reason stuck")
    run(f"limit add {suffix} --group {suffix} --max 3")
    run(f"lock --limits {suffix}=web --holder ann", "--", "true")
    run(f"push jobs name=good-{suffix} --data data")
    run("work jobs --once --holder worker", "--", "true")
    run(f"push jobs name=bad-{suffix} --data data --attempts 1")
    try:
        failing = 'echo "no stock" >"$ITEM_REASON_FILE"; exit 3'
        run("work jobs --once --holder worker", "--", "sh", "-c", failing)
    except subprocess.CalledProcessError as error:
        assert error.returncode == 3
    return run(f"acquire held/{suffix} --holder ann --ttl 24h")


def add_closures(cluster: Cluster, key: str, zone: str) -> None:
    """Causes a freeze that refuses a claim and ends, a lasting taint, and a minimum time."""

    def run(line: str) -> None:
        cluster.run("--zone", zone, *line.split(), api_key=key)

    run("taint deploy/* freeze=audit")
    try:
        run("acquire deploy/web --holder ann")
    except subprocess.CalledProcessError as error:
        assert error.returncode == 73
    run("taint deploy/* freeze-")
    run("taint phone/1 broken=screen")
    run("lock nightly --at-least 20h --holder ann -- true")


def add_waiting_booking(cluster: Cluster, key: str) -> None:
    """It has a zone of its own, whose lists are not compared: a restore ends it."""
    cluster.run("zone", "add", "lab")
    for owner in ("ann", "bob"):
        booking = f"acquire rig --zone lab --ttl 30d --owner {owner} --holder {owner} --when-free"
        cluster.run(*booking.split(), api_key=key)


def remove_zone(cluster: Cluster, key: str) -> str:
    """Uses the zone `gone` in `perth`, and removes it. Returns its last token."""
    cluster.run("zone", "gone", "group=perth")
    lock = ["till", "--zone", "gone"]
    token = cluster.run("acquire", *lock, "--holder", "ann", api_key=key)
    cluster.run("release", *lock, "--token", token, api_key=key)
    cluster.run("zone", "gone", "state=draining")
    cluster.run("zone", "rm", "gone")
    return token


def servers_time() -> str:
    """The time of day that the servers have."""
    return subprocess.check_output(["date", "-u", "+%FT%T.%3NZ"], text=True).strip()


def write(cluster: Cluster) -> None:
    cluster.start("--bootstrap")
    cluster.run("config", "set", f"history_age={TEN_YEARS}")
    cluster.run("zone", "shop", "locks=100")
    cluster.run("zone", "office", "locks=100")
    key = cluster.add_user("ann", "--admin")
    start = servers_time()
    tokens = {"held/home": add_events(cluster, key, "default", "home")}
    tokens["held/before"] = add_events(cluster, key, "shop", "before")
    add_events(cluster, key, "office", "office")
    for zone in ("office", "shop"):
        add_closures(cluster, key, zone)
    add_waiting_booking(cluster, key)
    add_group(cluster, "perth")
    cluster.run("group", "move", "default", "shop", "lab", "--to", "perth")
    tokens["held/after"] = add_events(cluster, key, "shop", "after")
    tokens["removed"] = remove_zone(cluster, key)
    keys = {"admin": key}
    add_changed_keys(cluster, keys)
    rule = "--issuer https://login.example --audience locks --claim groups=qa --name email"
    cluster.run("user", "trust", "testers", *rule.split())
    keys["invitation"] = add_group(cluster, "oslo")
    cluster.export()
    end = servers_time()
    wait_until(
        "perth has copied the history",
        lambda: all(
            lock in cluster.run("history", "--zone", zone, "--from", start)
            for zone, lock in (("default", "released/home"), ("shop", "released/before"))
        ),
    )
    history = [
        f"history {question} --zone {zone}"
        for zone in ("default", "office", "shop")
        for question in (
            f"--reserved --from {start} --to {end}",
            f"--holders --from {start} --to {end}",
            f"--waits --from {start} --to {end}",
            f"--closed --from {start} --to {end}",
            f"--stats --from {start} --to {end}",
            f"--at {end}",
        )
    ]
    for name, port in (("perth", PORTS[1]), ("home", PORTS[0])):
        cluster.run("snapshot", "save", f"{name}.backup", "--endpoints", f"{HOST}:{port + 1}")
    looks = {command: cluster.rows(command) for command in (*STATE, "group ls", *history)}
    stop(cluster)
    store(cluster, "groups", {"keys": keys, "tokens": tokens, "looks": looks})


if __name__ == "__main__":
    run_in_scratch_folder(write)
