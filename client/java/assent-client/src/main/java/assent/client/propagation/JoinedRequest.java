package assent.client.propagation;

import static assent.client.propagation.HttpPropagation.ANNOUNCED_HEADER;
import static assent.client.propagation.HttpPropagation.BEGUN_HEADER;
import static assent.client.propagation.HttpPropagation.CONFIRMS_HEADER;
import static assent.client.propagation.HttpPropagation.FAILED_STEP_HEADER;
import static assent.client.propagation.HttpPropagation.RAN_STEP_HEADER;
import static assent.client.propagation.HttpPropagation.VOTE_HEADER;
import static assent.client.propagation.HttpPropagation.explainRefusal;

import assent.client.AssentException;
import assent.client.internal.global.BaseTransaction;
import assent.client.internal.global.Engine;
import assent.client.internal.global.FailedStep;
import assent.client.internal.global.Invitation;
import assent.client.internal.global.Nesting;
import assent.client.internal.global.Registrar;
import assent.client.internal.global.TableChecksums;
import java.lang.System.Logger.Level;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeoutException;
import java.util.function.UnaryOperator;

/** The called service's side of a request: the end of its transaction, and the headers of its response. */
abstract sealed class JoinedRequest permits HttpPropagation.Joined {
    private static final String FAILED_TRANSACTION = "25P02";

    private final Engine engine;
    private final byte[] key;
    private final BaseTransaction transaction;
    private final String header;
    private final boolean safe;
    private String vote;

    JoinedRequest(Engine engine, byte[] key, BaseTransaction transaction, String header, boolean safe) {
        this.engine = engine;
        this.key = key;
        this.transaction = transaction;
        this.header = header;
        this.safe = safe;
    }

    /**
     * Call it after the handler, with the {@code REPORT_HEADERS} that this has set, and do not send those. A gateway may
     * have forwarded the request with its header, and copied the response of a service that has run steps.
     */
    public void readCopiedHeaders(int status, UnaryOperator<String> headers) {
        Nesting nesting = transaction.cluster().nesting();
        Registrar registrar = nesting.registrar;
        String id = nesting.invitation.xid();
        Report report = new Report(status, headers);
        if (!report.concerns(id, registrar.query())) {
            return;
        }
        boolean isIdle = Registrar.NOT_BEGUN.equals(report.begun());
        transaction.children().recordFailedStep(report.failedStep());
        if (!isIdle) {
            registrar.recordWork(report.announced(), report.hasConfirms());
        }
        if ((id + "=heuristic").equals(report.vote())) {
            recordEscape("a service to which the request was forwarded may have committed work by itself");
        } else if (report.findContradiction(id, registrar.query()) != null || !isIdle && !report.permitsCommit(id)) {
            registrar.recordWork(null, false);
            transaction.markForRollback(new AssentException("CONFLICT", "the forwarded request has failed", null));
        } else if (!isIdle) {
            nesting.recordForwardedStep();
            registrar.recordVote(id, report.begun());
            if (report.hasRunStep()) {
                transaction.children().recordRemoteStep();
            }
        }
    }

    /** After the vote or rollback: the {@link HttpPropagation#REPORT_HEADERS} of the response. */
    public Map<String, String> reportHeaders() {
        Nesting nesting = transaction.cluster().nesting();
        FailedStep failed = transaction.children().failedStep();
        Map<String, String> headers = new HashMap<>();
        headers.put(VOTE_HEADER, voteHeader());
        headers.put(BEGUN_HEADER, begunHeader());
        headers.put(RAN_STEP_HEADER, hasRunStep() ? "true" : null);
        headers.put(ANNOUNCED_HEADER, nesting.formatAnnounced());
        headers.put(CONFIRMS_HEADER, "commit".equals(vote) && nesting.registrar.hasConfirms() ? "true" : null);
        headers.put(FAILED_STEP_HEADER, failed == null ? null : failed.formatHeader());
        headers.values().removeIf(Objects::isNull);
        return headers;
    }

    /** After the vote: the value of the response's {@link HttpPropagation#WRITTEN_TABLES_HEADER}, or null if it has none. */
    public String writtenTables() {
        return "commit".equals(vote) ? TableChecksums.format(transaction.votedWrites()) : null;
    }

    /** Before the end: whether the request may have written, or has run a step or called a service. */
    public boolean hasWork() {
        return engine.activeTransaction() != transaction || transaction.hasWork();
    }

    /** Not part of the API. The text for {@code REFUSAL_HEADER} if the library has failed the request; or null. */
    public String explainFailure() {
        return transaction.firstFailure() instanceof AssentException failure ? failure.getMessage() : null;
    }

    /** Not part of the API. Whether its vote is certain to fail. */
    public boolean isRollbackOnly() {
        return transaction.isRollbackOnly();
    }

    /** Call it before {@link #rollBack} if the response is a 401 or a redirect. The same header may then come again. */
    public void decline() {
        if (transaction.children().isEmpty()) {
            transaction.cluster().nesting().decline();
        }
    }

