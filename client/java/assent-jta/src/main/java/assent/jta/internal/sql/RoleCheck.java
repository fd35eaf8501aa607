package assent.jta.internal.sql;

import assent.client.internal.Queries;
import assent.jta.internal.cluster.Resource;
import com.fasterxml.jackson.databind.JsonNode;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;

/** PostgreSQL lets only the preparing role or a superuser finish a branch, and only in the same database. */
public final class RoleCheck {
    /** A registered name that is no database of this server is taken for a connection pooler's alias. */
    private static final String QUERY = "select (current_user = login or exists (select from pg_catalog.pg_roles r "
            + "where rolname = login and (rolsuper or exists (select from pg_catalog.pg_db_role_setting "
            + "where setrole = r.oid and 'role=' || current_user = any (setconfig)))))::text, "
            + "(current_database() = db or not exists (select from pg_catalog.pg_database where datname = db))::text, "
            + "has_function_privilege('pg_catalog.pg_control_system()', 'execute')::text "
            + "from (select ?::name login, ?::name db) registered";
    private static final String LOCATION = "select system_identifier || ':' || oid from pg_catalog.pg_control_system(), "
            + "pg_catalog.pg_database where datname = current_database()";

    /** The last success. A registration is a new object whenever it has been fetched again. */
    private record Passed(JsonNode registration, String role, String database) {
    }

    private final Resource resource;
    private volatile Passed passed;

    RoleCheck(Resource resource) {
        this.resource = resource;
    }

    /** Throws unless the cluster could finish a branch that {@code role} prepares on this connection. */
    void verify(JsonNode registration, Connection connection, String role, String database) throws SQLException {
        Passed last = passed;
        if (!registration.has("user") || last != null && last.registration == registration && last.role.equals(role)
                && last.database.equals(database)) {
            return;
        }
        String login = registration.get("user").asText();
        String registered = registration.path("database").asText();
        String location = registration.path("location").asText(); // empty until the cluster has connected to the database
        List<String> row = Queries.findRow(connection, QUERY, login, registered);
        if (!Boolean.parseBoolean(row.get(1))) {
            throw refuse(resource.name + " is registered as the database " + quote(registered)
                    + ", but this connection is to " + quote(database) + ", where the cluster could not finish a branch");
        } else if (!Boolean.parseBoolean(row.get(0))) {
            throw refuse("the cluster logs in to " + resource.name + " as " + quote(login)
                    + " and could not finish a branch of the role " + quote(role) + " after a crash. Register "
                    + resource.name + " with user=" + role + ", or run: GRANT " + quote(login) + " TO " + quote(role)
                    + "; ALTER ROLE " + quote(role) + " SET role = " + quote(login));
        } else if (Boolean.parseBoolean(row.get(2)) && !location.isEmpty()
                && !List.of(location).equals(Queries.findRow(connection, LOCATION))) {
            throw refuse("this connection is to another server than the one that is registered as " + resource.name
                    + ", so the cluster could not finish a branch");
        }
        passed = new Passed(registration, role, database);
    }

    public static String quote(String identifier) {
        return '"' + identifier.replace("\"", "\"\"") + '"';
    }

    private SQLException refuse(String message) {
        resource.forgetRegistration(); // an operator may correct it
        return new SQLException(message, "42501");
    }
}
