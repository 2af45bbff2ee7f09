"""The worker and the leader of each README, against a secure cluster."""

import asyncio
import signal
from urllib.parse import quote

from api import Json, until
from network import Network
from program import Program
from scene import Scene, safe

from .rules import of_readme, slow

ZONE = "/v1/zones/shop"
# Longer than the default ttl, and than the default patience.
OUTAGE_SECONDS = 36


class Shop:
    """A server of the case's own, which programs reach only through `network`."""

    def __init__(self, s: Scene, network: Network) -> None:
        self._s, self.network = s, network

    @classmethod
    async def open(cls, s: Scene) -> "Shop":
        await s.own_cluster()
        await s.cluster.ask(f"PUT {ZONE}")
        network = await s.network()
        await s.advertise(network)
        return cls(s, network)

    async def start(self, name: str, *arguments: str) -> Program:
        folder, key = self._s.driver.client.programs, self._s.cluster.api_key
        assert folder and key
        return await self._s.program(
            folder / name,
            *arguments,
            TENURE_ENDPOINTS=self.network.native[0],
            TENURE_API_KEY=key,
            TENURE_ZONE="shop",
        )

    async def _list(self, path: str, kind: str) -> list[Json]:
        rows: list[Json] = (await self._s.cluster.ask(f"GET {ZONE}/{path}"))[kind]
        return rows

    async def push(self, data: str) -> None:
        await self._s.cluster.ask(f"POST {ZONE}/queues/mail/items", data=data)

    async def items(self) -> list[Json]:
        return await self._list("queues/mail/items", "items")

    async def is_empty(self) -> bool:
        return not await self.items()

    async def tickets(self) -> list[Json]:
        return await self._list("tickets", "tickets")

    async def held(self) -> list[Json]:
        return [
            lock for lock in await self._list("locks?reserved=true", "locks") if lock["holders"]
        ]

    async def value(self) -> str:
        view = await self._s.cluster.ask(f"GET {ZONE}/locks/scheduler")
        assert view["written"]["fence"] == view["holders"][0]["fence"]
        return str(view["written"]["value"])

    async def take_away(self) -> None:
        """Takes the one lock that is held from its holder."""
        [lock] = await self.held()
        path = f"{ZONE}/locks/{quote(lock['lock'], safe='')}:force-unlock"
        await self._s.cluster.ask(
            f"POST {path}", fence=lock["holders"][0]["fence"], hard=True, reason="a test"
        )

    async def outage(self) -> None:
        self._s.cluster.kill(0)
        await asyncio.sleep(OUTAGE_SECONDS)
        self._s.cluster.serve(0)


async def ends_at(number: signal.Signals, program: Program) -> list[str]:
    """Returns the rest of the output."""
    assert program.process.returncode is None, f"it has ended: {program.errors}"
    program.process.send_signal(number)
    rest = await program.output.read()
    await program.succeeds()
    return rest.decode().splitlines()


@slow
@of_readme
async def the_worker_survives_a_lost_item_and_ends_at_a_signal(s: Scene) -> None:
    shop = await Shop.open(s)
    worker = await shop.start("worker")
    await until(shop.tickets)
    shop.network.withhold_answers(shop.held)
    await shop.push("lost")
    await until(shop.held)
    await shop.take_away()
    shop.network.mend()
    await shop.push("next")
    await worker.says("sending lost")
    await worker.says("sending next")
    await until(shop.is_empty)
    await until(shop.tickets)
    await ends_at(signal.SIGINT, worker)
    assert not await shop.tickets(), worker.errors

    mails = [f"mail-{number}" for number in range(20)]
    for mail in mails:
        await shop.push(mail)
    shop.network.delay_answers(0.2)  # so that the signal arrives before the last item
    worker = await shop.start("worker")
    await worker.says(f"sending {mails[0]}")
    said = await ends_at(signal.SIGTERM, worker)
    sent = [mails[0], *(line.split()[1] for line in said if line.startswith("sending "))]
    left = await shop.items()
    safe(sent + [item["data"] for item in left] == mails, f"it sent {sent}, and left {left}")
    assert left and not await shop.held() and not await shop.tickets()


@slow
@of_readme
async def the_worker_survives_an_outage(s: Scene) -> None:
    shop = await Shop.open(s)
    worker = await shop.start("worker")
    await until(shop.tickets)
    await shop.outage()
    await shop.push("late")
    await worker.says("sending late")
    await ends_at(signal.SIGTERM, worker)
    assert await shop.is_empty()


@slow
@of_readme
async def the_leader_campaigns_again_after_a_loss_and_resigns_at_a_signal(s: Scene) -> None:
    shop = await Shop.open(s)
    ann = await shop.start("leader", "ann:1")
    await ann.says("leading")
    assert await shop.value() == "ann:1"
    bob = await shop.start("leader", "bob:1")
    await until(shop.tickets)
    await shop.take_away()
    await bob.says("leading")
    assert await shop.value() == "bob:1"
    await until(shop.tickets)
    await ends_at(signal.SIGTERM, bob)
    events = (await s.cluster.ask(f"GET {ZONE}/events?lock=scheduler"))["events"]
    assert "released" in [event["event"] for event in events], "it has not resigned"
    await ann.says("leading")
    assert await shop.value() == "ann:1"
    eve = await shop.start("leader", "eve:1")
    await until(shop.tickets)
    safe("leading" not in await ends_at(signal.SIGTERM, eve), "two lead")
    assert not await shop.tickets()
    await ends_at(signal.SIGINT, ann)
    assert not await shop.held()


@slow
@of_readme
async def the_leader_and_a_candidate_survive_an_outage(s: Scene) -> None:
    shop = await Shop.open(s)
    leaders = {"ann:1": await shop.start("leader", "ann:1")}
    await leaders["ann:1"].says("leading")
    leaders["bob:1"] = await shop.start("leader", "bob:1")
    await until(shop.tickets)
    [before] = await shop.held()
    await shop.outage()

    async def has_new_leader() -> bool:
        fences = [lock["holders"][0]["fence"] for lock in await shop.held()]
        return bool(fences) and fences != [before["holders"][0]["fence"]]

    await until(has_new_leader)
    first = leaders.pop(await shop.value())
    [second] = leaders.values()
    for leader in (first, second):
        await leader.says("leading")
        await ends_at(signal.SIGTERM, leader)
