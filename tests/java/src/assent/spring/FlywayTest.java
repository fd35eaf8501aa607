package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** The first migration of a schema in which {@code assentctl resource test} has created its table. */
class FlywayTest {
    private static final String LOGIN = "?user=assent&password=" + System.getenv("TEST_PASSWORD");

    @EnableAutoConfiguration(excludeName = {"org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration",
        "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration",
        "org.springframework.boot.autoconfigure.jms.artemis.ArtemisAutoConfiguration",
        "org.springframework.boot.artemis.autoconfigure.ArtemisAutoConfiguration"})
    static class Application {
    }

    @TempDir
    Path scripts;

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aSchemaWithOnlyTheTablesOfAssentCountsAsEmpty(boolean baselines) throws Exception {
        Files.writeString(scripts.resolve("V0__create.sql"), "create table script (n int)");
        Files.writeString(scripts.resolve("V1__fill.sql"), "insert into script values (1)");
        String schema = "s" + UUID.randomUUID().toString().substring(0, 8);
        String url = System.getenv("TEST_POSTGRESQL") + LOGIN + "&currentSchema=" + schema;
        JdbcTemplate jdbc = new JdbcTemplate(new DriverManagerDataSource(url));
        jdbc.execute("create schema " + schema + "; create table assent_branch (id serial primary key)");
        try {
            jdbc.execute("create table other (n int)");
            assertThrows(RuntimeException.class, () -> start(url, false));
            jdbc.execute("drop table other");
            for (int starts = 0; starts < 2; starts++) {
                start(url, baselines);
                assertEquals(List.of("0", "1"), jdbc.queryForList(
                        "select version from flyway_schema_history where type = 'SQL' order by 1", String.class));
            }
        } finally {
            jdbc.execute("drop schema " + schema + " cascade");
        }
    }

    private void start(String url, boolean baselines) {
        new SpringApplicationBuilder(Application.class).web(WebApplicationType.NONE).run(
                "--assent.nodes=" + System.getenv("TEST_NODES"), "--assent.datasources.bank-a.url=" + url,
                "--spring.flyway.enabled=true", "--spring.flyway.locations=filesystem:" + scripts,
                "--spring.data.jpa.repositories.enabled=false", "--spring.flyway.baseline-on-migrate=" + baselines).close();
    }
}
