package assent.steps;

import static assent.steps.LateCommitChecks.assertFinds;
import static assent.steps.Service.POSTGRESQL;
import static assent.steps.Service.readBalance;
import static assent.steps.Shop.store;
import static assent.steps.StepsTest.assertRefused;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;

import assent.spring.steps.StepTester;
import assent.steps.LibraryTest.Contract;
import assent.steps.LibraryTest.Offer;
import assent.steps.LibraryTest.Total;
import assent.steps.Shop.Code;
import java.util.List;
import java.util.Locale;
import java.util.TimeZone;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.springframework.context.i18n.LocaleContextHolder;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.web.context.request.RequestContextHolder;
import org.springframework.web.context.request.ServletRequestAttributes;

/** The rows and entities that steps and callbacks change. {@link LibraryTest} runs these on its service. */
abstract class StepEffectChecks extends LibraryFixture {
    @Test
    void anotherWriteDoesNotHideACompensationThatMatchesNoRow() {
        Service.connect(POSTGRESQL).execute("create table attempt (n int)");
        for (int id : List.of(account, -1)) {
            int undo = store(() -> {
                s.jdbc().update("update account set balance = balance - 1 where id = ?", id);
                s.jdbc().update("insert into attempt values (1)");
            });
            assertFinds(s, id < 0 ? "matched no row" : null,
                    () -> Service.awaitEnd(s.run(false, () -> steps.run(store(write), undo))));
        }
        assertEquals(2, readBalance(POSTGRESQL, account));
    }

    @Test
    void aStepWithAWriteOfNoRowIsReported() {
        Service.connect(POSTGRESQL).batchUpdate("create table coupon (n int primary key)", "insert into coupon values (1)");
        Code miss = () -> s.jdbc().update("update account set balance = 0 where id = -1");
        assertFinds(s, "has run no statement", () -> runStep(() -> { }));
        assertFinds(s, "changed no row", () -> runStep(() -> List.of(write, miss).forEach(Shop::run)));
        assertFinds(s, "changed no row", () -> runStep(() -> s.jdbc().queryForList(
                "with i as (insert into coupon values (1) on conflict do nothing returning 1) select count(*) from i")));
        assertFinds(s, null, () -> runStep(() -> s.jdbc().queryForList(
                "update account set balance = 5 where id = ? returning 1", account)));
        assertFinds(s, null, () -> runStep(() -> {
            s.jdbc().update("update coupon set n = n where n = 0");
            s.jdbc().update("insert into coupon select max(n) + 1 from coupon");
        }));
    }

    @Test
    void aCompensationThatUndoesWhatItsStepHasOnlyFoundIsReported() {
        Code read = () -> s.jdbc().queryForList("select * from account where id = ?", account);
        Code undo = () -> add(-1);
        for (List<Code> work : List.of(List.of(read, undo), List.of(write, undo), List.of(read, read))) {
            assertFinds(s, work.equals(List.of(read, undo)) ? "has only read" : null, () -> Service.awaitEnd(
                    s.run(false, () -> steps.runWithResult(store(work.get(0)), store(work.get(1))))));
        }
    }

    @Test
    void anEmbeddedValueIsComparedWithItsColumns() {
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        List<Integer> runs = new CopyOnWriteArrayList<>();
        Code view = () -> runs.add(++entities.find(Offer.class, account).views);
        s.run(true, () -> {
            steps.run(store(write), 0);
            view.run();
        });
        assertFinds(s, null, () -> Service.awaitEnd(s.run(false, () -> steps.run(store(view), store(view)))));
        assertEquals(List.of(1, 2, 3, 4, 5), runs);
        Code reprice = () -> Service.connect(POSTGRESQL).update("update offer set cents = cents + 1 where id = ?", account);
        assertRefused("the field price", () -> s.run(true, () -> {
            Offer offer = entities.find(Offer.class, account);
            steps.run(store(() -> List.of(write, reprice).forEach(Shop::run)), store(() -> add(-1)));
            offer.views++;
        }));
    }

