"""Machines with a network namespace each, at one switch, and their name server."""

import asyncio
import ipaddress
import os
import socket
import struct
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from program import Program, output_of

# The address of the scenario itself, and of the name server.
SWITCH = "10.77.0.254"
# A hardware address that no machine has.
UNUSED_MAC = "02:00:00:00:00:00"


async def _shell(*lines: str) -> str:
    return await output_of("sh", "-ec", "\n".join(lines))


async def prepare() -> None:
    """Gives the site its switch, an empty /run, and an /etc of its own."""
    assert os.getpid() == 1, "a site needs namespaces of its own"
    await _shell(
        "mount -n -t tmpfs tmpfs /run && mkdir /run/etc",
        "mount -n --rbind /etc /run/etc && mount -n -t tmpfs tmpfs /etc",
        "ip link set lo up && ip link add switch type bridge",
        # Without a fixed hardware address, a bridge changes it with its ports.
        "ip link set switch address 02:00:00:00:00:01 up",
        f"ip addr add {SWITCH}/24 dev switch",
    )
    own = {
        "hosts": "127.0.0.1 localhost\n::1 localhost\n",
        "nsswitch.conf": "hosts: files dns\n",
        "resolv.conf": f"nameserver {SWITCH}\n",
    }
    for name, text in own.items():
        Path("/etc", name).write_text(text)
    for entry in Path("/run/etc").iterdir():
        if entry.name not in (*own, "tenure"):
            Path("/etc", entry.name).symlink_to(entry.readlink() if entry.is_symlink() else entry)


@dataclass(frozen=True)
class Machine:
    number: int

    @property
    def address(self) -> str:
        return f"10.77.0.{self.number}"

    @property
    def _enter(self) -> list[str]:
        return ["nsenter", f"--net=/run/netns/m{self.number}"]

    @classmethod
    async def add(cls, number: int) -> "Machine":
        machine = cls(number)
        await _shell(
            f"ip netns add m{number}",
            f"ip link add port{number} type veth peer name eth0 netns m{number}",
            f"ip link set port{number} master switch up",
        )
        await machine._ip(
            "link set lo up", f"addr add {machine.address}/24 dev eth0", "link set eth0 up"
        )
        return machine

    async def _ip(self, *commands: str) -> None:
        await output_of(*self._enter, "sh", "-ec", "\n".join(f"ip {each}" for each in commands))

    async def start(self, *command: str | Path, variables: Mapping[str, str]) -> Program:
        return await Program.start([*self._enter, *command], variables)

    async def peers(self) -> set[str]:
        """The addresses to which it has connections."""
        rows = await output_of(*self._enter, "ss", "-Htn", "state", "established")
        hosts = (row.split()[-1].rpartition(":")[0] for row in rows.splitlines())
        # A JVM reaches IPv4 addresses through IPv6 sockets.
        return {host.strip("[]").removeprefix("::ffff:") for host in hosts}

    async def listens_at(self, port: int) -> bool:
        return bool(await output_of(*self._enter, "ss", "-Htln", f"sport = {port}"))

    async def unplug(self) -> None:
        await _shell(f"ip link set port{self.number} nomaster")

    async def plug_in(self) -> None:
        await _shell(f"ip link set port{self.number} master switch")

    async def drop_packets_to(self, *others: "Machine") -> None:
        how = f"dev eth0 lladdr {UNUSED_MAC} nud permanent"
        await self._ip(*(f"neigh replace {other.address} {how}" for other in others))

    async def set_refusal(self, others: list["Machine"], is_refused: bool) -> None:
        """Makes its connections to these machines fail at once, or allows them again."""
        verb = "add" if is_refused else "del"
        await self._ip(*(f"route {verb} unreachable {other.address}" for other in others))


class NameServer:
    """Answers the DNS queries of all machines, with the addresses of a name in a fixed order."""

    def __init__(self) -> None:
        self.names: dict[str, list[Machine]] = {}
        self.is_silent = False
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((SWITCH, 53))
        asyncio.get_running_loop().add_reader(self._socket, self._serve)

    def _serve(self) -> None:
        query, asker = self._socket.recvfrom(4096)
        if not self.is_silent:
            self._socket.sendto(self._answer(query), asker)

    def _answer(self, query: bytes) -> bytes:
        """By RFC 1035, section 4.1. The records have a ttl of 0."""
        labels, at = [], 12
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode().lower())
            at += 1 + length
        machines = self.names.get(".".join(labels))
        wants_ipv4 = query[at + 1 : at + 3] == b"\0\1"
        records = [
            struct.pack("!HHHIH", 0xC00C, 1, 1, 0, 4) + ipaddress.ip_address(each.address).packed
            for each in (machines if machines and wants_ipv4 else [])
        ]
        flags = 0x8580 if machines else 0x8583  # the second: no such name
        head = query[:2] + struct.pack("!HHHHH", flags, 1, len(records), 0, 0)
        return head + query[12 : at + 5] + b"".join(records)
