"""A program that was written with the Python client of 6e5f3aa01. It calls what is new in it.

It needs a server at `TENURE_URLS`, and prints the path of the client that it used.
"""

import asyncio
import uuid

import tenure
import tenure.testing

NAME = f"n{uuid.uuid4().hex}"
POOL = f"pool={NAME} and os>=13 and not loaner=yes"
DEVICE = f"{NAME}/14"


def books_when_free(client: tenure.Client) -> None:
    granted = client.book_when_free(NAME, owner="ann", ttl="1d")
    assert granted.fence and granted == tenure.Booking(False, name=NAME, fence=granted.fence)
    queued = client.book_when_free(NAME, owner="bob", ttl="1d", wait="30d", priority=3)
    assert queued.queued and queued.ticket and queued.position == 1
    assert client.cancel_booking(NAME, owner="ann", timeout="1m")
    begun = client.find_owned(NAME, "bob")
    assert begun and begun.shorten("1h") == 3600
    assert [client.cancel_booking(NAME, owner="bob") for _ in range(2)] == [True, False]


def picks_from_a_pool(client: tenure.Client) -> None:
    for os in (9, 14):
        client.request("POST", f"locks/{NAME}/{os}:label", {"set": f"pool={NAME},os={os}"})
    with client.lock_from_pool(POOL, pick="round-robin", ttl="1m", renew=False) as lock:
        lock.renew("1h", timeout="1m")
        assert lock.name == DEVICE
        assert client.request("GET", f"locks/{DEVICE}")["holders"][0]["remaining_ms"] > 60_000
        assert client.book_when_free(labels=POOL, owner="qa", ttl="1h", pick="random").queued
        assert client.cancel_booking(labels=POOL, owner="qa")


async def works_in_a_thread() -> None:
    async with tenure.AsyncClient(ignore_isolation=True) as client:
        async with client.lock(NAME, renew=False) as lock:
            await lock.renew()
            assert await lock.to_thread(int, "ff", base=16) == 255
        assert not (await client.book_when_free(NAME, owner="ann", ttl="1d")).queued
        booked = await client.find_owned(NAME, "ann")
        assert booked and await booked.shorten("1h") == 3600
        assert await client.cancel_booking(NAME, owner="ann")


def is_isolated() -> None:
    tenure.testing.isolate()
    try:
        tenure.Client().inspect(NAME)
    except tenure.TenureError:
        return
    raise AssertionError("it has reached a server that is not for tests")


if __name__ == "__main__":
    for part in (books_when_free, picks_from_a_pool):
        part(tenure.Client(proxy="none"))
    is_isolated()
    asyncio.run(works_in_a_thread())
    print(tenure.__file__)
