package assent.spring.diagnostics.web;

import assent.client.AssentException;
import assent.jta.AssentPropagation;
import assent.jta.DoubtfulWork;
import assent.jta.diagnostics.BranchChecks;
import assent.jta.diagnostics.JtaChecks;
import assent.jta.diagnostics.TransactionFacts;
import assent.jta.internal.engine.GlobalTransaction;
import assent.spring.web.RequiredPaths;
import assent.spring.web.SpringInternals;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.List;
import java.util.Objects;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.web.filter.OncePerRequestFilter;

/** Judges a joined request that reports success. It directly follows the filter that joins, and a refusal fails the vote. */
final class JoinedChecks extends OncePerRequestFilter implements Ordered {
    static final String PATTERN = "org.springframework.web.servlet.HandlerMapping.bestMatchingPattern";
    /** The attributes with the facts of the request's transaction, and with the exception of its handler. */
    static final String FACTS = JoinedChecks.class.getName() + ".facts";
    static final String THROWN = JoinedChecks.class.getName() + ".thrown";

    /** Null without JTA. */
    private final JtaChecks checks;
    private final RequiredPaths required;
    private final SpringInternals.Hooks hooks = SpringInternals.Hooks.resolve();

    JoinedChecks(ObjectProvider<JtaChecks> checks, Environment environment) {
        this.checks = checks.getIfUnique();
        this.required = new RequiredPaths(bindList(environment, "required"));
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE + 11;
    }

    static List<String> bindList(Environment environment, String name) {
        return Binder.get(environment).bind("assent.propagation." + name, Bindable.listOf(String.class)).orElse(List.of());
    }

    @Override
    protected boolean shouldNotFilter(HttpServletRequest request) {
        return checks == null || !checks.jta.isJoined();
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        GlobalTransaction transaction = checks.jta.activeTransaction();
        TransactionFacts facts = TransactionFacts.of(transaction);
        facts.isChangingRequest = !AssentPropagation.isSafe(request.getMethod());
        facts.route = () -> request.getMethod() + " " + Objects.toString(request.getAttribute(PATTERN), "(no route)");
        request.setAttribute(FACTS, facts);
        chain.doFilter(request, response);
        int status = response.getStatus();
        if (checks.jta.activeTransaction() != transaction || !(status / 100 == 2 || status == HttpServletResponse.SC_NOT_MODIFIED
                || status == HttpServletResponse.SC_SEE_OTHER && transaction.hasWork())) {
            return;
        }
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCompletion() {
                try {
                    if (!transaction.isDoomed()) {
                        checkSuccess(request, transaction, facts);
                        checkHooks();
                    }
                } catch (AssentException e) {
                    transaction.markForRollback(e);
                }
            }
        });
    }

    private void checkSuccess(HttpServletRequest request, GlobalTransaction transaction, TransactionFacts facts) {
        if (request.getAttribute(THROWN) instanceof Exception exception) {
            String reason = facts.describeRequest() + " has thrown " + exception.getClass().getName() + ", but reports success, "
                    + "so its caller commits. Let the @ExceptionHandler respond with an error status";
            if (facts.isChangingRequest) {
                checks.reportListedDoubt(DoubtfulWork.FAILED_REQUESTS, reason);
            } else if (transaction.hasWork()) {
                checks.doubts.doubtCommit(DoubtfulWork.FAILED_REQUESTS, reason);
            }
        } else if (facts.isChangingRequest && required.matches(request) && !transaction.hasCalledOthers
                && transaction.completion.branches.size() == facts.listBranches().size()
                && facts.listBranches().stream().noneMatch(BranchChecks::mayHaveChangedRows)) {
            checks.reportListedDoubt(DoubtfulWork.FAILED_REQUESTS, facts.describeRequest() + " reports success, but has changed "
                    + "no row in its transaction, so its caller commits alone. Decline with an error status");
        }
        if (!facts.isChangingRequest || transaction.hasWork()) {
            return;
        } else if (request.getAttribute(ParticipantFilter.REACHED) == null || request.getAttribute(PATTERN) == null
                && "dispatcherServlet".equals(request.getHttpServletMapping().getServletName())) {
            checks.doubts.doubtCommit(DoubtfulWork.FAILED_REQUESTS, "a filter or interceptor reports success for a joined "
                    + "request, so its caller commits alone. A cached response may be that of work which has been rolled back: "
                    + "let requests with Assent-Transaction pass caches and duplicate filters");
        } else if (String.valueOf(request.getQueryString()).contains("assent-redirect=")) {
            checks.doubts.doubtCommit(DoubtfulWork.FAILED_REQUESTS, facts.describeRequest() + " reports success without a write, "
                    + "after a redirect, so its caller commits alone. Instead of redirecting to a login or error page, respond "
                    + "with an error status");
        }
    }

    private void checkHooks() {
        TransactionSynchronizationManager.getSynchronizations().stream().filter(hooks::needsOutcome).forEach(each ->
                checks.reportLateCommit("a joined request ends before its caller's decision, so an AFTER_ROLLBACK listener or "
                        + "the afterCompletion() of " + each.getClass().getName() + " does not learn it. Use a step, whose "
                        + "compensation runs at a rollback"));
    }
}
