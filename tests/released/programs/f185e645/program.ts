// A program that was written with the TypeScript client of f185e645. It calls what is new in it.
// It needs a server at `TENURE_URLS`.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Client, LockLost, Owned } from "tenure";
import type { Mode, OwnedLock, RenewOptions } from "tenure";

const name = `n${randomBytes(16).toString("hex")}`;
const client = new Client({ discovery: false });

async function books(): Promise<void> {
    const lock = await client.lock(name, { owner: "ann", ttl: "8h", renew: false });
    await assert.rejects(client.lock(name, { owner: "ann" }), Owned);
    assert.equal(await client.findOwned(name, "bob"), null);
    const booking: OwnedLock | null = await client.findOwned(name, "ann");
    assert.ok(booking && booking.fence === lock.fence && (await booking.verify()));
    const longer: RenewOptions = { ttl: "12h" };
    assert.equal(await booking.renew(longer), 12 * 3_600_000);
    await booking.release();
    assert.equal(await client.verify(name, lock.fence), false);
}

async function handsOver(): Promise<void> {
    const given = await client.lock(`${name}/import`, { ttl: "10m", renew: false });
    const lock = await client.adopt(given.name, given.token, { exclusive: true });
    assert.ok(lock.fence > given.fence);
    await assert.rejects(client.adopt(given.name, given.token, { exclusive: true }), LockLost);
    await lock.release();
}

async function chooses(): Promise<void> {
    const names = [`${name}/1`, `${name}/2`];
    const mode: Mode[] = ["cw", "shared"];
    const both = await client.lock(names, { mode, priority: 3, fields: { holder: "eve" } });
    assert.equal((await client.locked(`${name}/1`))?.holder, "eve");
    const one = await client.lock(names, { any: "first", shared: true, tolerates: "a=b", timeout: "1m" });
    assert.equal(one.name, names[1]);
    await Promise.all([one.release(), both.release()]);
}

async function runsOnce(): Promise<void> {
    await client.withLock(`${name}/cron`, { atLeast: "10m" }, () => {});
    assert.equal(await client.tryLock(`${name}/cron`), null);
}

for (const part of [books, handsOver, chooses, runsOnce]) await part();
await client.close();
