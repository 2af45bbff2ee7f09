package tenure.internal.http;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.util.concurrent.Semaphore;
import tenure.internal.base.Threads;
import tenure.internal.base.Time;

/** Lets two ports race, since a firewall may drop the packets of either. */
final class PortRace {
    private static final long HEAD_START = 250 * Time.MILLISECOND;

    private PortRace() { }

    /** The lower port starts if the named one fails or is late. If both are silent, an interrupt ends the race. */
    static boolean isOnlyLowerOpen(InetAddress ip, int port, Threads threads) throws IOException, InterruptedException {
        Semaphore ended = new Semaphore(0);
        try (Socket named = new Socket(Proxy.NO_PROXY); Socket lower = new Socket(Proxy.NO_PROXY)) {
            long began = Time.now();
            threads.start(() -> connect(named, new InetSocketAddress(ip, port), ended));
            boolean isLate = !ended.tryAcquire(HEAD_START, NANOSECONDS);
            if (named.isConnected()) {
                return false;
            }
            threads.start(() -> connect(lower, new InetSocketAddress(ip, port - 1), ended));
            if (isLate) {
                ended.acquire();
            }
            if (!named.isConnected() && !lower.isConnected()) { // an open port takes about as long as a refusal
                ended.tryAcquire(Time.now() - began + HEAD_START, NANOSECONDS);
            }
            return !named.isConnected() && lower.isConnected();
        }
    }

    private static void connect(Socket socket, InetSocketAddress address, Semaphore ended) {
        try {
            socket.connect(address);
        } catch (IOException unreachable) {
            // The socket stays unconnected.
        }
        ended.release();
    }
}
