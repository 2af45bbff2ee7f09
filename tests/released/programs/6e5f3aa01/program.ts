// A program that was written with the TypeScript client of 6e5f3aa01. It calls what is new in it.
// It needs a server at `TENURE_URLS`.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Client } from "tenure";
import type { Booking, BookingOptions, PoolBookingOptions } from "tenure";
import { isolate } from "tenure/testing";

const name = `n${randomBytes(16).toString("hex")}`;
isolate();
const client = new Client({ ignoreIsolation: true, proxy: "none" });

async function booksWhenFree(): Promise<void> {
    const granted: Booking = await client.bookWhenFree(name, { owner: "ann", ttl: "1d" });
    assert.ok(!granted.queued && granted.name === name && granted.fence > 0);
    const options: BookingOptions = { owner: "bob", ttl: "1d", wait: "30d", priority: 3 };
    const queued = await client.bookWhenFree(name, options);
    assert.ok(queued.queued && queued.ticket !== "" && queued.position === 1);
    assert.ok(await client.cancelBooking(name, "ann"));
    const begun = await client.findOwned(name, "bob");
    assert.equal(await begun?.shorten("1h"), 3_600_000);
    assert.deepEqual([await client.cancelBooking(name, "bob"), await client.cancelBooking(name, "bob")], [true, false]);
}

async function picksFromAPool(): Promise<void> {
    for (const os of ["9", "14"])
        await client.request("POST", `locks/${name}/${os}:label`, { body: { set: `pool=${name},os=${os}` } });
    const labels = `pool=${name} and os>=13 and not loaner=yes`;
    const lock = await client.lockFromPool(labels, { any: "round-robin", ttl: "1m", renew: false });
    assert.equal(lock.name, `${name}/14`);
    assert.ok((await lock.renew("1h")) > 60_000);
    assert.ok((await lock.renew({ ttl: "2h" })) > 3_600_000);
    const options: PoolBookingOptions = { owner: "qa", ttl: "1h", any: "random" };
    assert.ok((await client.bookFromPool(labels, options)).queued);
    assert.ok(await client.cancelPoolBooking(labels, "qa"));
    await lock.release();
}

async function isIsolated(): Promise<void> {
    await assert.rejects(async () => new Client().inspect(name), /isolat/i);
}

for (const part of [booksWhenFree, picksFromAPool, isIsolated]) await part();
await client.close();
