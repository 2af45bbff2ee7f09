import { type WaitOptions } from "../abort.js";
/** Two ports race, since a firewall may drop the packets of either. The lower starts if `port` fails or is late. */
export declare function isOnlyLowerPortOpen(host: string, port: number, options: WaitOptions): Promise<boolean>;
