import type { Log } from "../log.js";
import type { Server } from "./server.js";
/** Finds a configured server that answers clearly sooner. Answers start the measurements, so an idle client sends nothing. */
export declare class Quickest {
    #private;
    constructor(log: Log);
    /** The one that has won twice in a row, unless it has failed since. */
    get server(): Server | undefined;
    get isDue(): boolean;
    onServed(server: Server): void;
    onFailure(server: Server): void;
    close(): void;
    /** Asks one at a time, or the handshake with one would count against another. It never rejects. */
    measure(servers: Server[], own: Server, group: string): Promise<void>;
}
