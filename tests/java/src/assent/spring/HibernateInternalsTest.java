package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;

class HibernateInternalsTest {
    @Test
    void thisHibernateHasWhatTheStarterAssumes() {
        assertEquals(List.of(), HibernateInternals.listMissingFeatures());
    }
}
