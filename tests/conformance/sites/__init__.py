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

from . import attachments, failover, firewall, proxied_failover, scenarios
from .holders import COMMAND_LINE, NATIVE_CLIENTS
from .site import Site

__all__ = ["COMMAND_LINE", "SCENARIOS", "chosen", "clients_of", "needs_of", "play"]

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
# These would prolong each run.
_LENGTHY: list[Scenario] = [attachments.release_on_exit_outlasts_a_cut]
_DIRECT_CELLS: dict[str, Scenario] = {
    f"{row.__name__}::{fault.__name__}": partial(failover.cell, row, fault)
    for row in failover.ROWS
    for fault in failover.FAULTS
}
_PROXIED_CELLS: dict[str, Scenario] = {
    f"{row.__name__}::{fault.__name__}::{role}": partial(proxied_failover.cell, row, fault, role)
    for row in proxied_failover.ROWS
    for fault in failover.FAULTS
    for role in proxied_failover.ROLES
}
# Each row and each fault, in the cells that ask most of a client.
_SAMPLE = [
    "one_address::killed",
    "one_name::paused",
    "host_names::packets_dropped",
    "nginx::drained::leader",
    "haproxy::paused::leader",
    "tcp_balancer::cut_off::leader",
]
SCENARIOS = {scenario.__name__: scenario for scenario in _LENGTHY + _OTHERS}
SCENARIOS |= _DIRECT_CELLS | _PROXIED_CELLS


def chosen() -> list[str]:
    """Of the failover table a sample. `CROWDS` adds the rows with a proxy, and `FULL` all rows."""
    if os.environ.get("FULL"):
        return list(SCENARIOS)
    names = [scenario.__name__ for scenario in _OTHERS] + _SAMPLE
    if os.environ.get("CROWDS") or os.environ.get("ONLY"):
        names = [scenario.__name__ for scenario in _LENGTHY] + names
    if os.environ.get("CROWDS"):
        names += [name for name in _PROXIED_CELLS if name not in _SAMPLE]
    return names


def needs_of(scenario: str) -> list[str]:
    """The words of `TENURE_SKIP` that skip it. `namespaces` includes HAProxy."""
    return ["namespaces", "nginx"] if scenario.startswith("nginx::") else ["namespaces"]


def clients_of(scenario: str, clients: list[str]) -> list[str]:
    """Only native clients use the native port or a tunnel, and only the others attach locks."""
    if SCENARIOS[scenario] in (
        attachments.release_on_exit_outlasts_a_cut,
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
