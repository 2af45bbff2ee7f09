#!/usr/bin/python3 -IS
"""Stands in for systemctl on a test host. It neither confines nor restarts the service."""

import contextlib
import os
import select
import signal
import socket
import subprocess
import sys
from pathlib import Path

UNIT = Path("/usr/lib/systemd/system/tenure.service")
PID = Path("/run/tenure.pid")
LOG = Path("/run/tenure.log")


def setting(name: str) -> str:
    [line] = [it for it in UNIT.read_text().splitlines() if it.startswith(f"{name}=")]
    return line.partition("=")[2].lstrip("+-")


def running() -> int | None:
    """A descriptor of the service's process, which becomes readable at its end."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        process = os.pidfd_open(int(PID.read_text()))
        if not select.select([process], [], [], 0)[0]:
            return process
    return None


def stop() -> None:
    if process := running():
        subprocess.run(setting("ExecStop").split(), check=True)
        signal.pidfd_send_signal(process, signal.SIGTERM)
        select.select([process], [], [])


def start() -> None:
    user, state = setting("User"), Path("/var/lib", setting("StateDirectory"))
    state.mkdir(mode=0o700, exist_ok=True)
    if state.owner() != user:
        subprocess.run(["chown", "-R", f"{user}:", state], check=True)
    once = Path(setting("EnvironmentFile"))
    options = once.read_text().removeprefix("ONCE=") if once.exists() else ""
    notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notices.bind("\0notify")
    server = subprocess.Popen(
        setting("ExecStart").replace("$ONCE", options).split(),
        env={"NOTIFY_SOCKET": "@notify"},
        stdin=subprocess.DEVNULL,
        stdout=LOG.open("w"),
        stderr=subprocess.STDOUT,
        user=user,
        group=setting("Group"),
        cwd="/",
        start_new_session=True,
    )
    PID.write_text(str(server.pid))
    process = os.pidfd_open(server.pid)
    while process not in select.select([process, notices.fileno()], [], [])[0]:
        if b"READY=1" in notices.recv(4096):
            subprocess.run(setting("ExecStartPost").split(), check=True)
            return
    sys.exit(LOG.read_text())


verb = next(word for word in sys.argv[1:] if not word.startswith("-"))
if verb in ("stop", "restart") or sys.argv[1:3] == ["disable", "--now"]:
    stop()
elif verb == "is-active":
    sys.exit(0 if running() else 3)
elif verb == "is-enabled":
    print("enabled")
else:
    assert verb in ("start", "enable", "disable", "preset", "daemon-reload"), sys.argv
if verb in ("start", "restart") and not running():
    start()
