package assent.spring.diagnostics;

import assent.client.AssentException;
import assent.jta.AssentJta;
import assent.jta.diagnostics.DoubtPolicy;
import assent.jta.diagnostics.SentRequests;
import assent.jta.diagnostics.TransactionFacts;
import assent.spring.diagnostics.steps.RejectedResults;
import assent.spring.diagnostics.steps.StepDiagnostics;
import assent.spring.diagnostics.web.WebDiagnostics;
import assent.spring.internal.boot.AssentProperties;
import assent.spring.internal.pools.SpringFramework;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;

/** The beans of the diagnostics. The starter imports this by its name, and only if a setting asks for a refusal. */
@Configuration(proxyBeanMethods = false)
@Import(WebDiagnostics.class)
public class DiagnosticsConfiguration {
    @Bean
    static WorkerWrites assentWorkerWrites(Environment environment) {
        return new WorkerWrites(AssentProperties.bind(environment));
    }

    @Bean
    static CacheUses assentCacheUses(Environment environment) {
        return new CacheUses(AssentProperties.bind(environment).propagation().join());
    }

    @Bean
    DoubtPolicy assentDoubtPolicy(ListableBeanFactory beans, Environment environment) {
        AssentProperties properties = AssentProperties.bind(environment);
        DoubtPolicy doubts = new DoubtPolicy();
        doubts.setIntended(properties::intended);
        doubts.setRefused(properties.refused(), properties.refusesAllDoubts());
        doubts.setRefuser(properties.isPedantic() ? refusal -> refuseCommit(beans, refusal) : null);
        return doubts;
    }

    /** Makes the commit of the thread's transaction fail, whichever manager has begun it. */
    private static void refuseCommit(ListableBeanFactory beans, AssentException refusal) {
        Runnable check = () -> {
            if (!SentRequests.hasAny()) { // no rollback undoes them, and a repetition would send them again
                throw refusal;
            }
        };
        AssentJta jta = beans.getBeanProvider(AssentJta.class).getIfUnique();
        if (jta != null && jta.currentTransaction() != null) {
            TransactionFacts facts = TransactionFacts.of(jta.currentTransaction());
            facts.lastCheck = facts.lastCheck == null ? check : facts.lastCheck;
        } else if (SpringFramework.hasSpringTransaction()) {
            LocalChecks.find().addRefusal(check);
        }
    }

    @Bean
    @Lazy(false)
    GuardChecks assentGuardChecks(ListableBeanFactory beans, DoubtPolicy doubts, WorkerWrites workers) {
        return new GuardChecks(beans, doubts, workers);
    }

    /** Null without JTA. The application may have declared its intended work in Java. */
    @Bean
    @Lazy(false)
    MethodChecks assentMethodChecks(ListableBeanFactory beans, GuardChecks guards, WorkerWrites workers,
            Environment environment) {
        AssentJta jta = beans.getBeanProvider(AssentJta.class).getIfUnique();
        if (jta == null) {
            return null;
        } else if (!AssentProperties.bind(environment).intended().isEmpty()) {
            jta.setIntendedWork(AssentProperties.bind(environment).intended());
        }
        MethodChecks checks = new MethodChecks(jta, beans, guards, workers);
        workers.checks = checks;
        jta.diagnostics = checks;
        return checks;
    }

    @Bean
    OutboxChecks assentOutboxChecks(DoubtPolicy doubts, Environment environment) {
        return new OutboxChecks(doubts, AssentProperties.bind(environment).outboxUnlocked() == AssentProperties.Unlocked.FAIL);
    }

    @Bean
    static RejectedResults assentRejectedResults() {
        return new RejectedResults();
    }

    @Bean
    StepDiagnostics assentStepDiagnostics(ListableBeanFactory beans, Environment environment) {
        MethodChecks checks = beans.getBeanProvider(MethodChecks.class).getIfUnique();
        return checks == null ? null : new StepDiagnostics(checks, beans, AssentProperties.bind(environment).steps().reviewed());
    }
}
