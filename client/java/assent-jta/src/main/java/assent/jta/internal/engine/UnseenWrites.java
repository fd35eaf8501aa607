package assent.jta.internal.engine;

import assent.client.AssentException;
import assent.client.internal.OwnSql;
import assent.jta.AssentJta;
import assent.jta.AssentPropagation.UnseenWritePolicy;
import assent.jta.DoubtfulWork;
import assent.jta.internal.DoubtPolicy;
import assent.jta.internal.DoubtPolicy.Refusal;
import assent.jta.internal.Jdbc;
import assent.jta.internal.cluster.Resource;
import assent.jta.internal.sql.Catalog;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.Collection;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BooleanSupplier;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import java.util.zip.CRC32;

/**
 * Judges work that may miss a write of its own transaction. Each request is a separate transaction in the database, so its
 * writes stay invisible until the outermost transaction commits. The services pass each other the checksums of the tables that
 * have such writes, as docs/reference/propagation.md specifies, and each {@link TableWatch} compares them with its own.
 */
public final class UnseenWrites {
    /** As a table, it stands for all of its database. As a checksum, it stands for all of any database. */
    static final String ANY = "*";
    /** It accompanies the tables of MariaDB and MySQL, so that a database with writes can be recognized. */
    static final String SOME = "";
    private static final String DECLARATION = ". If the work is correct, set assent.propagation.unseen-writes=allow";
    private static final int CHECKSUMS_MAX = 200;
    private static final int GENERATOR_FRAMES = 40;
    private static final Pattern CHECKSUM = Pattern.compile("[0-9a-f]{8}|\\*");
    private static final Pattern WORD = Pattern.compile("[\\p{L}\\d_$]+");

    public final DoubtPolicy doubts = new DoubtPolicy(AssentJta.LOG);
    private final AssentJta jta;
    /** The joined request that this thread serves, even while its transaction is suspended. */
    private final ThreadLocal<GlobalTransaction> requests = new ThreadLocal<>();
    /** The outermost transaction of this thread whose requests have written. */
    private final ThreadLocal<GlobalTransaction> callers = new ThreadLocal<>();
    /** The outermost transaction of a guard, step or callback that this thread has suspended. */
    private final ThreadLocal<GlobalTransaction> effects = new ThreadLocal<>();
    private final Set<String> warned = ConcurrentHashMap.newKeySet();
    private final List<BooleanSupplier> caches = new CopyOnWriteArrayList<>();
    private volatile UnseenWritePolicy policy = UnseenWritePolicy.WARN;

    public UnseenWrites(AssentJta jta) {
        this.jta = jta;
    }

    public void setPolicy(UnseenWritePolicy chosen) {
        policy = chosen;
    }

    /** Null when the request has ended. */
    public void setRequest(GlobalTransaction request) {
        requests.set(request);
    }

    /** A request of {@code caller} to the service with this authority has voted with writes. */
    public void noteRemoteWrite(GlobalTransaction caller, String service) {
        caller.writtenServices.add(service);
        if (callers.get() == null || !callers.get().isActive()) {
            callers.set(caller);
        }
    }

    /** Null unless this thread has suspended a transaction whose requests have written. {@code current} may be null. */
    public GlobalTransaction findSuspendedCaller(GlobalTransaction current) {
        GlobalTransaction caller = callers.get();
        return caller != null && caller != current && caller.isActive() ? caller : null;
    }

    /** {@code transaction} may be null. */
    public void noteSuspension(GlobalTransaction transaction) {
        if (transaction != null && (transaction.isOfGuard || transaction.completion.step() != null)
                && (effects.get() == null || !effects.get().isActive())) {
            effects.set(transaction);
        }
    }

    public void noteResumption(Object transaction) {
        if (effects.get() == transaction) {
            effects.remove();
        }
    }

    /** Call it before each statement. {@code transaction} may be null. A guard or step within another has rows of its own. */
    void checkEffect(GlobalTransaction transaction, String sql) {
        GlobalTransaction effect = effects.get();
        if (effect == null || !effect.isActive() || OwnSql.find() != null || !Jdbc.startsWithWrite(sql)
                || transaction != null && (transaction.isOfGuard || transaction.completion.step() != null) || isAllocatingIds()) {
            return;
        }
        try {
            warn(DoubtfulWork.SEPARATE_WRITES, (effect.isOfGuard ? "an effect of the guard" : "a step or its callback")
                    + " writes outside its transaction, as with REQUIRES_NEW. That write stays after a failure, and a retry "
                    + "repeats it. Write it in the same transaction");
        } catch (AssentException e) { // the application may catch the exception
            effect.markForRollback(e);
            throw e;
        }
    }

