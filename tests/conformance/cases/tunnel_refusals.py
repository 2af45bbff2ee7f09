"""A tunnel gives no right that the native port would not, and each refusal names its cure."""

import asyncio
import contextlib
import os
from functools import partial

from api import until
from command_line import NO_SERVICE, NOT_PERMITTED, Shell
from proxies import nginx
from scene import Scene, refused, safe
from tunnel_client import (
    BINARY,
    CONTINUATION,
    FINAL,
    PING,
    TEXT,
    Stream,
    Tunnel,
    frame,
    relay,
    upgrade_request,
)

from .one_url import client_at, hide_members
from .rules import heavy, lengthy, native_only, needs, with_earlier_release
from .settings import unknown_key

TURN_ON = "config set tunnel=on"
WITHOUT_TUNNEL = "3d428976"
MESSAGE_BYTES_MAX = 64 << 10


async def upgrade_status(port: int, *headers: str, tls: bool = True) -> int:
    stream = await Stream.connect(port, tls)
    with contextlib.closing(stream.writer):
        return await stream.upgrade(*headers)


@heavy
@native_only
async def a_tunnel_needs_its_own_tls_and_a_key_also_from_loopback(s: Scene) -> None:
    s.avoid_kills()
    async with (
        relay(partial(Tunnel.open, s.cluster.ports[0])) as tunnel,
        relay(partial(Stream.connect, tunnel)) as with_tls,
    ):
        user = Shell.at(s, f"127.0.0.1:{tunnel}")
        await user.locks()
        await user.having(TENURE_API_KEY=unknown_key(s)).run(f"acquire {s.name}", NOT_PERMITTED)
        stranger = user.having(TENURE_API_KEY=None)
        await stranger.says(f"acquire {s.name} --patience 1s", "uses TLS", NOT_PERMITTED)
        await stranger.run(f"acquire {s.name} --endpoints 127.0.0.1:{with_tls}", NOT_PERMITTED)
        safe(not await s.holders(), "a stranger has the lock")
        nested = await Stream.connect(tunnel)
        nested.write(upgrade_request())
        with contextlib.closing(nested.writer):
            safe(not (await nested.read()).startswith(b"HTTP"), "it leads to the HTTP port")


@heavy
@native_only
async def a_tunnel_is_refused_to_web_pages_and_by_a_server_without_tls(s: Scene) -> None:
    s.avoid_kills()
    port = s.cluster.ports[0]
    assert await upgrade_status(port) == 101
    for origin in ("https://other.example", "null", s.cluster.urls[0]):
        assert await upgrade_status(port, f"Origin: {origin}") == 400
    assert await upgrade_status(s.clusters.calm.ports[0], tls=False) == 404


@heavy
@native_only
async def a_tunnel_ends_at_an_oversized_or_invalid_message(s: Scene) -> None:
    async def answers_ping_after(frames: bytes) -> bool:
        tunnel = await Tunnel.open(s.cluster.ports[0])
        tunnel.writer.write(frames + frame(FINAL | PING, b"alive"))
        with contextlib.suppress(OSError, EOFError), contextlib.closing(tunnel.writer):
            return await tunnel.read() == b"alive"
        return False

    s.avoid_kills()
    # The message is unfinished, so only its size can end the tunnel.
    largest = frame(BINARY, bytes(MESSAGE_BYTES_MAX))
    assert await answers_ping_after(largest)
    assert not await answers_ping_after(largest + frame(CONTINUATION, b"x"))
    assert not await answers_ping_after(frame(BINARY, bytes(MESSAGE_BYTES_MAX + 1)))
    assert not await answers_ping_after(frame(FINAL | TEXT, b"x"))


@heavy
@native_only
async def a_tunnel_ends_if_its_handshake_stalls(s: Scene) -> None:
    async def stall(heartbeat: bytes) -> None:
        tunnel = await Tunnel.open(s.cluster.ports[0])
        tunnel.write(b"\x16\x03\x01\x3f\xff")  # the head of a long TLS record
        closed = asyncio.create_task(tunnel.rest())
        while not closed.done():
            tunnel.writer.write(heartbeat)
            await asyncio.wait([closed], timeout=0.5)

    s.avoid_kills()
    await asyncio.gather(*map(stall, (b"", frame(FINAL | PING, b""), frame(FINAL | BINARY, b"\1"))))


@heavy
@needs("nginx")
@native_only
async def a_tunnel_that_is_turned_off_closes_and_stays_off(s: Scene) -> None:
    await hide_members(s)
    port = s.cluster.ports[0]
    ingress = await nginx(s, as_in_manual=True)
    user = Shell.behind(s, ingress)
    driver = await s.own_driver(**user.variables)
    client = await client_at(s, driver, ingress.url)
    await client.lock(f"{s.name}/open")
    impatient = await s.client_in(driver, endpoints=[ingress.url], ca=None, patience_ms=s.short)
    await impatient.lock(f"{s.name}/before")
    await user.as_admin().run("config set tunnel=off")
    await refused(impatient.lock(f"{s.name}/after"), "unavailable")

    async def has_warned() -> bool:
        return TURN_ON in driver.program.errors

    await until(has_warned)
    s.cluster.kill(0)
    s.cluster.serve(0)
    await s.cluster.is_ready()
    assert await upgrade_status(port) == 403
    await user.says(f"acquire {s.name}", TURN_ON, NO_SERVICE)
    await Shell.at(s, s.cluster.urls[0]).locks()  # at the native port beside it
    await user.run(TURN_ON, NOT_PERMITTED)
    await user.as_admin().run(TURN_ON)
    await user.locks()
    await client.lock(s.name)


@lengthy
@heavy
@with_earlier_release
@needs("nginx", "releases")
@native_only
async def a_tunnel_is_off_after_an_upgrade(s: Scene) -> None:
    await s.own_cluster(program=f"{os.environ['TENURE_RELEASED']}/tenure-{WITHOUT_TUNNEL}")
    user = Shell.behind(s, await nginx(s, as_in_manual=True))
    await user.says(f"acquire {s.name}", "version 0.5", NO_SERVICE)
    await user.says("whoami", "program")
    await s.cluster.upgrade(0)
    await user.says(f"acquire {s.name}", TURN_ON, NO_SERVICE)
    await user.as_admin().says("config show", "tunnel off")
    await user.as_admin().run(TURN_ON)
    await user.locks()


@lengthy
@heavy
@needs("nginx")
@native_only
async def a_tunnel_that_a_proxy_prevents_is_explained(s: Scene) -> None:
    s.avoid_kills()
    ingress = await nginx(s, as_in_manual=False)
    user = Shell.behind(s, ingress)
    await user.says(f"ls --endpoints {ingress.url}/more", "check the path", NO_SERVICE)
    await user.says(f"ls --endpoints {ingress.url}x", "check the URL", NO_SERVICE)
    await ingress.reconfigure("proxy_set_header Upgrade $http_upgrade;", "")
    await user.says(f"lock {s.name} -- true", "Upgrade and Connection", NO_SERVICE)
    await user.says("whoami", "program")
