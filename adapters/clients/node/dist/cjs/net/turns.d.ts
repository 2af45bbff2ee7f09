import { type WaitOptions } from "../abort.js";
import { type Schedule } from "./schedule.js";
/** Bounds the attempts that connect, or have no spare file. It knows each request by its schedule. */
export declare class Turns {
    #private;
    /** Clients share their turns like their connections, since a program may make a client for each task. */
    static named(name: string): Turns;
    /** Only renewals with similar timeouts share turns: at a silent server, a long timeout outlasts a short lease. */
    ofRenewals(timeout?: number): Turns;
    get isCrowded(): boolean;
    tryTakeSpareFile(request: Schedule): boolean;
    tryTake(request: Schedule): boolean;
    /** Waits until the request has a turn, or no time left. */
    queue(request: Schedule, isUrgent: boolean, options: WaitOptions): Promise<void>;
    onServed(): void;
    leave(request: Schedule): void;
    passOn(request: Schedule): void;
}
