"""Drives the Python client as README.md describes. The argument is `threads` or `asyncio`."""

import asyncio
import ctypes
import gc
import json
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError, ThreadPoolExecutor
from typing import Any

import tenure

Json = dict[str, Any]
STEP = 0.02
CLAIMS = ("lock", "take", "campaign", "adopt")
ENDINGS = ("release", "resign", "done", "fail")
LOCK_OPTIONS = (
    *("shared", "mode", "any", "permits", "capacity", "limits"),
    *("renew", "priority", "tolerates", "fields", "owner", "pick", "release_on_exit"),
)
writing = threading.Lock()
# By the id of the request that made them.
clients: dict[int, Any] = {}
cancels: dict[int, Callable[[], object]] = {}
works: dict[int, "Work"] = {}
owned: dict[int, Any] = {}


class Failed(Exception):
    """Leaves the block of an item as a failed attempt."""


def say(line: Json) -> None:
    with writing:
        print(json.dumps(line), flush=True)


def refuse(id: int, error: BaseException, code: str = "driver") -> None:
    code = "cancelled" if isinstance(error, asyncio.CancelledError) else code
    say({"id": id, "error": getattr(error, "code", code), "detail": f"{error!r}: {error}"})


def shown(leader: tenure.Leader | None) -> Json:
    return {"leader": leader and {"fence": str(leader.fence), "value": leader.value}}


def connect(kind: Callable[..., Any], ask: Json) -> None:
    named = {name: ask.get(name) for name in ("api_key", "ca", "zone", "discovery")}
    if "patience_ms" in ask:
        named["patience"] = ask["patience_ms"] / 1000
    try:
        clients[ask["id"]] = kind(ask.get("urls"), **named)
    except (ValueError, OSError) as error:
        refuse(ask["id"], error, "settings")
    else:
        say({"id": ask["id"], "ok": {}})


def claim(ask: Json) -> Any:
    client = clients[ask["client"]]
    if ask["op"] == "adopt":
        return client.adopt(ask["name"], ask["token"], exclusive=True)
    ttl = f"{ask['ttl_ms']}ms"
    named = {name: ask[name] for name in LOCK_OPTIONS if name in ask}
    if ask["op"] == "campaign":
        return client.campaign(ask["name"], ask["value"], ttl=ttl, **named)
    if ask["op"] == "take":
        return client.take(ask["queue"], ttl=ttl, wait=ask["wait_ms"] / 1000)
    if "modes" in ask:
        named["mode"] = ask["modes"]
    if "timeout_ms" in ask:
        named["timeout"] = ask["timeout_ms"] / 1000
    if "at_least_ms" in ask:
        named["at_least"] = ask["at_least_ms"] / 1000
    if "labels" in ask:
        named["count"] = ask["count"]
        return client.lock_from_pool(ask["labels"], ttl=ttl, wait=ask["wait_ms"] / 1000, **named)
    name = ask.get("names", ask.get("name"))
    if name is None:
        return client.limits(named.pop("limits"), ttl=ttl, wait=ask["wait_ms"] / 1000, **named)
    return client.lock(name, ttl=ttl, wait=ask["wait_ms"] / 1000, **named)


def claim_in_burst(ask: Json, number: int) -> Any:
    return claim(ask | {"name": f"{ask['prefix']}{number}"} if "prefix" in ask else ask)


def burst_of_threads(ask: Json) -> int:
    together = threading.Barrier(ask["tasks"])

    def work(number: int) -> None:
        together.wait()
        claim_in_burst(ask, number).acquire().release()

    with ThreadPoolExecutor(ask["tasks"]) as pool:
        return len(list(pool.map(work, range(ask["tasks"]))))


async def burst_of_tasks(ask: Json) -> int:
    async def work(number: int) -> None:
        lock = await claim_in_burst(ask, number).acquire()
        await lock.release()

    return len(await asyncio.gather(*map(work, range(ask["tasks"]))))


def cycles_of_threads(ask: Json) -> list[str]:
    outcomes: list[str] = []
    end = time.monotonic() + ask["for_ms"] / 1000

    def work(number: int) -> None:
        while time.monotonic() < end:
            try:
                claim_in_burst(ask, number).acquire().release()
                outcomes.append("finished")
            except tenure.TenureError:
                outcomes.append("failed")

    with ThreadPoolExecutor(ask["tasks"]) as pool:
        list(pool.map(work, range(ask["tasks"])))
    return outcomes


async def cycles_of_tasks(ask: Json) -> list[str]:
    outcomes: list[str] = []
    end = time.monotonic() + ask["for_ms"] / 1000

    async def work(number: int) -> None:
        while time.monotonic() < end:
            try:
                lock = await claim_in_burst(ask, number).acquire()
                await lock.release()
                outcomes.append("finished")
            except tenure.TenureError:
                outcomes.append("failed")

    await asyncio.gather(*map(work, range(ask["tasks"])))
    return outcomes