    /** Hibernate takes ids from a table in a transaction of its own. Like those of a sequence, they need no rollback. */
    static boolean isAllocatingIds() {
        return Jdbc.isCalledBy(GENERATOR_FRAMES, frame -> frame.getClassName().startsWith("org.hibernate.id.enhanced.Table"));
    }

    public void checkRequest(GlobalTransaction current, String service) {
        GlobalTransaction caller = findSuspendedCaller(current);
        if (caller != null && caller.writtenServices.contains(service)) {
            report("a method with REQUIRES_NEW or NOT_SUPPORTED sends a request to " + service.replaceFirst(".*@", "")
                    + ", which neither sees nor can change what a request of the suspended transaction has written there");
        }
    }

    public void addCache(BooleanSupplier isUsed) {
        caches.add(isUsed);
    }

    public void noteCacheUse() {
        if (requests.get() != null) {
            requests.get().usesCache = true;
        }
    }

    public static Set<String> parse(String header) {
        return header == null ? Set.of()
                : CHECKSUM.matcher(header).results().map(MatchResult::group).collect(Collectors.toSet());
    }

    /** Null if there are none. */
    public static String format(Set<String> checksums) {
        return checksums.isEmpty() ? null : checksums.size() > CHECKSUMS_MAX || checksums.contains(ANY) ? ANY
                : String.join(",", checksums);
    }

    /** A service that has not registered its database cannot know the name that others use, so a table has two checksums. */
    static List<String> listChecksums(Resource resource, Session session, String table) throws SQLException {
        String database = (session.isPostgresql() ? "postgresql:" : "mysql:") + session.driver.getCatalog();
        return Stream.of(resource.name(), database).map(name -> {
            CRC32 crc = new CRC32();
            crc.update((name + "/" + table.toLowerCase(Locale.ROOT)).getBytes(StandardCharsets.UTF_8));
            return HexFormat.of().toHexDigits((int) crc.getValue());
        }).toList();
    }

    /** A service with steps rarely registers its database. */
    static String hashByDatabase(Resource resource, Session session, String table) throws SQLException {
        return listChecksums(resource, session, table).get(1);
    }

    /** The names of tables are among them. */
    public static List<String> listWords(String sql) {
        return sql == null ? List.of() : WORD.matcher(sql).results().map(MatchResult::group).toList();
    }

    /** The checksums of the writes that a statement of {@code transaction}, which may be null, cannot see. */
    Set<String> listHidden(GlobalTransaction transaction) {
        GlobalTransaction owner = findOwner(transaction);
        GlobalTransaction request = findSuspendedRequest(transaction);
        Set<String> own = owner == null || policy == UnseenWritePolicy.ALLOW ? Set.of() : owner.hiddenWrites;
        if (request == null || policy == UnseenWritePolicy.ALLOW) {
            return own;
        }
        Set<String> all = request.listUncommittedWrites();
        all.addAll(own);
        return all;
    }

    /** Call it before a statement that is outside any branch. No lock outlives it, so only its text can name its tables. */
    void checkAlone(Resource resource, Session session, String sql) throws SQLException {
        GlobalTransaction request = findSuspendedRequest(null);
        if (request == null || policy == UnseenWritePolicy.ALLOW || OwnSql.find() != null) {
            return;
        }
        Pool.Lease lease = request.completion.findLease(resource);
        if (!TableWatch.isPlainInsert(sql)) {
            if (lease != null && !session.isMysql() && !lease.tables().listWrites().isEmpty()) {
                report(describeMiss(describeDatabase(resource, "the statement runs outside any transaction")));
            }
            compare(listHidden(null), resource, session, List.of(), List.of(sql == null ? Catalog.UNKNOWN : sql));
        }
        if (Jdbc.startsWithWrite(sql)) {
            noteWrite(null, resource);
        }
    }

    /** The application writes in {@code transaction}, which may be null. */
    void noteWrite(GlobalTransaction transaction, Resource resource) {
        GlobalTransaction request = findSuspendedRequest(transaction);
        if (request != null) {
            Pool.Lease lease = request.completion.findLease(resource);
            if (lease != null) {
                lease.tables().noteLaterWrite();
            }
            warn(DoubtfulWork.SEPARATE_WRITES, request, "writes outside its transaction, as with REQUIRES_NEW. That write stays "
                    + "if the caller rolls back, so an idempotency key there makes the retry skip the work. Write it in the "
                    + "request's transaction");
        }
    }

    /** Reports the first of the tables that has a hidden write. */
    void compare(Set<String> hidden, Resource resource, Session session, Collection<String> tables, Collection<String> statements)
            throws SQLException {
        String place = findHidden(hidden, resource, session, tables, statements);
        if (place != null) {
            report(describeMiss(place));
        }
    }

