package assent.client.internal;

/** Not part of the API. Learns of each request to the cluster, after its last attempt. */
@FunctionalInterface
public interface RequestObserver {
    /**
     * @param route the path without its query, xids and names
     * @param outcome {@code OK}, or the code of the error
     */
    void recordRequest(String route, String outcome, long nanos);
}