def call(ask: Json) -> Any:
    """Makes a request that is neither a claim nor its end. With asyncio it returns a coroutine."""
    client = clients[ask["client"]]
    is_async = isinstance(client, tenure.AsyncClient)
    ttl = ask["ttl_ms"] / 1000 if "ttl_ms" in ask else None
    match ask["op"]:
        case "push":
            return client.push(ask["queue"], ask["data"], channel=ask.get("channel"))
        case "set_limit":
            return client.set_limit(ask["name"], group=ask["group"], max=ask["max"])
        case "remove_limit":
            return client.remove_limit(ask["name"])
        case "leader":
            return client.leader(ask["name"])
        case "verify":
            return client.verify(ask["name"], int(ask["fence"]))
        case "find_owned":
            return client.find_owned(ask["name"], ask["owner"])
        case "verify_owned":
            return owned[ask["handle"]].verify()
        case "renew_owned":
            return owned[ask["handle"]].renew(ttl)
        case "shorten_owned":
            return owned[ask["handle"]].shorten(ttl)
        case "book":
            named = {name: ask.get(name) for name in ("name", "labels", "owner", "pick")}
            wait = ask["wait_ms"] / 1000 if "wait_ms" in ask else None
            return client.book_when_free(ttl=ttl, wait=wait, **named)
        case "cancel_booking":
            named = {name: ask.get(name) for name in ("name", "labels", "owner")}
            return client.cancel_booking(**named)
        case "release_owned":
            return owned[ask["handle"]].release()
        case "close":
            return client.close() if is_async else None
        case "renew":
            return works[ask["handle"]].lock.renew(ttl)
        case "burst":
            return burst_of_tasks(ask) if is_async else burst_of_threads(ask)
        case "cycles":
            return cycles_of_tasks(ask) if is_async else cycles_of_threads(ask)
        case "proclaim":
            return works[ask["handle"]].lock.proclaim(ask["value"])
    raise ValueError(ask["op"])


def result(ask: Json, value: Any) -> Json:
    match ask["op"]:
        case "push":
            return {"item": value}
        case "burst":
            return {"finished": value}
        case "cycles":
            return {outcome: value.count(outcome) for outcome in ("finished", "failed")}
        case "verify" | "verify_owned":
            return {"held": value}
        case "find_owned":
            owned[ask["id"]] = value
            return {"fence": value and str(value.fence)}
        case "book" if value.queued:
            return {"ticket": value.ticket, "position": value.position}
        case "book":
            return {"lock": value.name, "fence": str(value.fence)}
        case "cancel_booking":
            return {"ended": value}
        case "renew_owned" | "shorten_owned":
            return {"lasts_ms": round(value * 1000)}
        case "leader":
            return shown(value)
    return {}


def ending(lock: Any, ask: Json) -> Any:
    """Calls the method that `ask` names."""
    return getattr(lock, ask["op"])(*([ask["reason"]] if "reason" in ask else []))


class Work:
    """The body of a block, from the grant on."""

    def __init__(self, id: int, lock: Any) -> None:
        self.id, self.lock = id, lock
        self.untold = self.trusted = 0.0
        self.ending: Future[Json] = Future()
        self.ended: Future[BaseException | None] = Future()
        works[id] = self
        ok: Json = {"fence": str(lock.fence), "lock": lock.name, "token": lock.token}
        ok["names"] = lock.names
        if isinstance(lock, tenure.Item | tenure.AsyncItem):
            ok |= {"item": lock.id, "data": lock.data.decode(), "attempt": lock.attempt}
        say({"id": id, "ok": ok})

    def end(self, ask: Json) -> bool:
        """Ends the block as `ask` says. Returns false if an earlier request has ended it."""
        try:
            self.ending.set_result(ask)
        except InvalidStateError:
            return False
        return True

    def last_call(self, ask: Json) -> Any:
        """The call with which the block ends. An item that is held is ended by the block."""
        if ask["op"] not in ("done", "fail") or "reason" in ask or not self.lock.held:
            return lambda: ending(self.lock, ask)
        if ask["op"] == "fail":
            raise Failed
        return None

    def step(self, at: float) -> None:
        self.untold = at
        if self.lock.held:
            self.trusted = at

    def told(self) -> None:
        say({"event": "lost", "handle": self.id, "untold": self.untold, "trusted": self.trusted})

    def check(self, ask: Json) -> Json:
        time.sleep(ask.get("block_ms", 0) / 1000)
        return {"at": time.monotonic(), "held": self.lock.held}


def left(ask: Json, error: BaseException | None) -> None:
    """Reports how a claim's block ended, or that it never began."""
    if ask["id"] in works:
        works[ask["id"]].ended.set_result(None if isinstance(error, Failed) else error)
    elif error:
        refuse(ask["id"], error)


