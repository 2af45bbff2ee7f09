// Compares the CPU time of a cycle with that of redlock. It is no test: docs/operate/performance.md has its figures.
// It needs `tenure` as for `tenure/testing`, `redis-server` in the PATH, and:
//
//     npm install --no-save redlock@5.0.0-beta.2 ioredis@5.11.1
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { request } from "node:http";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { createInterface } from "node:readline";
import { startServer } from "../dist/cjs/testing.js";

const load = createRequire(import.meta.url);
const { Redis } = load("ioredis");
const { default: Redlock } = load("redlock");

// The contenders take turns, so that each meets the same load on the machine.
const ROUNDS = 20;
const CYCLES = 100;
/** The compiler of Node.js works during these. */
const WARM_UP_ROUNDS = 30;

/** @returns {Promise<number>} the port of a server that ends with this process */
async function startRedis() {
    const free = createServer().listen(0, "127.0.0.1");
    await once(free, "listening");
    const { port } = free.address();
    await once(free.close(), "close");
    const server = spawn("redis-server", ["--bind", "127.0.0.1", "--port", String(port), "--save", ""]);
    process.on("exit", () => server.kill("SIGKILL"));
    for await (const line of createInterface(server.stdout)) if (line.includes("Ready to accept")) return port;
    throw new Error("redis-server did not start");
}

/**
 * @param {() => Promise<{ release(): Promise<unknown> }>} acquire
 * @returns {Promise<number>} the microseconds of CPU time for a cycle
 */
async function measure(acquire) {
    const began = process.cpuUsage();
    for (let cycle = 0; cycle < CYCLES; cycle += 1) await (await acquire()).release();
    const { user, system } = process.cpuUsage(began);
    return (user + system) / CYCLES;
}

/**
 * @param {import("node:http").RequestOptions} options
 * @returns {Promise<{ token: string }>}
 */
function ask(options) {
    return new Promise((resolve) => {
        request(options, (response) => {
            let text = "";
            response.on("data", (chunk) => (text += chunk)).on("end", () => resolve(JSON.parse(text)));
        }).end();
    });
}

/**
 * The least that a program can do: no key, no retry, no renewal.
 * @param {URL} url
 */
async function byHand({ hostname, port }) {
    const path = "/v1/locks/by-hand";
    const { token } = await ask({ hostname, port, method: "POST", path: `${path}?ttl=30s` });
    return { release: () => ask({ hostname, port, method: "DELETE", path, headers: { "lock-token": token } }) };
}

if (existsSync("/dev/shm")) process.env.TMPDIR = "/dev/shm"; // Redis waits for no disk either
const server = await startServer();
const url = new URL(server.url);
const client = server.client();
const redlock = new Redlock([new Redis(await startRedis(), "127.0.0.1")]);
const used = { "node:http by hand": 0, tenure: 0, redlock: 0 };
for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round += 1) {
    const weight = round < 0 ? 0 : 1 / ROUNDS;
    used["node:http by hand"] += weight * (await measure(() => byHand(url)));
    used.tenure += weight * (await measure(() => client.lock("cycle")));
    used.redlock += weight * (await measure(() => redlock.acquire(["cycle"], 30_000)));
}
for (const [name, micros] of Object.entries(used))
    console.log(`${name}: ${Math.round(1e6 / micros)} cycles per CPU-second`);
for (const name of ["node:http by hand", "tenure"])
    console.log(`CPU time of ${name} over redlock: ${(used[name] / used.redlock).toFixed(2)}`);
await server.stop();
process.exit();
