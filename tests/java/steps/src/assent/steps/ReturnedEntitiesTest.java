package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.openAccount;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.spring.steps.SagaStep;
import assent.spring.steps.StepTester;
import assent.spring.steps.TccStep;
import jakarta.persistence.CascadeType;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.LockModeType;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.Table;
import java.math.BigDecimal;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;
import org.hibernate.Hibernate;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** What a caller changes in the associations of a step's result is lost, because that entity is detached. */
class ReturnedEntitiesTest {
    private static Service s;
    private static EntityManager entities;

    @Entity
    @Table(name = "returned_parcel")
    static class Parcel {
        @Id
        int id;
        int loads;
        @ManyToOne(fetch = FetchType.LAZY)
        Piece label;
        @OneToMany(mappedBy = "parcel", cascade = CascadeType.ALL, orphanRemoval = true)
        List<Piece> pieces;
    }

    @Entity
    @Table(name = "piece")
    static class Piece {
        @Id
        int id;
        @ManyToOne
        Parcel parcel;
        int weight;
        int scans;
        BigDecimal price = BigDecimal.TEN;

        void scan() {
            scans++;
        }

        static Piece createIn(Parcel parcel) {
            Piece piece = new Piece();
            piece.id = -parcel.id;
            piece.parcel = parcel;
            parcel.pieces.add(piece);
            return piece;
        }
    }

    static class Depot {
        @SagaStep(compensate = "forget")
        public Parcel load(int id, boolean withPieces) {
            Parcel parcel = entities.find(Parcel.class, id);
            parcel.loads += withPieces ? parcel.pieces.size() : 1;
            Hibernate.initialize(parcel.label);
            return parcel;
        }

        void forget(int id, boolean withPieces) {
        }

        @SagaStep(compensate = "unweigh")
        public Piece weigh(int id, boolean merges) {
            Piece piece = entities.find(Piece.class, id);
            piece.weight += 10;
            return piece;
        }

        void unweigh(int id, boolean merges, Piece result) {
            Piece piece = merges ? result : entities.find(Piece.class, id);
            piece.weight -= 10;
            entities.merge(piece);
        }

        @SagaStep(compensate = "restore")
        public int stack(int id, String undo) {
            if (undo.equals("remove")) {
                Piece piece = new Piece();
                piece.id = id;
                entities.persist(piece);
                entities.flush();
            }
            return (entities.find(Piece.class, id).weight += 10) - 10;
        }

        void restore(int id, String undo, int before) {
            Piece piece = entities.find(Piece.class, id, LockModeType.PESSIMISTIC_WRITE);
            piece.weight = undo.equals("subtract") ? piece.weight - 10 : before;
            if (undo.equals("remove")) {
                entities.remove(piece);
            }
        }

        @TccStep(confirm = "finish", cancel = "abandon")
        public void move(int id, String done, String later) {
            change(id, done);
        }

        void finish(int id, String done, String later) {
            change(id, later);
        }

        void abandon(int id, String done, String later) {
            change(id, later);
        }

        /** The differences of weight and price, and optionally one of weight in SQL. Each call also counts a scan. */
        private static void change(int id, String differences) {
            String[] parts = differences.split(" ");
            Piece piece = entities.find(Piece.class, id);
            piece.weight += Integer.parseInt(parts[0]);
            piece.price = piece.price.add(new BigDecimal(parts[1]));
            piece.scan();
            if (parts.length > 2) {
                entities.flush();
                s.jdbc().update("update piece set weight = weight + " + parts[2] + " where id = ?", id);
            }
        }

        @SagaStep(compensate = "unscan")
        public Piece scan(int id) {
            Piece proxy = entities.getReference(Piece.class, id);
            proxy.scan();
            return proxy;
        }

        void unscan(int id) {
        }
    }

    static class Dispatcher {
        @Transactional
        public void run(Runnable work) {
            work.run();
        }
    }