def hold_in_thread(ask: Json, wanted: Any) -> None:
    try:
        with wanted as lock:
            work = Work(ask["id"], lock)
            while not work.ending.done():
                at = time.monotonic()
                if lock.wait_lost(STEP):
                    work.told()
                    break
                work.step(at)
            if call := work.last_call(work.ending.result()):
                call()
    except Exception as error:
        left(ask, error)
    else:
        left(ask, None)


async def hold_in_task(ask: Json) -> None:
    try:
        async with claim(ask) as lock:
            work = Work(ask["id"], lock)
            del cancels[ask["id"]]
            try:
                while not work.ending.done():
                    at = time.monotonic()
                    # After a pause of the process, the client's overdue timer runs meanwhile.
                    await asyncio.sleep(STEP)
                    work.step(at)
            except asyncio.CancelledError:
                work.told()
            if call := work.last_call(await asyncio.wrap_future(work.ending)):
                await call()
    except (Exception, asyncio.CancelledError) as error:
        left(ask, error)
    else:
        left(ask, None)


def serve_in_thread(ask: Json) -> None:
    ok: Json = {}
    try:
        if ask["op"] == "check":
            ok = works[ask["handle"]].check(ask)
        elif ask["op"] in ENDINGS:
            work = works[ask["handle"]]
            is_first = work.end(ask)
            error = work.ended.result()
            if not is_first:
                ending(work.lock, ask)
            elif error:
                raise error
        elif ask["op"] == "observe":
            say({"id": ask["id"], "ok": {}})
            for leader in clients[ask["client"]].observe(ask["name"]):
                say({"event": "leader", "handle": ask["id"], **shown(leader)})
        else:
            ok = result(ask, call(ask))
        say({"id": ask["id"], "ok": ok})
    except Exception as error:
        refuse(ask["id"], error)


async def serve_in_task(ask: Json) -> None:
    ok: Json = {}
    try:
        if ask["op"] == "check":
            ok = works[ask["handle"]].check(ask)
        elif ask["op"] in ENDINGS:
            work = works[ask["handle"]]
            is_first = work.end(ask)
            error = await asyncio.wrap_future(work.ended)
            if not is_first:
                await ending(work.lock, ask)
            elif error:
                raise error
        elif ask["op"] == "observe":
            say({"id": ask["id"], "ok": {}})
            async for leader in clients[ask["client"]].observe(ask["name"]):
                say({"event": "leader", "handle": ask["id"], **shown(leader)})
        else:
            ok = result(ask, await call(ask))
        say({"id": ask["id"], "ok": ok})
    except Exception as error:
        refuse(ask["id"], error)


def run_child(id: int) -> None:
    with writing:
        child = os.fork()
    if not child:
        # `sys.exit` would also unwind the event loop, whose selector the parent shares.
        ctypes.pythonapi.Py_Exit(0)

    def wait() -> None:
        if status := os.waitpid(child, 0)[1]:
            refuse(id, ChildProcessError(f"the child ended with the status {status}"))
        else:
            say({"id": id, "ok": {}})

    threading.Thread(target=wait, daemon=True).start()


def at_once(kind: Callable[..., Any], ask: Json) -> bool:
    """Serves a request that needs no server, and tells whether it was one."""
    if ask["op"] == "connect":
        connect(kind, ask)
    elif ask["op"] == "cancel":
        cancels.get(ask["request"], lambda: None)()
        say({"id": ask["id"], "ok": {}})
    elif ask["op"] == "is_attached":
        say({"id": ask["id"], "ok": {"attached": works[ask["handle"]].lock.attached}})
    elif ask["op"] == "collect_garbage":
        gc.collect()
        say({"id": ask["id"], "ok": {}})
    elif ask["op"] == "run_child":
        run_child(ask["id"])
    else:
        return False
    return True


def with_threads() -> None:
    for ask in map(json.loads, sys.stdin):
        if ask["op"] in CLAIMS:
            try:
                wanted = claim(ask)
            except ValueError as error:
                refuse(ask["id"], error)
                continue
            cancels[ask["id"]] = wanted.cancel
            threading.Thread(target=hold_in_thread, args=(ask, wanted), daemon=True).start()
        elif not at_once(tenure.Client, ask):
            threading.Thread(target=serve_in_thread, args=(ask,), daemon=True).start()


async def with_asyncio() -> None:
    tasks = []
    while line := await asyncio.to_thread(sys.stdin.readline):
        ask = json.loads(line)
        if ask["op"] in CLAIMS:
            tasks.append(asyncio.create_task(hold_in_task(ask)))
            cancels[ask["id"]] = tasks[-1].cancel
        elif not at_once(tenure.AsyncClient, ask):
            tasks.append(asyncio.create_task(serve_in_task(ask)))
    os._exit(0)


if "OUTLIVES_SIGTERM" in os.environ:
    signal.signal(signal.SIGTERM, lambda *_: None)
if sys.argv[1] == "threads":
    with_threads()
else:
    asyncio.run(with_asyncio())
