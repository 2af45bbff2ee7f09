"""Scenarios that need a network of their own, with machines, names and balancers.

Each runs as a process in new namespaces (`__main__.py`). All that it starts ends with it.
"""

import json
import os
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from program import Program

from . import firewall, scenarios
from .failover import FAULTS, ROWS, cell
from .holders import COMMAND_LINE, NATIVE_CLIENTS
from .site import Site

__all__ = ["COMMAND_LINE", "SCENARIOS", "chosen", "clients_of", "play"]

Scenario = Callable[[Site], Awaitable[None]]
NAMESPACES = ["--user", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc"]
# The longest comes first.
_OTHERS: list[Scenario] = [
    scenarios.all_servers_are_replaced,
    scenarios.one_name_is_enough_without_discovery_and_name_server,
    scenarios.a_name_moves_to_another_server,
    scenarios.a_key_from_a_file_goes_only_to_its_cluster,
    scenarios.the_default_address_gets_a_warning,
    firewall.one_open_port_is_enough,
    firewall.port_443_is_an_ingress_or_a_native_port,
]
_CELLS = {f"{row.__name__}::{fault.__name__}": (row, fault) for row in ROWS for fault in FAULTS}
SCENARIOS = {scenario.__name__: scenario for scenario in _OTHERS}
SCENARIOS |= {name: partial(cell, *both) for name, both in _CELLS.items()}


def chosen() -> list[str]:
    """Of the failover table only the diagonal, unless `FULL` is set."""
    diagonal = list(zip(ROWS, FAULTS, strict=True))
    cells = [name for name, both in _CELLS.items() if os.environ.get("FULL") or both in diagonal]
    return [scenario.__name__ for scenario in _OTHERS] + cells


def clients_of(scenario: str, clients: list[str]) -> list[str]:
    """Only native clients use the native port, or a tunnel that hides their key from any proxy."""
    if SCENARIOS[scenario] in (
        scenarios.a_key_from_a_file_goes_only_to_its_cluster,
        firewall.port_443_is_an_ingress_or_a_native_port,
    ):
        return [name for name in clients if name not in NATIVE_CLIENTS]
    if SCENARIOS[scenario] is firewall.one_open_port_is_enough:
        return [name for name in clients if name in NATIVE_CLIENTS]
    return clients


async def play(scenario: str, clients: list[str], room: Path) -> dict[str, str]:
    """Returns the failure of each client, which is empty if it has passed."""
    variables = {name: os.environ.get(name, "") for name in ("TENURE", "TENURE_RUST_DRIVER")}
    variables["PYTHONPATH"] = str(Path(__file__).parent.parent)
    variables["PATH"] = f"{os.environ['PATH']}:/usr/sbin"
    inside = [sys.executable, "-B", "-m", "sites", str(room), scenario, *clients]
    site = await Program.start(
        ["unshare", *NAMESPACES, "--fork", "--kill-child", *inside], variables
    )
    try:
        report = await site.output.read()
        await site.status()
        assert report, f"the site needs namespaces, or TENURE_SKIP=namespaces: {site.errors}"
    finally:
        await site.stop()
    return dict.fromkeys(clients, "") | dict(json.loads(report))