    @BeforeAll
    static void start() {
        Service.connect(POSTGRESQL).execute("create table returned_parcel (id int primary key, loads int, label_id int); "
                + "create table piece (id int primary key, parcel_id int, weight int, scans int default 0, "
                + "price numeric(9, 2) default 10)");
        s = new Service(POSTGRESQL, new int[] {Service.findFreePort()}, "assent.datasource-resource=bank-a",
                "spring.main.sources=" + Depot.class.getName() + "," + Dispatcher.class.getName() + ","
                        + StepTester.class.getName(),
                "assent.propagation.unseen-writes=warn");
        s.jta.setIntendedWork(Set.of());
        entities = SharedEntityManagerCreator.createSharedEntityManager(s.context.getBean(EntityManagerFactory.class));
    }

    @AfterAll
    static void stop() {
        s.close();
    }

    private static void check(String warning, int totalWeight, boolean withPieces, Consumer<Parcel> change) {
        assertFinds(s, warning, () -> {
            int id = openAccount(POSTGRESQL);
            Service.connect(POSTGRESQL).execute("insert into returned_parcel values (" + id + ", 0); insert into piece values ("
                    + id + ", " + id + ", 1)");
            s.run(true, () -> change.accept(s.context.getBean(Depot.class).load(id, withPieces)));
            assertEquals(totalWeight, Service.connect(POSTGRESQL).queryForObject(
                    "select coalesce(sum(weight), 0) from piece where parcel_id = ?", Integer.class, id));
        });
    }

    @ParameterizedTest
    @CsvSource({"true, 0, 1", "false, 7, 8", "true, 7, 1"})
    void aCompensationThatSavesAnOutdatedResultCausesAWarning(boolean merges, int later, int weight) {
        int id = openAccount(POSTGRESQL);
        Service.connect(POSTGRESQL).execute("insert into piece values (" + id + ", null, 1)");
        List<String> warnings = Findings.collect(() -> Service.awaitEnd(s.run(false, () -> {
            s.context.getBean(Depot.class).weigh(id, merges);
            Service.connect(POSTGRESQL).update("update piece set weight = weight + ? where id = ?", later, id);
        })));
        assertEquals(weight != 1 + later, warnings.toString().contains("a later change of " + Piece.class.getName() + ".weight"));
        assertEquals(weight,
                Service.connect(POSTGRESQL).queryForObject("select weight from piece where id = ?", Integer.class, id));
    }

    @ParameterizedTest
    @CsvSource({"restore, 0, 0", "subtract, 7, 7", "remove, 0, 0", "restore, 7, 0", "remove, 7, 0"})
    void aCompensationThatDiscardsALaterChangeCausesAWarning(String undo, int later, int weight) {
        int id = openAccount(POSTGRESQL);
        if (!undo.equals("remove")) {
            Service.connect(POSTGRESQL).execute("insert into piece values (" + id + ", null, 0)");
        }
        List<String> warnings = Findings.collect(() -> Service.awaitEnd(s.run(false, () -> {
            s.context.getBean(Depot.class).stack(id, undo);
            Service.connect(POSTGRESQL).update("update piece set weight = weight + ? where id = ?", later, id);
        })));
        assertEquals(weight != later, warnings.toString().contains("discards a later change of " + Piece.class.getName()));
        assertEquals(weight, Service.connect(POSTGRESQL).queryForObject("select coalesce(sum(weight), 0) from piece where id = ?",
                Integer.class, id));
    }

