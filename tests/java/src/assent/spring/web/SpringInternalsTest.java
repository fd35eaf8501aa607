package assent.spring.web;

import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.springframework.core.SpringVersion;

class SpringInternalsTest {
    @Test
    void thisSpringHasWhatTheStarterAssumes() {
        assertNotNull(SpringInternals.Hooks.resolve().jms());
    }

    @Test
    void aMissingMemberIsNamed() {
        for (String owner : new String[] {"org.springframework.core.SpringVersion", "org.springframework.Removed"}) {
            String message = assertThrows(IllegalStateException.class,
                    () -> SpringInternals.findField(owner, "renamed", boolean.class)).getMessage();
            assertTrue(message.contains(owner + ".renamed"), message);
        }
        String message = assertThrows(IllegalStateException.class,
                () -> SpringInternals.findMethod(SpringVersion.class, "renamed")).getMessage();
        assertTrue(message.contains("SpringVersion.renamed"), message);
    }
}
