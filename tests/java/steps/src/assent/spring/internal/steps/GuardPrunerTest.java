package assent.spring.internal.steps;

import static org.junit.jupiter.api.Assertions.assertEquals;

import assent.client.AssentClient;
import assent.client.Guard;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

class GuardPrunerTest {
    @ParameterizedTest
    @ValueSource(strings = {"TEST_POSTGRESQL", "TEST_MARIADB"})
    void aConsumersRowIsDeletedOnlyAfterItsRetention(String variable) throws SQLException {
        DataSource source = new DriverManagerDataSource(System.getenv(variable), "assent", System.getenv("TEST_PASSWORD"));
        JdbcTemplate sql = new JdbcTemplate(source);
        Guard guard = Guard.unsigned(source);
        guard.createTable();
        List<Guard> consumers =
                List.of(guard.keepMessages(Duration.ofDays(399)), guard.keepMessages(Duration.ofDays(401)), guard);
        assertEquals(List.of(true, true, true), deliverMessages(consumers));
        sql.update("update assent_branch set update_time = now() - interval '400' day where branch = 'consumer:pruned'");
        sql.update("delete from assent_branch where branch like ?", StepDatabases.CLUSTER_ROW + "%"); // so that it is due

        new GuardPruner(AssentClient.builder("http://" + System.getenv("TEST_NODES")).build(), source).prune();
        assertEquals(List.of(true, false, false), deliverMessages(consumers));
    }

    /** Each consumer gets a message of its own. Returns whether these were new. */
    private static List<Boolean> deliverMessages(List<Guard> consumers) throws SQLException {
        Boolean[] areNew = new Boolean[consumers.size()];
        for (int i = 0; i < areNew.length; i++) {
            areNew[i] = consumers.get(i).consume("pruned", "message-" + i, (connection, call) -> { });
        }
        return List.of(areNew);
    }
}