    @ParameterizedTest
    @CsvSource({"-5 2.5, 5 -2.5, false, ", "-5 2.5, 0 -2.5 5, false, ", "-5 2.5, 0 0, false, ", "0 0.254, 0 -0.254, false, ",
        "-5 0, 0 5, true, ", "-5 0, 8 0, false, weight back by another amount", "-1 0, -1 0, false, instead of reversing it",
        "-5 2.5, 0 -2.5, false, has taken from .*Piece.weight", "0 0.255, 0 -0.255, false, price more decimals",
        "5 2.5, 0 -2.5, false, ", "-5 0, -5 0, true, its confirm repeats"})
    void aCallbackThatDoesNotFitTheAmountsOfItsStepCausesAWarning(String done, String later, boolean commits, String warning) {
        int id = openAccount(POSTGRESQL);
        Service.connect(POSTGRESQL).execute("insert into piece values (" + id + ", null, 10)");
        String found = Findings.collect(() -> Service.awaitEnd(s.run(commits,
                () -> s.context.getBean(Depot.class).move(id, done, later)))).toString();
        assertTrue(found.matches(warning == null ? "\\[]" : ".*" + warning + ".*"), found);
    }

    @Test
    void aLostChangeOfAReturnedProxyIsRefused() {
        int id = openAccount(POSTGRESQL);
        Service.connect(POSTGRESQL).update("insert into piece values (?, null, 1)", id);
        Depot depot = s.context.getBean(Depot.class);
        s.run(true, () -> depot.scan(id));
        s.run(true, () -> {
            Piece piece = depot.scan(id);
            piece.scan();
            entities.merge(piece);
        });
        assertEquals(3, Service.connect(POSTGRESQL).queryForObject("select scans from piece where id = ?", Integer.class, id));
        assertTrue(assertThrows(IllegalStateException.class, () -> s.run(true, () -> depot.scan(id).scan())).getMessage()
                .contains("has changed the field scans"));
    }

    @ParameterizedTest
    @CsvSource({"REPEATABLE_READ, false", "READ_COMMITTED, true"})
    void anOverwrittenNumberCausesAWarningUnlessTheServerRefusesALoss(Isolation level, boolean isReported) {
        int id = openAccount(POSTGRESQL);
        TransactionTemplate caller = new TransactionTemplate(s.context.getBean(PlatformTransactionManager.class));
        caller.setIsolationLevel(level.value());
        int overwrite = Shop.store(() -> s.jdbc().update("update account set balance = ? where id = ?",
                s.jdbc().queryForObject("select balance from account where id = ?", Integer.class, id) + 1, id));
        assertEquals(isReported, Findings.collect(() -> caller.executeWithoutResult(
                status -> s.stock.delegate(overwrite, overwrite))).toString().contains("reads a number of account"));
    }

    @Test
    void aLostChangeOfACollectionCausesAWarning() {
        check("Parcel.pieces", 1, true, parcel -> Piece.createIn(parcel).weight = 2);
        check("Parcel.pieces", 1, true, parcel -> parcel.pieces.clear());
    }

    @Test
    void aLostChangeOfAnElementCausesAWarning() {
        check("Piece.weight", 1, true, parcel -> parcel.pieces.get(0).weight = 5);
    }

    @Test
    void aLostChangeBehindALazyProxyCausesAWarning() {
        int id = openAccount(POSTGRESQL);
        Service.connect(POSTGRESQL).update("insert into returned_parcel values (?, 0, ?)", id, id);
        Service.connect(POSTGRESQL).update("insert into piece values (?, null, 1)", id);
        Depot depot = s.context.getBean(Depot.class);
        assertFinds(s, null, () -> s.run(true, () -> depot.load(id, false)));
        assertFinds(s, "Piece.scans", () -> s.run(true, () -> depot.load(id, false).label.scan()));
    }

    @Test
    void aResultThatIsOnlyReadCausesNone() {
        check(null, 1, true, parcel -> assertEquals(1, parcel.pieces.get(0).weight));
        check(null, 1, false, parcel -> { });
    }

    @Test
    void aChangeThatIsSavedCausesNone() {
        check(null, 3, true, parcel -> {
            Piece piece = Piece.createIn(parcel);
            piece.weight = 2;
            entities.persist(piece);
        });
        check(null, 5, true, parcel -> {
            parcel.pieces.get(0).weight = 5;
            entities.merge(parcel.pieces.get(0));
        });
    }
}
