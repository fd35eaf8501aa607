package assent.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import assent.test.World;
import org.junit.jupiter.api.Test;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionTemplate;

/** JTA keeps a timeout on its thread, whereas that of Spring belongs to one transaction. */
class TimeoutTest {
    @Test
    void aLongTimeoutAppliesToAnInnerTransactionButNotToALaterOne() {
        try (ConfigurableApplicationContext context = StarterTest.start(StarterTest.Bare.class, "assent.nodes=" + World.NODES,
                "assent.transaction-timeout=100ms", "assent.datasources.bank-a.url=" + World.POSTGRESQL,
                "assent.datasources.bank-a.username=assent", "assent.datasources.bank-a.password=" + World.PASSWORD)) {
            TransactionTemplate patient = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
            TransactionTemplate plain = new TransactionTemplate(patient.getTransactionManager());
            patient.setTimeout(3600);
            plain.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
            patient.executeWithoutResult(status -> { });
            awaitTimeout(plain);
            patient.executeWithoutResult(outer -> plain.executeWithoutResult(inner -> {
                assertDoesNotThrow(() -> Thread.sleep(300));
                assertFalse(inner.isRollbackOnly());
            }));
        }
    }

    private static void awaitTimeout(TransactionTemplate template) {
        assertThrows(UnexpectedRollbackException.class, () -> template.executeWithoutResult(
                status -> assertDoesNotThrow(() -> World.await("the default timeout applies", status::isRollbackOnly))));
    }
}
