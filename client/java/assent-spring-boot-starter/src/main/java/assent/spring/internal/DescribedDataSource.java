package assent.spring.internal;

import assent.spring.internal.boot.AssentProperties;
import javax.sql.DataSource;
import org.springframework.boot.jdbc.DatabaseDriver;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/** Not part of the API. Spring Boot reads these getters to give Flyway or Liquibase a data source with its own user. */
public final class DescribedDataSource extends DelegatingDataSource {
    private final AssentProperties.Database database;

    public DescribedDataSource(DataSource pool, AssentProperties.Database database) {
        super(pool);
        this.database = database;
    }

    public String getUrl() {
        return database.url();
    }

    /** Spring Boot 3.1 does not derive it from the URL. */
    public String getDriverClassName() {
        return DatabaseDriver.fromJdbcUrl(database.url()).getDriverClassName();
    }

    public String getUsername() {
        return database.username();
    }

    public String getPassword() {
        return database.password();
    }
}
