/// <reference lib="esnext.disposable" preserve="true" />
import { Client } from "./client.js";
import type { ClientOptions } from "./settings/settings.js";
export interface TestServerOptions {
    /** The program `tenure`. Default: the variable `TENURE`, else that of `tenure-bin`, else the one in the `PATH`. */
    program?: string;
}
/** A temporary server on loopback. It keeps no process alive, and ends when the process does, even by a signal. */
export interface TestServer extends AsyncDisposable {
    /** The value for `urls` or `TENURE_URLS`. */
    readonly url: string;
    /** Makes a client of this server, which ignores the `TENURE_` variables and client.toml. */
    client(options?: ClientOptions): Client;
    /** Closes these clients, cancels what others do here, ends the server, and removes its data. */
    stop(): Promise<void>;
}
/** Starts `tenure serve --dev` on a free port, with empty data, and waits until it is ready. */
export declare function startServer({ program, }?: TestServerOptions): Promise<TestServer>;
/**
 * Keeps this thread, and its later workers and children, away from real clusters. A client of a running test server then
 * ignores other variables and files. One that was made while no test server ran, as at an import, uses the newest one.
 * Every other client without `ignoreIsolation` fails with `forbidden`.
 */
export declare function isolate(): void;