    /** Call it before {@link #rollBack} if the response is a 404. After a mere lookup, the caller may then still commit. */
    public void reportAbsence() {
        if (safe && vote == null && !hasWork() && !transaction.mayHaveMissedWrite()) {
            vote = "empty";
        }
    }

    /** After the vote: a query parameter for a client that follows a redirect without the header, and so loses the vote. */
    public String proveVote() {
        return Invitation.proveVote(key, transaction.cluster().nesting().invitation.xid());
    }

    /** Whether the request has that parameter. The target of its own redirect then needs it too. */
    public boolean followsVote() {
        return transaction.cluster().nesting().followsVote();
    }

    /** The query parameter to append to a redirect's {@code target}, so that a client can follow it with the same header. */
    public String permitRedirect(String method, String target) {
        return Invitation.permitRedirect(key, header, method, target);
    }

    /** Prepares the work, which then commits or rolls back with the caller. Send no part of a response before that. */
    public void vote() throws JoinException {
        try {
            if (!engine.reclaimRequest(transaction)) {
                recordEscape("the handler has ended the request's transaction by itself");
                throw new JoinException(500, "cannot vote for the commit: the handler has ended the transaction", null);
            }
            if (safe) {
                transaction.cluster().nesting().markSafe();
            } else {
                transaction.cluster().nesting().claimRepetition();
            }
            engine.endRequest(true);
            vote = "commit";
        } catch (AssentException e) {
            throw explainRefusal(e);
        } catch (Engine.EndFailure e) {
            vote = e.isHeuristic() ? "heuristic" : null;
            throw new JoinException(500, "cannot vote for the commit: " + describe(e.getCause()), e.getCause());
        }
    }

    /** Does nothing if the transaction has ended. */
    public void rollBack() {
        try {
            if (engine.reclaimRequest(transaction)) {
                engine.endRequest(false);
            }
        } catch (Engine.EndFailure e) {
            vote = "heuristic";
            System.getLogger("assent.client").log(Level.WARNING, "The rollback of a joined request is incomplete", e);
        }
    }

    /** Work of the request may commit by itself. The caller then reports a heuristic outcome. */
    public void recordEscape(String reason) {
        vote = "heuristic";
        transaction.children().recordEscape(reason);
        transaction.markForRollback(new AssentException("UNSUPPORTED", reason, null));
    }

    /**
     * Throws if the handler has waited for a lock of an earlier request, or if the cluster has refused the request at its
     * first step. The handler's own response would not name that cause.
     */
    public void checkDeadlock() throws JoinException {
        if (transaction.cluster().nesting().refusal() != null) {
            throw explainRefusal(transaction.cluster().nesting().refusal());
        }
        AssentException deadlock = transaction.deadlock();
        if (deadlock != null) {
            throw new JoinException(409, "cannot vote for the commit: " + deadlock.getMessage(), deadlock);
        }
    }

    /** The value of {@link HttpPropagation#VOTE_HEADER}, or null if the response has none. */
    public String voteHeader() {
        return vote == null ? null : transaction.cluster().nesting().invitation.xid() + "=" + vote;
    }

    /** After the vote or rollback: the value of {@link HttpPropagation#BEGUN_HEADER}. */
    public String begunHeader() {
        return transaction.cluster().nesting().formatBegun(transaction.children().hasAnyStep());
    }

    /** Whether the response needs {@code RAN_STEP_HEADER}, by which the caller knows that no savepoint undoes it. */
    public boolean hasRunStep() {
        return "commit".equals(vote) && transaction.children().hasAnyStep();
    }

    /** The text for {@link HttpPropagation#OUTSIDE_WRITE_HEADER}, by which the caller flags its rollback; or null. */
    public String outsideWrite() {
        return "commit".equals(vote) ? transaction.children().outsideWrite() : null;
    }

    /** The text of any exception but ours may contain business data. */
    private String describe(Throwable error) {
        Throwable first = transaction.firstFailure();
        return error instanceof AssentException ? error.getMessage()
                : error instanceof TimeoutException ? "the caller's transaction has timed out"
                : error instanceof SQLException sql && FAILED_TRANSACTION.equals(sql.getSQLState())
                        ? "the handler has caught an SQL error, after which PostgreSQL can only roll back. Let it pass, or "
                                + "use a savepoint; see the log of the service"
                : error instanceof SQLException sql && String.valueOf(sql.getSQLState()).matches("08.*|57P.*")
                        ? "the connection to a database has been lost; see the log of the service"
                : error.getCause() != null ? describe(error.getCause())
                : transaction.isBareMark(error) ? "a transactional method has failed "
                        + (first == null ? "or asked for a rollback" : "with " + first.getClass().getSimpleName())
                        + ", which in a joined request applies to the entire request. Only a repetition of the caller's "
                        + "transaction can succeed"
                : error.getClass().getSimpleName() + "; see the log of the service";
    }
}
