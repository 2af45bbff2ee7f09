// Servers of our own, each a process, and the same things asked of them as by any client.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

const PATIENCE_MS = 30_000;

/// A development server, or several, of which the first gets the requests.
export class Server {
  constructor({ port, servers = 1, tls = false, env = {}, data = mkdtempSync(join(tmpdir(), "tenure-ui-")) }) {
    const scheme = tls ? "https" : "http";
    Object.assign(this, { data, port, servers, tls, env, base: `${scheme}://127.0.0.1:${port}`, pids: {} });
  }

  /// Starts it, or starts it again; ends when it serves. Of several that run, `member` is the one to bring back.
  async start(member) {
    const args = ["serve", "--dev", "--port", this.port, "--data", this.data, "--servers", this.servers];
    if (member) args.push("--member", member);
    if (this.tls) args.push("--tls");
    return this.run(args).ready();
  }

  /// Starts the program with these arguments, and does not wait for it.
  run(args) {
    const started = spawn(process.env.TENURE, args, { stdio: ["ignore", "pipe", "inherit"], env: { ...process.env, ...this.env } });
    createInterface(started.stdout).on("line", (line) => {
      const [, id, pid] = line.match(/^ +server (\d+) +pid (\d+)/) ?? [];
      if (id) this.pids[id] = Number(pid);
    });
    this.started = [...(this.started ?? []), started];
    return this;
  }

  async ready() {
    const started = this.started.at(-1);
    await until(async () => {
      if (started.exitCode !== null) throw new Error(`the server ended with ${started.exitCode}`);
      return (await fetch(`${this.base}/readyz`).catch(() => ({}))).ok;
    });
    return this;
  }

  /// As the kernel does it to who takes too much memory.
  kill(member) {
    process.kill(this.pids[member] ?? this.started.at(-1).pid, "SIGKILL");
  }

  async stop() {
    const alive = this.started.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
    await Promise.all(alive.map((process) => {
      const ended = once(process, "exit");
      process.kill("SIGTERM");
      return ended;
    }));
  }

  async remove() {
    await this.stop();
    rmSync(this.data, { recursive: true, force: true });
  }

  /// Asks, and gives the document; what is refused fails, unless the caller expects it.
  async ask(method, path, form = {}, headers = {}) {
    const body = method === "GET" ? undefined : new URLSearchParams(form);
    const answer = await fetch(this.base + path, { method, body, headers });
    if (!answer.ok) throw Object.assign(new Error(`${method} ${path}: ${await answer.text()}`), { status: answer.status });
    return answer.json();
  }

  /// Runs a command as an operator who can read the token key, and gives what it prints.
  async tenure(...words) {
    const env = { ...process.env, TENURE_ENDPOINTS: `127.0.0.1:${this.port + 1}` };
    return (await promisify(execFile)(process.env.TENURE, [...words, "--root", this.data], { env })).stdout.trim();
  }

  take(lock, form) {
    return this.ask("POST", `/v1/locks/${encodeURIComponent(lock)}`, form);
  }

  /// Puts a claim in line, and does not wait for it.
  wait(lock, form) {
    const key = { "idempotency-key": crypto.randomUUID() };
    return this.ask("POST", `/v1/locks/${encodeURIComponent(lock)}`, { wait: "1h", async: true, ...form }, key);
  }

  /// A client that lives as long as these tests do.
  async session(identifier) {
    const { session, secret } = await this.ask("POST", "/v1/sessions", { identifier, ttl: "30s" });
    const keep = () => this.ask("POST", `/v1/sessions/${session}:keepalive`, {}, { "lock-session": secret });
    // Without a server no request keeps it alive.
    setInterval(() => keep().catch(() => {}), 10_000).unref();
    let seq = 0;
    const asks = (lock, form) => this.ask("POST", `/v1/locks/${encodeURIComponent(lock)}`, { seq: ++seq, ...form }, { "lock-session": secret });
    return { take: (lock, form) => asks(lock, form), wait: (lock, form) => asks(lock, { wait: "1h", async: true, ...form }) };
  }
}

/// Looks until it is so: for what no event tells.
export async function until(isSo) {
  const end = Date.now() + PATIENCE_MS;
  while (!(await isSo())) {
    if (Date.now() > end) throw new Error(`not so after ${PATIENCE_MS} ms: ${isSo}`);
    await new Promise((go) => setTimeout(go, 50));
  }
}
