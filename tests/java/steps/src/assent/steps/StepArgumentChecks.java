package assent.steps;

import static assent.steps.Shop.store;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.Guard;
import assent.spring.internal.Comparison;
import assent.steps.LibraryTest.Basket;
import assent.steps.LibraryTest.Quote;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeSet;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import javax.xml.datatype.DatatypeFactory;
import javax.xml.datatype.XMLGregorianCalendar;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.util.LinkedCaseInsensitiveMap;

/** What the arguments and results of a step lose in JSON. {@link LibraryTest} runs these on its service. */
abstract class StepArgumentChecks extends LibraryFixture {
    /** After an earlier test's message, the thread's writes would seem to be its listener's. A failed delivery ends that. */
    @BeforeEach
    void endListener() {
        assertThrows(ArithmeticException.class, () -> Guard.unsigned(s.jdbc().getDataSource()).consumeMessage("arguments",
                name -> "failing", (connection, call) -> {
                    throw new ArithmeticException();
                }));
    }

    @Test
    void aSetKeepsItsOrder() throws Exception {
        List<String> names = List.of("f", "a", "c");
        Service.awaitEnd(s.run(false, () -> steps.split(store(write), new LinkedHashSet<>(names))));
        assertEquals(names, UNSPLIT);
    }

    @Test
    void lostDefaultsAndIdentitiesAreReported() {
        Properties tariff = new Properties();
        tariff.setProperty("tax", "5");
        Quote quote = new Quote();
        assertEquals(List.of(0, 2), Stream.of(true, false).map(isPlain -> Findings.collect(() -> s.run(true,
                () -> steps.rate(store(write), isPlain ? tariff : new Properties(tariff),
                        List.of(quote, isPlain ? new Quote() : quote)))).size()).toList());
    }

    @Test
    void aLostTransientValueIsReported() {
        for (int fee = 0; fee < 2; fee++) {
            Quote price = new Quote();
            price.fee = fee;
            price.hash = 7;
            price.vouchers = Collections.nCopies(fee, "spring");
            List<String> warnings = Findings.collect(() -> s.run(true, () -> steps.charge(store(write), price)));
            assertEquals(fee, warnings.size(), warnings.toString());
        }
    }

    @Test
    void theLostOrderOrFieldOfACollectionIsReported() {
        for (int rebate = 0; rebate < 2; rebate++) {
            Basket basket = new Basket();
            basket.rebate = rebate;
            HashMap<String, Integer> lots = new LinkedHashMap<>();
            (rebate == 0 ? List.of("a", "b") : List.of("b", "a")).forEach(lot -> lots.put(lot, 1));
            assertEquals(2 * rebate, Findings.collect(() -> s.run(true, () -> steps.takeLots(store(write), lots, basket)))
                    .size());
        }
    }

    @Test
    void aRowWhoseKeysHaveNoCaseIsReported() {
        for (Map<String, String> row : List.of(new HashMap<String, String>(), new LinkedCaseInsensitiveMap<String>())) {
            row.put("fee", "1");
            assertEquals(row instanceof LinkedCaseInsensitiveMap, Findings.collect(() ->
                    s.run(true, () -> steps.passRow(store(write), Collections.unmodifiableMap(row)))).toString()
                    .contains("ignores the case"));
        }
    }

    @Test
    @SuppressWarnings("serial")
    void theLostLookupOfAMapIsReported() {
        Map<String, String> withDefault = new HashMap<>() {
            @Override
            public String get(Object key) {
                return getOrDefault(key, "0");
            }
        };
        for (Map<String, String> row : List.of(new HashMap<String, String>() { }, withDefault)) {
            assertEquals(row == withDefault, Findings.collect(() -> s.run(true, () -> steps.passRow(store(write), row)))
                    .toString().contains("own lookups"));
        }
    }

    @Test
    void aLostAccessOrderIsReported() {
        for (boolean followsAccesses : List.of(false, true)) {
            Map<String, Long> lots = new LinkedHashMap<>(2, 1, followsAccesses);
            lots.putAll(Map.of("a", 1L, "b", 2L));
            assertEquals(followsAccesses ? 1 : 0, Findings.collect(() -> s.run(true, () -> steps.pick(store(write), lots)))
                    .size());
        }
    }

    @Test
    void aLostByteOrderIsReported() {
        for (ByteOrder order : List.of(ByteOrder.BIG_ENDIAN, ByteOrder.LITTLE_ENDIAN)) {
            assertEquals(order == ByteOrder.BIG_ENDIAN ? 0 : 1, Findings.collect(() -> s.run(true,
                    () -> steps.swipe(store(write), ByteBuffer.allocate(2).order(order)))).size());
        }
    }

    @Test
    void aLostTimeZoneIsReported() {
        for (String zone : List.of("Z", "-05:00")) {
            XMLGregorianCalendar time =
                    DatatypeFactory.newDefaultInstance().newXMLGregorianCalendar("2025-09-30T21:30:00" + zone);
            assertEquals(zone.equals("Z") ? 0 : 1, Findings.collect(() -> s.run(true, () -> steps.weigh(store(write), time,
                    new double[] {0}))).size());
        }
    }

    @Test
    void aLostSignOrCapacityIsReported() {
        XMLGregorianCalendar time = DatatypeFactory.newDefaultInstance().newXMLGregorianCalendar("2025-09-30T21:30:00Z");
        assertTrue(Findings.collect(() -> s.run(true,
                () -> steps.weigh(store(write), time, new double[] {-0.0}))).toString().contains("the sign of -0.0"));
        for (int capacity : List.of(Integer.MAX_VALUE, 6)) {
            assertEquals(capacity == 6 ? 1 : 0, Findings.collect(() -> s.run(true, () -> steps.pack(store(write),
                    new LinkedBlockingQueue<>(capacity)))).size());
        }
    }

    /** As the key of a map, JSON keeps only its name. */
    public static final class Tool {
        private final String name;
        private long rate;

        public Tool(String name) {
            this.name = name;
        }

        @Override
        public String toString() {
            return name;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Tool tool && tool.name.equals(name);
        }

        @Override
        public int hashCode() {
            return name.hashCode();
        }
    }

    @Test
    void theLostFieldOfAKeyIsReported() {
        Tool saw = new Tool("saw");
        for (; saw.rate < 2; saw.rate++) {
            assertEquals(saw.rate, Findings.collect(() -> s.run(true, () -> steps.rent(account, store(write), Map.of(saw, 1))))
                    .size());
        }
    }

    @Test
    void aCompensationGetsTheResultAsAListenerHasLeftIt() throws Exception {
        Service.awaitEnd(s.run(false, () -> steps.rent(account, store(() -> s.context.publishEvent(new Shop.BeforeCommit(() -> {
            write.run();
            FEE.get()[0] = 5;
        }))), Map.of())));
        assertEquals(List.of(5L), Shop.listEvents(account));
    }

    @Test
    void aStringBuilderIsComparedByItsText() {
        assertTrue(Comparison.isSame(new StringBuilder("a"), new StringBuilder("a")));
        assertFalse(Comparison.isSame(new StringBuilder("a"), new StringBuilder("b")));
    }

    @Test
    void aLostComparatorIsReported() {
        for (Comparator<String> order : Arrays.asList(null, String.CASE_INSENSITIVE_ORDER)) {
            assertEquals(order == null ? 0 : 1, Findings.collect(() ->
                    s.run(true, () -> steps.sort(store(write), new TreeSet<>(order)))).size());
        }
    }
}