    @Test
    void aJsonValueWithoutEqualsIsComparedByItsFields() {
        JdbcTemplate other = Service.connect(POSTGRESQL);
        other.update("insert into contract values (?, '{\"freeKm\": 1}', 0)", account);
        Code extend = () -> other.update("update contract set terms = jsonb_build_object('freeKm', (terms -> 'freeKm')::int + 1) "
                + "where id = ?", account);
        Consumer<Code> inMethod = work -> new UnseenWriteChecks(s, s).runApart(PROPAGATION_REQUIRED, work);
        join(() -> inMethod.accept(() -> add(entities.find(Contract.class, account).terms.freeKm)));
        join(() -> {
            inMethod.accept(write);
            entities.find(Contract.class, account);
            extend.run();
        });
        assertRefused("outside any @Transactional", () -> join(() -> {
            inMethod.accept(write);
            entities.find(Contract.class, account).terms.freeKm = 9;
        }));
        s.run(true, () -> {
            steps.run(store(write), 0);
            entities.find(Contract.class, account).used++;
        });
        assertRefused("the field terms", () -> s.run(true, () -> {
            Contract contract = entities.find(Contract.class, account);
            steps.run(store(() -> List.of(write, extend).forEach(Shop::run)), store(() -> add(-1)));
            contract.used++;
        }));
        assertEquals("3 1", other.queryForObject("select terms ->> 'freeKm' || ' ' || used from contract where id = ?",
                String.class, account));
    }

    @Test
    void aReturnedEntityThatLosesAChangeIsReported() {
        JdbcTemplate other = Service.connect(POSTGRESQL);
        other.update("insert into contract values (?, '{\"freeKm\": 1}', 0)", account);
        assertFinds(s, "Contract.terms", () -> s.run(true, () -> steps.findContract(store(write), account).terms.freeKm++));
        assertFinds(s, "Contract.terms", () -> s.run(true, () -> steps.findTerms(store(write), account).freeKm++));
        assertFinds(s, null, () -> s.run(true, () -> steps.findTerms(store(write), account)));
        for (int use : List.of(0, 1)) {
            assertFinds(s, use == 0 ? null : "Contract.used", () -> s.run(true, () -> {
                Contract contract = steps.findContract(store(write), account);
                other.update("update contract set used = used + ? where id = ?", use, account);
                contract.terms.freeKm++;
                entities.merge(contract);
            }));
        }
    }

    /** PostgreSQL refuses a lock on it. */
    @Test
    void aStepUpdatesAView() {
        s.run(true, () -> steps.run(store(() -> entities.find(Total.class, account).balance += 5), 0));
        assertEquals(5, readBalance(POSTGRESQL, account));
    }

    @Test
    void aCallbackHasTheLocaleOfItsStep() throws Exception {
        List<String> seen = new CopyOnWriteArrayList<>();
        Code note = () -> {
            seen.add(LocaleContextHolder.getLocale() + " " + LocaleContextHolder.getTimeZone().getID());
            write.run();
        };
        LocaleContextHolder.setLocale(Locale.GERMANY);
        LocaleContextHolder.setTimeZone(TimeZone.getTimeZone("Asia/Tokyo"));
        try {
            Service.awaitEnd(s.run(false, () -> steps.run(store(note), store(note))));
        } finally {
            LocaleContextHolder.resetLocaleContext();
        }
        assertEquals(List.of("de_DE Asia/Tokyo", "de_DE Asia/Tokyo"), seen);
    }

    @Test
    void aCallbackThatReadsItsRequestIsReported() {
        for (boolean reads : List.of(false, true)) {
            int undo = store(() -> {
                var request = ((ServletRequestAttributes) RequestContextHolder.getRequestAttributes()).getRequest();
                assertEquals(reads ? null : "POST", reads ? request.getHeader("Tenant") : request.getMethod());
                add(-1);
            });
            assertFinds(s, reads ? "reads the HTTP request" : null,
                    () -> Service.awaitEnd(s.run(false, () -> steps.run(store(write), undo))));
        }
    }

