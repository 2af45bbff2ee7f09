"""Plays one scenario inside of its namespaces, and prints the failures of its clients as JSON."""

import asyncio
import json
import os
import shutil
import sys
import traceback
from pathlib import Path

from program import ENVIRONMENT

from . import SCENARIOS
from .machines import prepare
from .site import Site

# This only ends a scenario that hangs, before the runner would end it without logs.
SCENARIO_SECONDS = 240


def save_logs(site: Site, folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    servers = [(server.name, server.program) for server in site.servers.started]
    for name, program in servers + site.logged:
        with open(folder / f"{name}.log", "a") as log:
            log.write(program.errors)


async def main(room: Path, scenario: str, clients: list[str]) -> None:
    await prepare()
    del ENVIRONMENT["TENURE_CLIENT_FILE"]  # since /etc is the site's own
    site = Site(room)
    try:
        async with asyncio.timeout(SCENARIO_SECONDS):
            await site.add_clients(clients)
            await SCENARIOS[scenario](site)
    except Exception:
        site.failures = dict.fromkeys(clients, traceback.format_exc()) | site.failures
    save_logs(site, room / "sites" / scenario.replace("::", "-"))
    print(json.dumps(site.failures), flush=True)
    os._exit(0)  # the kernel ends all other processes of the namespace


asyncio.run(main(Path(sys.argv[1]), sys.argv[2], sys.argv[3:]))
