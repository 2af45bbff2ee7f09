/** The likely place of a server's HTTP port, which is one below its native port. */
export declare class Address extends URL {
    /** The other port that it may be, if the user has named a port. */
    fallback: number | undefined;
    /** Whether `port` is one below the port that the user has named. */
    isLowered: boolean;
    /** It was given as HOST:443, which is either an ingress or a native port. */
    mayBeIngress: boolean;
    /** The API key is from a file that does not list this address. The system's authorities do not suffice then. */
    needsProof: boolean;
    get isLoopback(): boolean;
    /** Whether both have one host, and either port of one server. */
    isSameServer(other: Address): boolean;
}
export declare function portOf(url: URL): number;
/** The host without the brackets of an IPv6 address. */
export declare function hostOf({ hostname }: URL): string;
export interface Reading {
    /** A port without a scheme is likely the native one. */
    isNative: boolean;
    /** An address without a scheme uses TLS also on loopback. */
    prefersTls?: boolean;
}
/** Reads a list of addresses, or text with commas. */
export declare function addressesOf(list: string | readonly string[] | undefined, reading: Reading): Address[];
