"""A program that was written with the Python client of 3d428976. It calls what is new in it.

It needs a server at `TENURE_URLS`, and prints the path of the client that it used.
"""

import asyncio
import uuid

import tenure

NAME = f"n{uuid.uuid4().hex}"
POOL = {"pool": NAME}
DEVICES = tuple(f"{NAME}/{number}" for number in range(3))


def takes_two_of_a_pool(client: tenure.Client) -> None:
    for name in DEVICES:
        client.request("POST", f"/v1/locks/{name}:label", {"set": f"pool={NAME}"})
    client.request("POST", f"/v1/locks/{DEVICES[0]}:taint", {"set": "broken=fan"})
    with client.lock_from_pool(POOL, count=2, wait="1m", timeout="2m", priority=3) as pair:
        assert pair.names == DEVICES[1:]


def learns_who_has_booked(client: tenure.Client) -> None:
    booked = client.lock_from_pool(
        POOL, ttl="30d", tolerates="broken=fan", renew=False, owner="ann", fields={"holder": "eve"}
    ).acquire()
    assert booked.names == DEVICES[:1]
    try:
        client.lock(booked.name, tolerates="broken=fan", wait=0).acquire()
    except tenure.NotAcquired as error:
        assert error.problem
        blocker = error.problem["holders"][0]
        assert (blocker["holder"], blocker["owner"]) == ("eve", "ann")
        assert (blocker["remaining_ms"] or 0) > 29 * 86_400_000
    else:
        raise AssertionError("the lock is held")
    booked.release()


async def takes_one_in_a_task() -> None:
    async with tenure.AsyncClient() as client, client.lock_from_pool(POOL) as lock:
        assert lock.names == DEVICES[1:2]


if __name__ == "__main__":
    for part in (takes_two_of_a_pool, learns_who_has_booked):
        part(tenure.Client())
    asyncio.run(takes_one_in_a_task())
    print(tenure.__file__)
