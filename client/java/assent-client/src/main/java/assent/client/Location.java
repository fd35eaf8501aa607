package assent.client;

import assent.client.internal.RequestObserver;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/** The cluster that has a client's namespace, as far as the client knows. All copies of a transport share it. */
final class Location {
    private static final System.Logger LOG = System.getLogger("assent.client");

    /** The largest timestamp that the client has returned. */
    final AtomicLong timestamp = new AtomicLong();

    final RequestQueue queue = new RequestQueue();
    volatile Membership membership;
    volatile int moves;
    /** Null unless the client is part of a test, which does not wait for a node to start. */
    volatile String absenceAdvice;
    /** Null unless the application has meters. */
    volatile RequestObserver observer;
    /** Gets the parent of each transaction that is about to begin. */
    volatile Consumer<String> nestingObserver = parent -> { };

    Location(Membership membership) {
        this.membership = membership;
    }

    /** Throws unless the client may go from {@code source} to {@code target}. With credentials, its source uses TLS. */
    void checkTrust(List<URI> source, List<URI> target) {
        if (source.stream().anyMatch(node -> node.getScheme().equals("https"))) {
            requireTls(target);
        }
    }

    private static void requireTls(List<URI> nodes) {
        for (URI node : nodes) {
            if (!node.getScheme().equals("https")) {
                throw new IllegalArgumentException(node + " does not use TLS");
            }
        }
    }

    /** Does nothing if another request has already left {@code source}. */
    synchronized void move(Membership source, Membership target) {
        if (membership == source) {
            membership = target;
            moves++;
            LOG.log(Level.WARNING, "The namespace has moved to {0} at {1}: the client follows, but its configuration is outdated",
                    target.binding.cluster, target.nodes);
        }
    }
}
