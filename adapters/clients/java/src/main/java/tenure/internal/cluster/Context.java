package tenure.internal.cluster;

import tenure.internal.base.Log;
import tenure.internal.base.Threads;
import tenure.internal.http.Network;
import tenure.internal.settings.Settings;

/**
 * What all servers of a client share.
 *
 * @param onServerFound called when there is a further server to try
 */
record Context(Settings settings, Network network, Threads threads, Log log, Runnable onServerFound) { }
