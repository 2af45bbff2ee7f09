package tenure.internal.cluster;

import static tenure.internal.base.Time.FOREVER;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletionException;
import java.util.function.Consumer;
import tenure.errors.TenureException;
import tenure.internal.base.Json;
import tenure.internal.base.Log;
import tenure.internal.base.Time;
import tenure.internal.http.Exchange;
import tenure.internal.http.Failures;
import tenure.internal.http.Response;
import tenure.internal.settings.ApiKey;
import tenure.internal.settings.Text;

/** Sends a request once, and interprets the response. Only the thread of its call uses it. */
final class Attempt {
    private static final int MAX_QUOTED_LENGTH = 200;

    private final Transport transport;
    private final Request request;
    private final Server server;
    private final long index;
    private final boolean isOlderForm;
    private final String root;
    private final ApiKey key;
    private final boolean asksForMembers;
    private final long sent = Time.now();
    private final Exchange exchange;
    private Outcome outcome;

    Attempt(Transport transport, Request request, Server server, long index, boolean isOlderForm) {
        this.transport = transport;
        this.request = request;
        this.server = server;
        this.index = index;
        this.isOlderForm = isOlderForm;
        root = transport.zone().root();
        key = transport.context().settings().apiKey();
        Map<String, String> headers = new HashMap<>();
        if (server.isLearned()) {
            headers.put("Tenure-Group", server.host().group());
        }
        Optional<String> version = transport.directory().membersVersionFor(server);
        asksForMembers = request.canListMembers() && version.isPresent();
        if (asksForMembers) {
            headers.put("Tenure-Members", version.get());
        }
        exchange = transport.context().network()
            .start(server.endpoint(), request.toMessage(root, isOlderForm, headers, index, key));
    }

    Server server() {
        return server;
    }

    Exchange exchange() {
        return exchange;
    }

    boolean isDone() {
        return exchange.response().isDone();
    }

    boolean isDecisive() {
        return isDone() && outcome().isFinal();
    }

    /** Only for an attempt that is done. */
    Outcome outcome() {
        if (outcome == null) {
            try {
                outcome = interpret(exchange.response().join());
            } catch (CompletionException failure) {
                outcome = Outcome.failure(classify(failure), Log.printable(Failures.describe(failure.getCause())));
            }
        }
        return outcome;
    }

    /** Only for an attempt whose outcome is final. */
    Answer answerOrThrow() {
        Answer answer = outcome().answerOrThrow();
        if (isOlderForm && request.target().isRenamedIn(answer.body())) {
            throw new TenureException("unsupported", Log.printable(
                "a proxy has changed the name " + request.target().lock() + " to " + answer.body().text("lock")
                    + ": upgrade the servers, or let it pass paths on unchanged"));
        }
        return answer;
    }

    void close() {
        exchange.cancel();
        boolean isRuledOut = outcome != null && outcome.answer() != null
            && outcome.answer().body().text("outcome").equals("not_applied");
        if (exchange.writtenAt() != FOREVER && !isRuledOut) {
            request.onPossibleEffect();
        }
    }

    private Outcome interpret(Response response) {
        server.onResponse(response);
        if (request.waitsUntil() == 0) {
            transport.onLatency(Time.now() - sent);
        }
        String type = response.header("Content-Type");
        boolean isSuccess = type.startsWith("application/json") && response.status() / 100 == 2;
        Json body = Json.parse(response.body()).orElse(null);
        if (body == null || !isSuccess && !(type.startsWith("application/problem+json") && body.has("code"))) {
            return foreign(response);
        }
        learnFrom(response, body);
        Outcome result = new Outcome(
            classify(response.status(), body),
            isSuccess ? "no majority has ended the wait" : Log.printable(describeRefusal(body)),
            new Answer(body, sent, response.index().orElse(0)));
        boolean isServed = result.isFinal() || result.kind() == Outcome.Kind.WAITING;
        if (asksForMembers && isServed && response.status() != 401) {
            transport.directory().onMembersConfirmed();
        }
        return result;
    }

    private void learnFrom(Response response, Json body) {
        response.index().ifPresent(transport.index(request)::set);
        if (!request.isAbsolute()) {
            transport.directory().learnOwner(server, response);
        }
        if (asksForMembers) {
            transport.directory().learnMembers(server, response);
        }
        if (body.text("code").equals("unknown-zone") && !request.isAbsolute() && transport.directory().isDev()) {
            transport.zone().onUnknownAtDevServer();
        }
        Log log = transport.context().log();
        Consumer<String> warn = request.is(Request.Kind.RENEWAL) ? log::warnOnceInBackground : log::warnOnce;
        body.texts("warnings").forEach(warning -> warn.accept("the server warns: " + warning));
        transport.warnOfKeyExpiry(response.header("Tenure-Key-Expires-In"),
            request.is(Request.Kind.RENEWAL) ? log::warnInBackground : log::warn);
    }

