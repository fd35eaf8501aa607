/**
 * Declared steps and processes for Spring. {@link assent.spring.steps.SagaStep} and {@link assent.spring.steps.TccStep} declare a
 * step, and {@link assent.spring.steps.AssentProcess} a process. The manual explains how to use them; these are the detailed
 * rules for steps, their callbacks and their callers.
 *
 * <h2>The step</h2>
 *
 * <p>A step is a separate transaction on another connection than its caller's. Each call has a new local transaction and entity
 * manager, in which {@code @Transactional} methods take part. Its connection lacks the caller's session variables, and the
 * caller's {@code lastval()} does not show its ids. The steps and requests that it makes belong to the caller's global
 * transaction. {@code @Transactional} on a step sets the isolation level of the step and its callbacks. A step that declares none
 * inherits the caller's {@code REPEATABLE_READ} or {@code SERIALIZABLE}, and so do its callbacks. Its name has up to 100 letters,
 * digits and {@code ._-}, and is unique in the service.
 *
 * <p>A step fails by throwing. It also fails if it returns an exception, a {@code ProblemDetail}, a {@code ResponseEntity} or
 * {@code HttpStatus} that is not 2xx, or a {@code false} that no callback takes. Any other return is a success.
 * {@code setRollbackOnly()} fails a step too. In a step that is not itself {@code @Transactional}, Spring's
 * {@code currentTransactionStatus()} belongs to the nearest {@code @Transactional} method that has called the step. Calling
 * {@code setRollbackOnly()} on that status therefore also rolls that method's transaction back.
 *
 * <ul>
 *   <li>Let exceptions pass. {@code noRollbackFor} cannot keep a failed step's writes, and a caught SQL error may have undone
 *       earlier work.
 *   <li>Write to one database, on the step's own thread. A write to another pool fails the step. Methods with
 *       {@code REQUIRES_NEW} or {@code NOT_SUPPORTED} may write anywhere, and are not undone. Sequences and locks need no such
 *       method.
 *   <li>Do not share rows between a step and its caller. A step that needs its caller's lock waits until its timeout, and a
 *       caller at {@code REPEATABLE READ} keeps its older snapshot.
 *   <li>Set a timeout in the caller. A step's own {@code timeout} does not apply.
 *   <li>Let no aspect skip or repeat the method, or change its arguments. An outer aspect that rejects the result does not undo
 *       the step.
 *   <li>A call without a transaction throws {@code IllegalTransactionStateException}, unless the step declares that it requires
 *       none. Such a call simply commits, and runs none of the step's callbacks.
 * </ul>
 *
 * <h2>Callbacks</h2>
 *
 * <p>A callback takes the step's parameters, then optionally its result, then optionally a {@code CurrentStep}. It may be
 * private. A callback that is itself declared as a step runs as an ordinary method. A callback may also call its own step on
 * {@code this}; that call runs as an ordinary method, and registers nothing.
 *
 * <p>A callback returns {@code void} or {@code boolean}. If it throws or returns {@code false}, it is rolled back, logged and
 * repeated. A failed {@code afterCommit()} is logged too, but its work has committed and the repetition skips it.
 *
 * <p>A callback does not overwrite another transaction's change of a JPA entity. It is rolled back instead, and repeated with
 * that row locked. This covers neither plain SQL nor the step itself.
 *
 * <p>The filter that serves {@code /assent/steps/NAME} precedes Spring Security and {@code assent.propagation.required}, and
 * method security does not apply. Callbacks get the locale and time zone of {@code LocaleContextHolder} without a declaration,
 * and other values through a {@link assent.spring.steps.StepContext}. {@code RequestContextHolder} is empty or has the cluster's
 * request, never the step's.
 *
 * <p>With {@code alwaysCompensate}, the compensation waits for a running step. It must take a {@code CurrentStep} or the result,
 * which is null without a commit.
 *
 * <h2>Arguments and results</h2>
 *
 * <p>The application's Jackson stores them by their declared types, including private fields but not {@code transient} ones. That
 * is Jackson 3 if it is present, as in Spring Boot 4, unless a module of Jackson 2 is a bean. Annotations and module beans apply,
 * but {@code spring.jackson.*} does not, because stored values must outlast a change to your API. A stored field that its class
 * lacks fails the callback, unless the class names it in {@code @JsonIgnoreProperties}.
 *
 * <p>A result is stored only if a callback takes it, and may have 64 KiB. It goes into the step's guard row. If the table lacks
 * the column {@code result}, or the step has a {@code StepContext}, it costs a second request to the cluster.
 *
 * <p>Work on copies, and return what the callbacks need, because they get the original arguments. A step fails if an argument
 * differs when it is read back, or if the step changes it, as by generating its id. These differences remain:
 *
 * <ul>
 *   <li>A collection arrives as its declared type. It loses a comparator, the fields and lookups of a subclass, and the order of
 *       a declared {@code HashMap} or {@code HashSet}. A row of {@code queryForMap()} gets case-sensitive keys.
 *   <li>A {@code Set} that is declared as {@code Object} or {@code Iterable} arrives as a list. Declare it as {@code Set} or
 *       {@code Collection}; it then arrives as a set in the same order.
 *   <li>A {@code @JsonCreator} runs again for each callback. If it looks a value up, such as a price, the callback gets the
 *       current one. Store that value in a field instead.
 * </ul>
 *
 * <h2>The caller's transaction</h2>
 *
 * <p>These rules hold unless the application configures XA.
 *
 * <ul>
 *   <li>The first step, here or in a called service, begins the global transaction. Without one, no timeout of assent applies.
 *       Otherwise the commit must come within the transaction's own {@code timeout}, or else within
 *       {@code assent.transaction-timeout} of that step.
 *   <li>A transaction writes its guard row once it has run a step, here or in a called service. A saga whose {@code parent} is
 *       the transaction counts like a step, and must have ended before the commit.
 *   <li>A refused commit throws {@code AssentException}. After {@code OutcomeUnknownException}, the local commit may have
 *       succeeded, and the steps follow it. That exception also reports a commit whose steps a restored cluster has lost.
 *   <li>The commit is refused if the local transaction that called the first step has ended, as by a {@code rollback} in SQL, or
 *       by a deadlock in MariaDB or MySQL that the application has caught.
 *   <li>After a step, the connection of a JDBC manager refuses {@code commit()}. If the application commits in another way, as
 *       with SQL, and the transaction then rolls back, it gets {@code OutcomeUnknownException}, and the outcome is
 *       {@code HEURISTIC}.
 *   <li>A commit waits for the cluster only if there are confirms. Otherwise {@code status()} may show the commit only a moment
 *       later.
 *   <li>The commit or rollback waits up to 10 seconds for any callbacks, and the cluster completes slower ones later. If a
 *       compensation is still failing by then, the log names its last error.
 *   <li>Steps are compensated after the transaction's {@code AFTER_ROLLBACK} listeners and synchronizations.
 *   <li>The commit of a {@code REQUIRES_NEW} method decides the steps that this method has called. In a joined request, all steps
 *       follow the remote caller instead.
 *   <li>A read-only transaction cannot write the caller's guard row, so it asks the cluster to commit its steps.
 *   <li>A rollback to a savepoint that precedes a step fails the commit. Within a step, a joined request or a read-only
 *       transaction, only Spring's savepoints are noticed, and not those of SQL or JDBC.
 *   <li>The transaction's own {@code timeout} also limits OpenFeign's waits for a listed service. {@code RestClient} and
 *       {@code RestTemplate} have no limit for a single request, so give them a read timeout.
 *   <li>A rollback that does not reach the cluster within the transaction's own {@code timeout} is repeated in the background for
 *       a minute.
 *   <li>A caller returns its connection to the pool before it reports a rollback, also with open-in-view. Later work of that
 *       request gets another connection.
 * </ul>
 *
 * <p>A rollback cannot undo changes to a table without transactions, such as MyISAM. The application gets its own exception, and
 * the library logs what has stayed. If the transaction has already used the cluster, about one such rollback a minute also gets
 * the outcome {@code HEURISTIC}.
 *
 * <h2>Connections, JPA and MyBatis</h2>
 *
 * <p>The pool for steps and callbacks has the settings of the application's {@code HikariDataSource} bean, and a name that ends
 * in {@code -assent-1}. A step within a step uses a third pool. These pools open connections on demand, and close idle ones.
 *
 * <p>An unsaved change to an entity that a step or callback was given, or that a step has returned, fails the transaction. If a
 * later step or the caller changes the row of a returned entity through JPA, the library copies the plain fields into that
 * entity. It cannot do so for an update query or another service. After a step, Hibernate reads each row again before the caller
 * first updates it, and fails if the row has changed.
 *
 * <p>The library clears MyBatis's local cache after a step, and its second-level cache when the caller ends.
 *
 * <h2>Meters and traces</h2>
 *
 * <p>With Micrometer, the library has these timers:
 *
 * <ul>
 *   <li>{@code assent.steps} measures a step with its registration, or a callback. Its tags are {@code name}, {@code op} and
 *       {@code outcome}. The operation is {@code step}, {@code confirm} or {@code cancel}, and the outcome is {@code success},
 *       {@code refusal} or {@code failure}.
 *   <li>{@code assent.calls} measures one attempt of a process's call. Its tags are {@code process}, {@code name} and
 *       {@code outcome}.
 *   <li>{@code assent.requests} measures a request to the cluster, with its repetitions. Its tags are {@code route} and
 *       {@code outcome}, which is {@code OK} or the error's code.
 * </ul>
 *
 * <p>The second pool has the meters {@code hikaricp.*} under its own name. In {@code http.server.requests}, callbacks have the
 * {@code uri} <code>/assent/steps/{name}</code>.
 *
 * <p>With Micrometer Tracing or OpenTelemetry's API, requests to the cluster and rows of the outbox carry the thread's trace
 * context. Callbacks, messages and processes continue that trace if the application accepts W3C's {@code traceparent}, as Spring
 * Boot does by default. An {@code AssentClient} bean of your own finds only OpenTelemetry's context by itself.
 *
 * <h2>The start</h2>
 *
 * <p>The starter leaves the application's executors and HTTP proxy settings as they are. It checks the private fields that it
 * uses, fails if a field of Spring is missing, and warns if one of Hibernate is.
 *
 * <p>The application starts only if it meets these requirements:
 *
 * <ul>
 *   <li>A step is an overridable method of a singleton bean, and is not called on {@code this} or an object from {@code new}. The
 *       annotation may be on the bean's interface. On a Feign client or repository it has no effect.
 *   <li>Steps and callbacks are synchronous, take only values that JSON can restore, and have the propagation {@code REQUIRED},
 *       {@code SUPPORTS} or {@code MANDATORY}.
 * </ul>
 *
 * <p>Let a {@code FactoryBean} or {@code @Lazy} method declare the class of a bean with steps. Otherwise a new instance cannot
 * run their callbacks until it has created that bean.
 *
 * <p>The start looks for calls on {@code this} and for objects from {@code new} only in the application's own packages. If other
 * code calls a step in such a way, the method runs without its proxy. The library then throws when that method calls another step
 * or a listed service.
 *
 * <h2>Work in the background</h2>
 *
 * <p>At the start, the library has the cluster call {@code assent.steps.url}. It logs a warning if that call does not reach this
 * service within three seconds, and an error if it still does not after a minute. Until it does, each commit costs one more
 * request to the cluster.
 *
 * <p>Once a day, one instance prunes the guard tables of the steps, the callers and the primary data source. With a routing data
 * source, it prunes only the table of the default target.
 */
package assent.spring.steps;