    @Test
    void aStepThatMarksItsCallerFails() throws Exception {
        List<String> xids = new CopyOnWriteArrayList<>();
        s.stock.runWithin(() -> {
            xids.add(s.jta.getTransactionKey());
            steps.run(store(() -> {
                add(1);
                TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
            }), store(() -> add(-10)));
        });
        Service.awaitEnd(xids.get(0));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void theLogSaysThatARepetitionSkipsAFailedAfterCommitCallback() throws Exception {
        int undo = store(() -> {
            add(-1);
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    throw new ArithmeticException();
                }
            });
        });
        List<String> errors = new CopyOnWriteArrayList<>();
        Logger log = Logger.getLogger("assent.spring");
        Level level = log.getLevel();
        log.setLevel(Level.SEVERE);
        log.setFilter(entry -> !errors.add(Service.describe(entry.getThrown())));
        try {
            Service.awaitEnd(s.run(false, () -> steps.run(store(write), undo)));
        } finally {
            log.setFilter(null);
            log.setLevel(level);
        }
        assertTrue(errors.toString().contains("the repetition skips"), errors.toString());
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aRollbackNamesTheErrorOfACompensationThatItHasAwaitedInVain() throws Exception {
        CompletableFuture<String> returned = new CompletableFuture<>();
        int undo = store(() -> add(returned.isDone() ? -1 : Integer.parseInt("not yet")));
        List<String> warnings = StepsTest.collectWarnings("assent.jta", "Transaction {1} was rolled back",
                () -> returned.complete(s.run(false, () -> steps.run(store(write), undo))));
        Service.awaitEnd(returned.get());
        assertTrue(warnings.toString().contains("not yet\""), warnings.toString());
    }

    @Test
    void aCompensationMayUndoWhatATriggerOfItsStepHasWritten() {
        Service.connect(POSTGRESQL).batchUpdate("create table deposit (id int)",
                "create function book_deposit() returns trigger language plpgsql as "
                        + "'begin update account set balance = balance + 1 where id = new.id; return new; end'",
                "create trigger book_deposit after insert on deposit for each row execute function book_deposit()");
        StepTester tester = s.context.getBean(StepTester.class);
        tester.rollBack(() -> steps.run(store(() -> s.jdbc().update("insert into deposit values (?)", account)),
                store(() -> add(-1))));
        assertEquals(0, readBalance(POSTGRESQL, account));
    }

    @Test
    void aStepThatChangesACollectionOfItsCallerIsReported() {
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        Code tag = () -> s.jdbc().update("insert into offer_tag values (?, 'new')", account);
        for (boolean loads : List.of(false, true)) {
            assertFinds(s, loads ? "Offer.tags" : null, () -> s.run(true, () -> {
                List<String> tags = entities.find(Offer.class, account).tags;
                assertTrue(!loads || !tags.isEmpty());
                steps.run(store(tag), 0);
            }));
        }
    }

    @Test
    void aStepThatChangesAnEntityOfItsCallerWithAQueryIsReported() {
        Service.connect(POSTGRESQL).update("insert into offer values (?, 5, 'EUR', 0)", account);
        String insertOther = "insert into offer values (-?, 5, 'EUR', 0) on conflict do nothing";
        Code query = () -> s.jdbc().update("update offer set views = views + 1 where id = ?", account);
        Code insertion = () -> s.jdbc().update("insert into offer select min(id) - 100000, 5, 'EUR', 0 from offer");
        Code otherEntity = () -> entities.find(Offer.class, -account).views++;
        Service.connect(POSTGRESQL).update(insertOther, account);
        Code deletion = () -> {
            s.jdbc().update(insertOther, account);
            entities.remove(entities.find(Offer.class, -account));
        };
        for (Code change : List.of(query, insertion, otherEntity, deletion)) {
            assertFinds(s, change == query ? "Offer with a query" : null, () -> s.run(true, () -> {
                entities.find(Offer.class, account);
                steps.run(store(change), 0);
            }));
        }
    }
}
