package assent.jta.internal;

import assent.jta.DoubtfulWork;

/** Not part of the API. Warns of a request that commits a global transaction and responds with an error. */
public final class RequestCommits implements AutoCloseable {
    private static final ThreadLocal<RequestCommits> CURRENT = new ThreadLocal<>();
    private static final int ONGOING = 425;

    /** That of the manager which has committed, or null. */
    private DoubtPolicy doubts;

    private RequestCommits() {
    }

    /** Watches the thread until the result is closed. */
    public static RequestCommits watchThread() {
        RequestCommits request = new RequestCommits();
        CURRENT.set(request);
        return request;
    }

    public static void noteCommit(DoubtPolicy doubts) {
        RequestCommits request = CURRENT.get();
        if (request != null) {
            request.doubts = doubts;
        }
    }

    public void checkStatus(int status) {
        if (doubts != null && status >= 400 && status != ONGOING) {
            doubts.warn(DoubtfulWork.FAILED_REQUESTS, DoubtPolicy.Refusal.NEVER, "a request has committed a transaction across "
                    + "databases, services or steps, but responds with the status " + status + ". Only an exception that leaves "
                    + "the transactional method rolls it back, not a returned error");
        }
    }

    @Override
    public void close() {
        CURRENT.remove();
    }
}
