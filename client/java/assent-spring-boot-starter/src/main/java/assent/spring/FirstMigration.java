package assent.spring;

import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.FlywayException;
import org.flywaydb.core.api.configuration.Configuration;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.config.BeanPostProcessor;

/**
 * Lets Flyway take a schema for empty if it has only the tables of assent, as after {@code assentctl resource test}. Flyway would
 * refuse it, or with {@code baselineOnMigrate} skip the first migration. It does neither if it finds an empty history.
 */
final class FirstMigration implements BeanPostProcessor {
    /** The package of the initializer differs in Spring Boot 4. An application's own strategy may set a baseline itself. */
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean.getClass().getName().endsWith(".FlywayMigrationInitializer")) {
            DirectFieldAccessor fields = new DirectFieldAccessor(bean);
            if (fields.isReadableProperty("flyway") && fields.getPropertyValue("flyway") instanceof Flyway flyway
                    && fields.isReadableProperty("migrationStrategy") && fields.getPropertyValue("migrationStrategy") == null) {
                createHistory(flyway.getConfiguration());
            }
        }
        return bean;
    }

    private static void createHistory(Configuration settings) {
        try {
            String history = findMissingHistory(settings);
            if (history != null) { // only a baseline creates that table
                Flyway.configure(settings.getClassLoader()).configuration(settings).baselineVersion("0").load().baseline();
                try (Connection connection = settings.getDataSource().getConnection();
                        Statement statement = connection.createStatement()) {
                    connection.setAutoCommit(true);
                    statement.execute("delete from " + history + " where type = 'BASELINE' and version = '0'");
                }
            }
        } catch (SQLException | FlywayException e) { // another instance may have been faster; otherwise the migration reports it
            System.getLogger("assent.spring").log(Level.DEBUG, "Cannot create the history of Flyway", e);
        }
    }

    /** Its name in SQL, or null unless Flyway's schemas have tables of assent and no others. */
    private static String findMissingHistory(Configuration settings) throws SQLException {
        try (Connection connection = settings.getDataSource().getConnection()) {
            DatabaseMetaData database = connection.getMetaData();
            boolean hasSchemas = database.supportsSchemasInTableDefinitions();
            List<String> schemas = new ArrayList<>(List.of(settings.getSchemas()));
            if (settings.getDefaultSchema() != null || schemas.isEmpty()) {
                schemas.add(0, Objects.toString(settings.getDefaultSchema(),
                        hasSchemas ? connection.getSchema() : connection.getCatalog()));
            }
            List<String> tables = new ArrayList<>();
            for (String schema : schemas) {
                try (ResultSet rows = database.getTables(hasSchemas ? null : schema, hasSchemas ? schema : null, "%", null)) {
                    while (rows.next()) {
                        tables.add(rows.getString("TABLE_NAME"));
                    }
                }
            }
            String quote = database.getIdentifierQuoteString();
            return tables.isEmpty() || tables.contains(settings.getTable())
                    || !tables.stream().allMatch(table -> table.startsWith("assent_")) ? null
                    : quote + schemas.get(0) + quote + "." + quote + settings.getTable() + quote;
        }
    }
}
