package tenure;

import java.util.List;
import java.util.Optional;
import tenure.internal.base.Json;

/**
 * The leader of an election, as others see it.
 *
 * @param holder the name of its client
 * @param fence its fencing token
 * @param value what it has published, or an empty string
 */
public record Leader(String holder, long fence, String value) {
    /** Of several holders of a shared lock, the one that wrote the value leads. */
    static Optional<Leader> of(Json lock) {
        Json written = lock.object("written");
        List<Json> holders = lock.objects("holders");
        for (Json holder : holders) {
            if (holder.number("fence") == written.number("fence")) {
                return Optional.of(new Leader(holder.text("holder"), holder.number("fence"), written.text("value")));
            }
        }
        return holders.stream().findFirst().map(first -> new Leader(first.text("holder"), first.number("fence"), ""));
    }
}