    /** Describes that table, or returns null. The words of the statements count as tables too. */
    String findHidden(Set<String> hidden, Resource resource, Session session, Collection<String> tables,
            Collection<String> statements) throws SQLException {
        boolean isWhole = hidden.contains(ANY) || isHidden(hidden, resource, session, ANY);
        Set<String> names = new HashSet<>(tables);
        statements.forEach(sql -> names.addAll(listWords(sql)));
        for (String table : isWhole ? Set.<String>of() : names) {
            if (isHidden(hidden, resource, session, table)) {
                return "the table " + table + " of " + resource.name();
            }
        }
        if (session.isMysql() && (isWhole || isHidden(hidden, resource, session, SOME))) {
            String cause = resource.catalog.explainHiddenTables(session, statements);
            if (cause != null) {
                return describeDatabase(resource, cause);
            } else if (!isWhole) {
                resource.catalog.recheck(prepareWarning(describeMiss(
                        describeDatabase(resource, "it has a new view, routine, trigger or cascading key"))));
            }
        }
        return isWhole ? describeDatabase(resource, "the writer has not named its tables") : null;
    }

    private static boolean isHidden(Set<String> hidden, Resource resource, Session session, String table) throws SQLException {
        return hidden.contains(listChecksums(resource, session, table).get(resource.seemsUnregistered() ? 1 : 0));
    }

    private static String describeDatabase(Resource resource, String cause) {
        return "the database " + resource.name() + " (it counts as one table, because " + cause + ")";
    }

    void warnOfFailure(String place) {
        prepareWarning("a transaction rolls back, perhaps because " + describeMiss(place)).run();
    }

    private static String describeMiss(String place) {
        return "a statement uses " + place + ", and cannot "
                + "see what another part of its transaction has written there. Each request, each step and each method with "
                + "REQUIRES_NEW or NOT_SUPPORTED has its own transaction in the database. Do work that depends on a write in the "
                + "same request and transaction";
    }

    /** A joined request has written. */
    void checkCaches() {
        if (caches.stream().anyMatch(BooleanSupplier::getAsBoolean)) {
            report("a joined request writes, but Hibernate's second-level cache does not learn of the commit, and may keep the "
                    + "old rows. Do not cache entities or queries that joined requests change");
        }
    }

    public void report(String reason) {
        if (policy == UnseenWritePolicy.REFUSE || policy == UnseenWritePolicy.WARN && jta.framework().refusesAllDoubts()) {
            throw failRequest(new AssentException("CONFLICT", reason + DECLARATION, null));
        }
        logOnce("Set assent.propagation.unseen-writes=refuse to refuse this: {0}", addRoute(reason));
    }

    /** For work of this thread's request that shows only when it is too late to refuse it. */
    public Runnable prepareWarning(String reason) {
        String message = addRoute(reason);
        return () -> logOnce("This may be a mistake: {0}", message);
    }

    private String addRoute(String reason) {
        GlobalTransaction request = requests.get();
        return request == null || request.route == null ? reason : reason + " (route: " + request.route.get() + ")";
    }

    private void logOnce(String format, String message) {
        if (policy != UnseenWritePolicy.ALLOW && warned.add(message)) {
            AssentJta.LOG.log(Level.WARNING, format, message + DECLARATION);
        }
    }

    /** Once for each route. */
    public void warn(DoubtfulWork kind, GlobalTransaction request, String reason) {
        warn(kind, request.describeRequest() + " " + reason);
    }

    /** {@code REFUSE} does not refuse it, because programs that work with that policy may cause it. */
    public void warn(DoubtfulWork kind, String reason) {
        if (policy != UnseenWritePolicy.ALLOW) {
            warn(kind, Refusal.BY_ALL, reason);
        }
    }

    public void warn(DoubtfulWork kind, Refusal refusal, String reason) {
        try {
            doubts.report(kind, refusal, reason);
        } catch (AssentException e) {
            jta.markForRollback(e); // the application may catch the exception
            throw failRequest(e);
        }
    }

    private AssentException failRequest(AssentException refusal) {
        if (requests.get() != null) { // its handler may hide the exception of work that has suspended it
            requests.get().markForRollback(refusal);
        }
        return refusal;
    }

    private static GlobalTransaction findOwner(GlobalTransaction transaction) {
        LocalStep step = transaction == null ? null : transaction.completion.step();
        return step == null ? transaction : step.caller();
    }

    /** Without joining, its earlier transactional methods would have committed. {@link StepChecks} covers its steps. */
    GlobalTransaction findSuspendedRequest(GlobalTransaction transaction) {
        GlobalTransaction request = requests.get();
        return request != null && request != findOwner(transaction) && request.isActive() ? request : null;
    }
}
