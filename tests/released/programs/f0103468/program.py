"""A program that was written with the Python client of f0103468. It calls what is new in it.

It needs a server at `TENURE_URLS`, and prints the path of the client that it used.
"""

import asyncio
import datetime
import uuid

import tenure
import tenure.testing

NAME = f"n{uuid.uuid4().hex}"


def tries_and_decorates(client: tenure.Client) -> None:
    claim = client.lock(NAME, ttl=datetime.timedelta(minutes=1), lock_delay="1s")
    assert claim.acquire(timeout="1m")
    assert claim.locked() and claim.holder() == "ann"
    assert client.lock(NAME).acquire(blocking=False) is False
    try:
        client.lock(NAME, wait=0).acquire()
    except tenure.NotAcquired as error:
        assert error.holders == ("ann",) and error.detail
    else:
        raise AssertionError("the lock is held")
    claim.release()

    @client.lock(NAME, wait="1m")
    def state_inside() -> str:
        return client.inspect(NAME).state

    assert state_inside() == "held" and not claim.locked()


def enters_again(client: tenure.Client) -> None:
    with client.lock(NAME) as outer:
        with client.lock(NAME, reentrant=True) as inner:
            assert inner.fence == outer.fence
        try:
            client.lock(NAME).acquire()
        except tenure.Deadlock as error:
            assert error.code == "deadlock"
        else:
            raise AssertionError("the claim waits for its own block")


def names_locks(client: tenure.Client) -> None:
    with client.lock([f"{NAME}/2", f"{NAME}/1"]):
        assert client.inspect(f"{NAME}/2").locked
    name: tenure.Name = {NAME: 5}
    with client.lock(name) as lock:
        assert lock.name == f'{{{NAME}="5"}}'
    with client.lock(tenure.path(f"{{{NAME}=a}}")) as lock:
        assert lock.name == f'"{{{NAME}=a}}"'
    web: tenure.Pairs = {NAME: "web"}
    client.set_limit(NAME, group=NAME, max=1)
    with client.limits(web):
        assert not client.limits(web).acquire(blocking=False)
    client.remove_limit(NAME)
    pushed = client.push(NAME, "data", channel=web)
    with client.take(NAME, selector=web) as item:
        assert (item.id, item.channel) == (pushed, f'{{{NAME}="web"}}')


def hands_over_and_watches(client: tenure.Client) -> None:
    token = client.lock(NAME, ttl=None).acquire().detach()
    states = client.watch(NAME)
    with client.adopt(NAME, token, renew=True) as lock:
        state: tenure.LockState = next(states)
        holder: tenure.Holder = state.holders[0]
        assert (state.name, state.holder, state.waiting) == (NAME, "ann", 0)
        assert (holder.name, holder.fence, holder.mode) == ("ann", lock.fence, "exclusive")
        client.request("POST", f"/v1/locks/{NAME}:write", {"value": "half"}, token=lock.token)
        assert client.request("GET", f"/v1/locks/{NAME}")["written"]["value"] == "half"
    assert any(not state.locked for state in states)


async def does_the_same_with_asyncio() -> None:
    name = f"{NAME}a"
    async with tenure.AsyncClient(holder="bob") as client:
        claim = client.lock(name, ttl=None)
        lock = await claim.acquire(timeout="1m")
        assert lock and await claim.locked() and await claim.holder() == "bob"
        assert await client.lock(name).acquire(blocking=False) is False
        async with client.adopt(name, lock.detach()):
            assert (await anext(client.watch(name))).holder == "bob"
        assert not (await client.inspect(name)).locked
        await claim.acquire()
        await claim.release()

        @client.lock(name)
        async def state_inside() -> object:
            return (await client.request("GET", f"/v1/locks/{name}"))["state"]

        assert await state_inside() == "held"


def main() -> None:
    trace = uuid.uuid4().hex
    client = tenure.Client(holder="ann", traceparent=lambda: f"00-{trace}-00f067aa0ba902b7-01")
    for part in (tries_and_decorates, enters_again, names_locks, hands_over_and_watches):
        part(client)
    asyncio.run(does_the_same_with_asyncio())
    with tenure.testing.server() as url:
        assert tenure.Client().urls == (url,)
        assert not tenure.Client().lock(NAME).locked()
    print(tenure.__file__)


main()
