package assent.client;

import assent.client.Connections.Request;
import assent.client.Connections.Response;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.URI;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/** Finds the endpoints of the client's cluster. spec/core-protocol.md#what-the-libraries-do has the rules. */
final class Membership {
    private static final System.Logger LOG = System.getLogger("assent.client");
    /** An idle client verifies its cluster's identity before it reports it. */
    private static final long FRESH_NS = TimeUnit.SECONDS.toNanos(1);

    final List<URI> nodes;
    /** Null until the cluster is known. */
    volatile Binding binding;
    final Outage outage;
    /** The endpoint of the next request. */
    volatile int current;
    /** Until then, followers forward requests to the leader. */
    volatile long forwardUntil = System.nanoTime();

    private final Connections connections;
    private final Supplier<Map<String, String>> headers;
    private final String configured;
    /** The cluster from which the namespace has moved to this one, or null. */
    private final Binding source;
    private final Set<Integer> warned = new HashSet<>();
    private volatile long verifiedAt = System.nanoTime();

    /** An endpoint of the client's cluster. */
    record Target(Binding binding, int node) {
    }

    /** No endpoint can be used now, but one may be later. */
    static final class NotYet extends Exception {
        final AssentException failure;

        NotYet(String code, String message, Throwable cause) {
            this(new AssentException(code, message, cause));
        }

        NotYet(AssentException failure) {
            super(null, null, false, false);
            this.failure = failure;
        }
    }

    /** {@code configured} is null if the identity is learned. */
    Membership(List<URI> nodes, Connections connections, Supplier<Map<String, String>> headers, String configured,
            Binding source) {
        this.source = source;
        this.nodes = nodes;
        this.outage = new Outage(nodes.size());
        this.connections = connections;
        this.headers = headers;
        this.configured = configured;
    }

    /** Returns true, at most once a second, if no node has confirmed the identity for that long. */
    boolean claimVerification() {
        boolean due = System.nanoTime() - verifiedAt > FRESH_NS;
        if (due) {
            verifiedAt = System.nanoTime();
        }
        return due;
    }

    /** Returns {@code node} if it is of the client's cluster, or else the next one that is. */
    Target selectNode(int node, long limitMs) throws NotYet {
        Binding before = binding;
        if (before != null && confirmNode(before, node, limitMs)) {
            return new Target(before, node);
        }
        // Its own cluster gets more time to respond before a client leaves it.
        return surveyNodes(before, node, before == null ? limitMs : 2 * limitMs);
    }

    boolean confirmNode(Binding own, int node, long limitMs) throws NotYet {
        if (!own.confirmed.contains(node) && probe(node, limitMs).equals(own.cluster)) {
            own.confirmed.add(node);
            return true;
        }
        return own.confirmed.contains(node);
    }

    /** Returns whether the response is from another cluster. An error without an identity may be a proxy's. */
    boolean isForeign(Target target, Response response) {
        Cluster own = target.binding.cluster;
        if (response.cluster().equals(own)) {
            verifiedAt = System.nanoTime();
            return false;
        }
        Cluster found = response.cluster().validate();
        if (found.equals(Cluster.UNKNOWN)) { // it has refused the request if that named a cluster
            return false;
        }
        return found.hasIdentity() || response.status() < 300 || response.status() == 404 || response.status() == 409;
    }

    private Cluster probe(int node, long limitMs) throws NotYet {
        Response response = get(node, "/livez", Map.of(), limitMs);
        // A proxy may pass only the API, or respond to health checks itself.
        if (!response.cluster().hasIdentity()) {
            response = get(node, "/api/v1/whoami", readHeaders(), limitMs);
        }
        Cluster cluster = response.cluster().validate();
        if (cluster.equals(Cluster.UNKNOWN)) {
            throw new NotYet("NO_LEADER", nodes.get(node) + " does not know the identity of its cluster yet", null);
        }
        if (!cluster.hasIdentity()) {
            JsonNode answer = Json.read(response.body());
            if (answer.path("success").isBoolean() && response.status() < 500) {
                throw new NotYet(AssentException.refuseOldNodes(nodes.get(node) + " sends no header " + Cluster.IDENTITY_HEADER
                        + ", or a proxy removes it"));
            }
            throw new NotYet(answer.at("/error/code").asText("PROTOCOL"),
                    "status " + response.status() + " from " + nodes.get(node), null);
        }
        verifiedAt = System.nanoTime();
        return cluster;
    }

    private Map<String, String> readHeaders() {
        try {
            return headers.get();
        } catch (RuntimeException e) { // of the application's token or trace supplier
            throw new AssentException("INVALID", "cannot make the request: " + e, e);
        }
    }

