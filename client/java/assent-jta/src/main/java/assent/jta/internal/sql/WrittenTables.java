package assent.jta.internal.sql;

import assent.client.internal.global.TableChecksums;
import assent.client.internal.jdbc.Jdbc;
import assent.jta.internal.cluster.Resource;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.Collection;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.stream.Stream;
import java.util.zip.CRC32;

/**
 * The checksums of tables with uncommitted writes, which the services of a transaction pass each other as
 * spec/core-protocol.md specifies. Each request is a separate transaction in the database, and misses the writes of the
 * others.
 */
public final class WrittenTables {
    public static final String ANY = TableChecksums.ANY;
    /** It accompanies the tables of MariaDB and MySQL, so that a database with writes can be recognized. */
    public static final String SOME = "";

    private WrittenTables() {
    }

    /** A service that has not registered its database cannot know the name that others use, so a table has two checksums. */
    public static List<String> listChecksums(Resource resource, ServerSession session, String table) throws SQLException {
        String database = (session.isPostgresql() ? "postgresql:" : "mysql:") + session.driver.getCatalog();
        return Stream.of(resource.name, database).map(name -> {
            CRC32 crc = new CRC32();
            crc.update((name + "/" + table.toLowerCase(Locale.ROOT)).getBytes(StandardCharsets.UTF_8));
            return HexFormat.of().toHexDigits((int) crc.getValue());
        }).toList();
    }

    /** Describes that table, or returns null. The words of the statements count as tables too. */
    public static String findHidden(Set<String> hidden, Resource resource, Catalog catalog, ServerSession session,
            Collection<String> tables, Collection<String> statements) throws SQLException {
        boolean isWhole = hidden.contains(ANY) || isHidden(hidden, resource, session, ANY);
        Set<String> names = new HashSet<>(tables);
        statements.forEach(sql -> names.addAll(Jdbc.listWords(sql)));
        for (String table : isWhole ? Set.<String>of() : names) {
            if (isHidden(hidden, resource, session, table)) {
                return "the table " + table + " of " + resource.name;
            }
        }
        if (session.isMysql() && (isWhole || isHidden(hidden, resource, session, SOME))) {
            String cause = catalog.explainHiddenTables(session, statements);
            if (cause != null) {
                return describeDatabase(resource, cause);
            } else if (!isWhole) {
                catalog.recheck();
            }
        }
        return isWhole ? describeDatabase(resource, "the writer has not named its tables") : null;
    }

    private static boolean isHidden(Set<String> hidden, Resource resource, ServerSession session, String table)
            throws SQLException {
        return hidden.contains(listChecksums(resource, session, table).get(resource.seemsUnregistered() ? 1 : 0));
    }

    private static String describeDatabase(Resource resource, String cause) {
        return "the database " + resource.name + " (it counts as one table, because " + cause + ")";
    }
}
