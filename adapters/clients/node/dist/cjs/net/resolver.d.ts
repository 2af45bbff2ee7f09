export declare class HostName {
    #private;
    static of(url: URL): HostName;
    private constructor();
    /** The last result, which is empty at first. */
    get ips(): readonly string[];
    /** Resolves when no resolution is under way. */
    get settled(): Promise<void>;
    /** Calls `listener` when a later result has a new address. Returns a function that ends this. */
    onNewAddress(listener: () => void): () => void;
    /** Resolves the name in the background, unless its result is recent. */
    refresh(): void;
    /** Waits until there is a result. Rejects if the name cannot be resolved. */
    resolved(): Promise<void>;
    /** Resolves the name again, in the background. */
    onFailure(): void;
}
