import { Cleanups } from "../cleanups.js";
import type { Log } from "../log.js";
import type { Settings } from "../settings/settings.js";
import { Directory } from "./directory.js";
import type { Answer } from "./outcome.js";
import type { Request } from "./request.js";
/** Sends a request to one server after another, until one knows its outcome. */
export declare class Transport {
    #private;
    readonly cleanups: Cleanups;
    readonly patience: number;
    readonly log: Log;
    constructor(settings: Settings);
    get directory(): Directory;
    /** Aborts when the client is closed. */
    get closed(): AbortSignal;
    /** Cancels all requests except cleanups, and refuses new ones. */
    close(): void;
    /** Ends the checks of learned servers, and closes idle connections. */
    disconnect(): void;
    /** Keeps the list of members current, until the returned function is called. */
    followMembers(): () => void;
    send<Body>(request: Request): Promise<Answer<Body>>;
    /** The path at a server. A target without a leading `/` is within the zone. */
    pathOf(target: string): string;
}
