package tenure.internal.cluster;

import static tenure.internal.base.Time.FOREVER;
import static tenure.internal.cluster.LearnedGroup.CHECK_TIMEOUT;

import java.util.List;
import tenure.internal.base.Time;
import tenure.internal.cluster.Preference.Timing;
import tenure.internal.http.Endpoint;
import tenure.internal.http.Message;
import tenure.internal.http.Response;

/** Times the readiness checks of the configured servers, one after another. It blocks. */
record Measurement(Context context) {
    /** The best check counts: the first one may have to connect, and any may be delayed. */
    private static final int CHECKS = 3;

    void run(Directory directory, Preference preference) {
        long until = Time.now() + CHECK_TIMEOUT;
        directory.hosts().stream().filter(host -> !host.isResolved())
            .forEach(host -> Time.awaitUninterruptibly(host.refresh(), until));
        List<Server> servers = directory.configured();
        if (servers.size() > 1) {
            preference.compare(servers.stream().map(this::time).toList(), Time.now());
        }
    }

    private Timing time(Server server) {
        if (!server.isResolved()) {
            return new Timing(server, "", FOREVER);
        }
        Endpoint endpoint = server.endpoint().withOwnConnections(); // a renewal may need the idle one
        try {
            return time(server, endpoint);
        } finally {
            endpoint.close();
        }
    }

    private Timing time(Server server, Endpoint endpoint) {
        Message withoutKey = Message.readinessCheck(context.settings().apiKey(), false);
        Timing failed = new Timing(server, "", FOREVER);
        Timing best = failed;
        for (int check = 0; check < CHECKS; check++) {
            long began = Time.now();
            Response response =
                context.network().send(endpoint, withoutKey, CHECK_TIMEOUT).exceptionally(it -> null).join();
            if (response == null || response.status() != 200) {
                return failed;
            }
            best = new Timing(server, response.header("Tenure-Group"), Math.min(best.roundTrip(), Time.now() - began));
        }
        return best;
    }
}
