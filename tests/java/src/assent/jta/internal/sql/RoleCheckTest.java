package assent.jta.internal.sql;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.jta.internal.cluster.Resource;
import assent.test.World;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** The cases that would need another server or role in the cluster's registration. PoolTest has the others. */
class RoleCheckTest {
    @Test
    void aSuperuserOrAnAliasPassesButAnotherServerDoesNot() throws Exception {
        World.CLIENT.post("/resource/bank-a/test", Map.of());
        Resource resource = new Resource(World.CLIENT, "bank-a", null, false);
        World.await("the cluster knows the location", () -> resource.fetchRegistration().path("location").asText().contains(":"));
        ObjectNode real = (ObjectNode) resource.registration();
        RoleCheck check = new RoleCheck(resource);
        try (Connection connection = World.plain(World.POSTGRESQL).getConnection()) {
            check.verify(real, connection, "assent", "bank");
            check.verify(real.deepCopy().put("user", "postgres").put("database", "alias"), connection, "assent", "bank");
            assertTrue(assertThrows(SQLException.class, () -> check.verify(real.deepCopy().put("location", "1:1"), connection,
                    "assent", "bank")).getMessage().contains("another server"));
        }
    }
}
