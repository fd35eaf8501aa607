package assent.jta;

import assent.client.propagation.HttpPropagation;
import java.util.List;

/**
 * Carries the transactions of an {@link AssentJta} across HTTP requests, for any client and server framework.
 *
 * <p>A client calls {@code beginCall()} and {@code end()} around each request. A server calls {@code join()}, and then
 * {@code vote()} or {@code rollBack()}. {@link HttpPropagation} documents these methods.
 */
public final class AssentPropagation extends HttpPropagation {
    /** {@code keys} are secrets that the services share. The first one signs, and all verify. */
    public AssentPropagation(AssentJta jta, List<String> keys) {
        super(jta, keys);
    }
}