    private Outcome.Kind classify(int status, Json body) {
        if (status == 202 && !request.acceptsTicket()) {
            return request.isWaitingClaim() && !isOlderForm ? Outcome.Kind.WAITING : Outcome.Kind.OTHER_FAILURE;
        }
        if (status / 100 == 2) {
            return Outcome.Kind.SUCCESS;
        }
        String code = body.text("code");
        if (code.equals("unauthenticated") && !key.equals(transport.context().settings().apiKey())) {
            return Outcome.Kind.REPEAT;
        }
        if ((body.text("field").equals("wait") || code.equals("invalid")) && request.fallBackToShortWait()) {
            return Outcome.Kind.REPEAT;
        }
        return switch (code) {
            case "late" -> transport.index(request).get() == index ? Outcome.Kind.OTHER_FAILURE : Outcome.Kind.REPEAT;
            case "unauthenticated" ->
                key.isPresent() || server.isLearned() ? Outcome.Kind.UNKNOWN_KEY : Outcome.Kind.REFUSED;
            case "unknown-field" ->
                List.of("name", "ask_again").contains(body.text("field")) && !isOlderForm && !request.isRaw()
                    ? Outcome.Kind.OLDER_SERVER : Outcome.Kind.REFUSED;
            case "unknown-zone" -> root.equals(transport.zone().root()) ? Outcome.Kind.REFUSED : Outcome.Kind.REPEAT;
            case "quota", "unsupported" -> Outcome.Kind.REFUSED;
            default -> status == 429 || status >= 500 ? Outcome.Kind.OTHER_FAILURE : Outcome.Kind.REFUSED;
        };
    }

    private static Outcome.Kind classify(Throwable failure) {
        if (Failures.needsProxyCredentials(failure)) {
            return Outcome.Kind.REFUSED_BY_PROXY;
        }
        if (Failures.isUntrusted(failure)) {
            return Outcome.Kind.UNTRUSTED;
        }
        return Failures.isUnreachable(failure) ? Outcome.Kind.UNREACHABLE : Outcome.Kind.OTHER_FAILURE;
    }

    private String describeRefusal(Json body) {
        if (body.text("code").equals("unauthenticated")) { // the server's advice is for the command line
            if (!key.isPresent() && !System.getenv().getOrDefault("TENURE_ID_TOKEN", "").isEmpty()) {
                return "not authenticated: this library does not exchange TENURE_ID_TOKEN;"
                    + " run `tenure login --key-file FILE`, and set TENURE_API_KEY=@FILE";
            }
            if (!key.isPresent()) {
                return "not authenticated: set the option apiKey or TENURE_API_KEY";
            }
            if (!server.host().address().mayGetKey()) {
                return "the API key in client.toml goes to this address only with TLS:"
                    + " use https://, or set TENURE_API_KEY";
            }
        }
        if (body.text("code").equals("unknown-field") && List.of("owner", "adopt").contains(body.text("field"))) {
            return "owners and adoption need version 0.3 on all servers";
        }
        if (body.text("code").equals("unknown-field") && List.of("detached", "shorten").contains(body.text("field"))) {
            return "waiting bookings and shortening need version 0.5 on all servers";
        }
        List<String> holders = body.objects("holders").stream().map(holder -> holder.text("holder")).toList();
        return (body.has("field") ? body.text("field") + ": " : "") + body.text("detail")
            + (holders.isEmpty() ? "" : "; held by " + String.join(", ", holders));
    }

    private static Outcome foreign(Response response) {
        boolean isText = response.header("Content-Type").startsWith("text/plain"); // as when a server asks for TLS
        String text = isText ? Text.withoutSecrets(response.body().strip()) : "not an answer of Tenure's API";
        boolean isLasting = List.of(401, 403, 413).contains(response.status());
        return Outcome.failure(
            isLasting ? Outcome.Kind.REFUSED_BY_PROXY : Outcome.Kind.OTHER_FAILURE,
            "status " + response.status() + ": " + Log.printable(("%." + MAX_QUOTED_LENGTH + "s").formatted(text)));
    }
}