    private Response get(int node, String path, Map<String, String> fields, long limitMs) throws NotYet {
        URI address = nodes.get(node);
        Request request = new Request(address, "GET", URI.create(address.getRawPath() + path), null, limitMs);
        try {
            fields.forEach(request::putHeader);
            return connections.exchange(request);
        } catch (IllegalArgumentException e) {
            throw new AssentException("INVALID", "cannot make the request: " + e, e);
        } catch (IOException e) {
            throw new NotYet("UNREACHABLE", address + ": " + e, e);
        }
    }

    private Target surveyNodes(Binding before, int start, long limitMs) throws NotYet {
        List<FutureTask<Cluster>> probes = new ArrayList<>();
        for (int i = 0; i < nodes.size(); i++) {
            int node = i;
            probes.add(new FutureTask<>(() -> probe(node, limitMs)));
            if (nodes.size() == 1) {
                probes.get(node).run();
                break;
            }
            Thread thread = new Thread(probes.get(node), "assent-probe");
            thread.setDaemon(true);
            thread.start();
        }
        SortedMap<Integer, Cluster> found = new TreeMap<>();
        NotYet failure = null;
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(limitMs);
        for (int step = 0; step < nodes.size(); step++) {
            int node = (start + step) % nodes.size();
            try {
                found.put(node, awaitProbe(probes.get(node), node, deadline));
            } catch (NotYet e) {
                failure = failure != null ? failure : e;
            }
        }
        Binding own = applySurvey(before, found);
        for (int step = 0; own != null && step < nodes.size(); step++) {
            int node = (start + step) % nodes.size();
            if (own.cluster.equals(found.get(node))) {
                return new Target(own, node);
            }
        }
        throw found.isEmpty() ? failure : new NotYet("FOREIGN", describeSurvey(found), null);
    }

    private Cluster awaitProbe(FutureTask<Cluster> probe, int node, long deadline) throws NotYet {
        try {
            return probe.get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
        } catch (TimeoutException e) {
            throw new NotYet("UNREACHABLE", nodes.get(node) + " does not respond", e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new AssentException("CLOSED", "the thread was interrupted", e);
        } catch (ExecutionException e) {
            if (e.getCause() instanceof NotYet later) {
                throw later;
            }
            throw e.getCause() instanceof AssentException refusal ? refusal
                    : new AssentException("INVALID", "cannot ask " + nodes.get(node) + ": " + e.getCause(), e.getCause());
        }
    }

    /** {@code found} has the endpoints that know their cluster. */
    private synchronized Binding applySurvey(Binding before, SortedMap<Integer, Cluster> found) {
        Cluster cluster = binding == before ? chooseCluster(found) : null; // another thread may know better
        if (cluster == null) {
            return binding;
        }
        if (before == null || !before.cluster.equals(cluster)) {
            binding = before == null && source != null ? new Binding(source, cluster) : new Binding(cluster, before);
        }
        if (before != null && binding != before) {
            LOG.log(Level.WARNING, "{0} has replaced {1}: {2}", cluster, before.cluster,
                    cluster.identity().equals(before.cluster.identity()) ? "it was restored" : "only new work goes there");
        }
        found.forEach((node, other) -> {
            if (other.equals(cluster)) {
                binding.confirmed.add(node);
                return;
            }
            binding.confirmed.remove(node);
            if (warned.add(node)) {
                LOG.log(Level.WARNING, "{0} is skipped: it belongs to {1}, not to {2}", nodes.get(node), other, cluster);
            }
        });
        return binding;
    }

    /** Returns null if other endpoints may still respond, and throws if waiting cannot help. */
    private Cluster chooseCluster(SortedMap<Integer, Cluster> found) {
        Set<Cluster> clusters = new HashSet<>(found.values());
        if (binding != null && clusters.contains(binding.cluster)) {
            return binding.cluster;
        }
        String wanted = getWanted();
        List<Cluster> candidates = clusters.stream().filter(c -> wanted.isEmpty() || c.identity().equals(wanted)).toList();
        if (candidates.size() == 1) {
            return candidates.get(0);
        }
        if (candidates.isEmpty() && found.size() < nodes.size()) {
            return null;
        }
        if (clusters.size() == 1 && configured == null) {
            return clusters.iterator().next();
        }
        throw new AssentException("FOREIGN", describeSurvey(found), null);
    }

    /** Empty if any will do. */
    private String getWanted() {
        Binding own = binding;
        return configured != null ? configured : own != null ? own.cluster.identity() : "";
    }

    private String describeSurvey(SortedMap<Integer, Cluster> found) {
        String wanted = getWanted();
        boolean absent = !wanted.isEmpty() && found.values().stream().noneMatch(c -> c.identity().equals(wanted));
        return (absent ? "cluster " + wanted + " does not respond, and another cluster does: "
                : "the endpoints belong to different clusters: ")
                + found.entrySet().stream().map(e -> nodes.get(e.getKey()).getAuthority() + " is in " + e.getValue())
                        .collect(Collectors.joining(", "));
    }
}
