"""A program that was written with the Python client of 67d7e9d2. It calls every method.

It needs a server at `TENURE_URLS`, and prints the path of the client that it used.
"""

import asyncio
import os
import threading
import uuid

import tenure

NAME = f"n{uuid.uuid4().hex}"


def is_refused(claim: tenure.Claim[tenure.Lock] | tenure.Claim[tenure.Item], code: str) -> bool:
    try:
        claim.acquire()
    except tenure.NotAcquired as error:
        return error.code == code
    return False


def takes_locks(client: tenure.Client) -> None:
    with client.lock(NAME, ttl="1m", wait=30) as lock:
        lock.check()
        assert lock.name == NAME and lock.token and lock.held and not lock.revoked
        assert not lock.wait_lost(0.01)
        assert is_refused(client.lock(NAME, wait=0), "held")
        assert is_refused(client.lock(NAME, wait="10ms"), "wait-timeout")
        cancelled = client.lock(NAME)
        cancelled.cancel()
        assert is_refused(cancelled, "cancelled")
    with client.lock(NAME, shared=True) as one, client.lock(NAME, shared=True) as other:
        assert lock.fence < one.fence < other.fence
    permits = client.lock(f"{NAME}/pool", permits=2, capacity=3).acquire()
    assert is_refused(client.lock(f"{NAME}/pool", permits=2, capacity=3, wait=0), "held")
    permits.release()
    assert not permits.held


def renews_and_loses(client: tenure.Client) -> None:
    is_lost = threading.Event()
    renewed = client.lock(f"{NAME}/renewed", ttl=6).acquire()
    try:
        with client.lock(f"{NAME}/lost", ttl=6, renew=False) as lock:
            lock.on_lost(is_lost.set)
            assert is_lost.wait(60)
    except tenure.LockLost as error:
        assert error.code == "lost"
    else:
        raise AssertionError("the block ends with the loss")
    client.lock(f"{NAME}/lost", wait="1m").acquire().release()
    assert renewed.held and is_refused(client.lock(renewed.name, wait=0), "held")
    renewed.release()


def counts_in_limits(client: tenure.Client) -> None:
    web = f'{NAME}="web"'
    client.set_limit(NAME, group=NAME, max=3)
    with client.limits(web, permits=2, ttl="1m"), client.lock(NAME, limits=web):
        assert is_refused(client.limits(web, wait=0), "limited")
    client.remove_limit(NAME)


def works_on_items(client: tenure.Client) -> None:
    cart = 'name="cart"'
    client.push(NAME, "v1", channel=cart)
    pushed = client.push(NAME, b"v2", channel=cart, replace=True, priority=7, retry="back")
    client.push(NAME, "later", delay="1h", attempts="none")
    item: tenure.Item = client.take(NAME, selector=cart, order="priority").acquire()
    assert (item.id, item.data, item.attempt) == (pushed, b"v2", 1)
    item.fail()
    with client.take(NAME, ttl="1m", wait="1m") as item:
        assert item.attempt == 2
        item.done()
    assert is_refused(client.take(NAME, wait=0), "no-item")


def elects(client: tenure.Client) -> None:
    lead: tenure.Leadership = client.campaign(NAME, "first", ttl="1m", wait="1m").acquire()
    lead.proclaim("second")
    leader: tenure.Leader | None = next(client.observe(NAME))
    assert leader and (leader.fence, leader.holder, leader.value) == (lead.fence, "ann", "second")
    assert client.leader(NAME) == leader
    lead.resign()
    assert client.leader(NAME) is None


async def does_the_same_with_asyncio() -> None:
    name = f"{NAME}a"
    async with tenure.AsyncClient() as client:
        claim: tenure.AsyncClaim[tenure.AsyncLock] = client.lock(name)
        async with claim as lock:
            assert lock.held
        lock = await claim.acquire()
        await lock.release()
        assert not await lock.wait_lost()
        await client.set_limit(name, group=name, max=None)
        async with client.limits(f'{name}="web"'):
            await client.remove_limit(name)
        pushed = await client.push(name, "data")
        await (await client.take(name).acquire()).fail()
        item: tenure.AsyncItem = await client.take(name).acquire()
        assert (item.id, item.attempt) == (pushed, 2)
        await item.done()
        lead: tenure.AsyncLeadership = await client.campaign(name, "first").acquire()
        await lead.proclaim("second")
        async for leader in client.observe(name):
            assert leader and leader.value == "second" and leader == await client.leader(name)
            break
        await lead.resign()
    await tenure.AsyncClient().close()


def main() -> None:
    patience: tenure.Duration = "1m"
    urls = os.environ["TENURE_URLS"].split(",")
    client = tenure.Client(
        urls, api_key=None, ca=None, zone="default", holder="ann", patience=patience
    )
    for part in (takes_locks, renews_and_loses, counts_in_limits, works_on_items, elects):
        part(client)
    asyncio.run(does_the_same_with_asyncio())
    assert issubclass(tenure.Unavailable, tenure.TenureError)
    print(tenure.__file__)


main()
