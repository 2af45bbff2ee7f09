// A program that was written with the TypeScript client of 3d428976. It calls what is new in it.
// It needs a server at `TENURE_URLS`.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Client, NotAcquired } from "tenure";
import type { PoolOptions, VerifyOptions } from "tenure";

const name = `n${randomBytes(16).toString("hex")}`;
const client = new Client();

async function takesTwoOfAPool(): Promise<void> {
    const devices = [`${name}/1`, `${name}/2`];
    for (const device of devices)
        await client.request("POST", `locks/${device}:label`, { body: { set: `pool=${name}` } });
    const options: PoolOptions = { count: 2, any: "first", mode: "exclusive", owner: "qa" };
    const pair = await client.lockFromPool({ pool: name }, options);
    assert.deepEqual(pair.names, devices);
    const { signal, lossSignal } = pair;
    await pair.release();
    assert.deepEqual([signal.aborted, lossSignal.aborted], [true, false]);
}

async function revokesABooking(): Promise<void> {
    const booked = await client.lock(name, { owner: "ann", ttl: "30d", renew: false });
    const refusal: unknown = await client.lock(name, { wait: 0 }).catch((error: unknown) => error);
    assert.ok(refusal instanceof NotAcquired);
    const blocker = refusal.problem?.holders?.[0];
    assert.ok(blocker?.owner === "ann" && Number(blocker.remaining_ms) > 29 * 86_400_000);

    const { fence } = booked;
    const strict: VerifyOptions = { unlessRevoked: true };
    assert.ok(await client.verify(name, fence, strict));
    await client.request("POST", `locks/${name}:revoke`, { body: { fence, after: "1h", reason: "needed" } });
    assert.deepEqual([await client.verify(name, fence), await client.verify(name, fence, strict)], [true, false]);
    await booked.release();
}

for (const part of [takesTwoOfAPool, revokesABooking]) await part();
await client.close();
