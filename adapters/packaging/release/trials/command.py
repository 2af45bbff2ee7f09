"""Starts a server with the command in the arguments, and takes a lock with the same command."""

import os
import signal
import subprocess
import sys

PORT = 17700
command = sys.argv[1:]
variables = {name: value for name, value in os.environ.items() if not name.startswith("TENURE_")}
variables["TENURE_CLIENT_FILE"] = os.devnull
serve = [*command, "serve", "--dev", "--port", str(PORT)]
lock = [
    *command,
    "lock",
    "trial",
    f"--endpoints=127.0.0.1:{PORT + 1}",
    "--",
    "printenv",
    "LOCK_NAME",
]

with subprocess.Popen(serve, env=variables, stdout=subprocess.PIPE, process_group=0) as server:
    # It prints its first line when it has the ports, so the request cannot reach another server.
    assert server.stdout and server.stdout.readline(), "the server has not started"
    try:
        assert subprocess.check_output(lock, env=variables) == b"trial\n"
    finally:
        os.killpg(server.pid, signal.SIGTERM)  # npx is the server's ancestor
        server.communicate()
