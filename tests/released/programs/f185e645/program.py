"""A program that was written with the Python client of f185e645. It calls what is new in it.

It needs a server at `TENURE_URLS`, and prints the path of the client that it used.
"""

import asyncio
import uuid

import tenure

NAME = f"n{uuid.uuid4().hex}"


def books(client: tenure.Client) -> None:
    lock = client.lock(NAME, owner="ann", ttl="8h", renew=False).acquire()
    try:
        client.lock(NAME, owner="ann").acquire()
    except tenure.Owned as error:
        assert error.code == "owned"
    else:
        raise AssertionError("the owner holds the lock")
    assert client.find_owned(NAME, "bob") is None
    booking = client.find_owned(NAME, "ann", timeout="1m")
    assert booking and booking.fence == lock.fence and booking.verify()
    assert booking.renew("12h") == 12 * 3600
    booking.release()
    assert not client.verify(NAME, lock.fence)


def hands_over(client: tenure.Client) -> None:
    given = client.lock(f"{NAME}/import", ttl="10m", renew=False).acquire()
    with client.adopt(given.name, given.token, exclusive=True) as lock:
        assert lock.fence > given.fence and not client.verify(given.name, given.fence)


def chooses(client: tenure.Client) -> None:
    names = [f"{NAME}/1", f"{NAME}/2"]
    with client.lock(names, mode=["cw", "shared"], priority=3, fields={"holder": "eve"}):
        assert client.lock(names[0]).holder() == "eve"
        with client.lock(names, any=True, shared=True, tolerates="a=b", timeout="1m") as lock:
            assert lock.name == names[1]


async def runs_once() -> None:
    async with tenure.AsyncClient() as client:
        async with client.lock(f"{NAME}/cron", at_least="10m") as lock:
            assert await client.verify(lock.name, lock.fence)
        assert not await client.lock(lock.name).acquire(blocking=False)


if __name__ == "__main__":
    for part in (books, hands_over, chooses):
        part(tenure.Client(discovery=False))
    asyncio.run(runs_once())
    print(tenure.__file__)
