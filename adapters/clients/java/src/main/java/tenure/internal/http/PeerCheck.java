package tenure.internal.http;

/** How the other end of a connection proves that it may get the API key. */
enum PeerCheck {
    /** There is no TLS. */
    NONE,
    /** The authority that the API key names has certified it. Any address works. */
    KEY_AUTHORITY,
    /** As HOST_NAME, and it is a Tenure server, which does not route by the header Host. */
    SERVER_WITH_HOST_NAME,
    /** A trusted authority has certified the host of its address. It may be a proxy. */
    HOST_NAME
}
