package assent.steps;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.spring.internal.Comparison;
import assent.spring.internal.json.ValueMapper;
import assent.spring.steps.SagaStep;
import assent.spring.steps.StepTester;
import com.fasterxml.jackson.databind.module.SimpleModule;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Month;
import java.time.ZonedDateTime;
import java.util.Date;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIf;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ClassUtils;

/** The values of steps follow the application's Jackson. Spring Boot 3 has only version 2. */
class JacksonVersionsTest {
    private static final List<Object> RECEIVED = new CopyOnWriteArrayList<>();

    enum Size {
        LARGE;

        @Override
        public String toString() {
            return "L";
        }
    }

    record Parcel(Size size, Month month, Duration delay, ZonedDateTime due, Timestamp made, Date day, BigDecimal price,
            Set<String> tags, byte[] code, Locale locale, UUID id) {
    }

    record Gift(Optional<String> note) {
    }

    static class Gifts {
        @SagaStep(compensate = "unwrap")
        public void wrap(Gift gift) {
        }

        void unwrap(Gift gift) {
            RECEIVED.add(gift);
        }
    }

    static boolean hasVersion3() {
        return ClassUtils.isPresent("tools.jackson.databind.JacksonModule", null);
    }

    @Test
    void aStepTakesAnOptional() {
        try (ConfigurableApplicationContext context = DeclarationTest.start(c -> {
            c.registerBean(Gifts.class);
            c.registerBean(StepTester.class);
        })) {
            Gift gift = new Gift(Optional.of("for Ann"));
            context.getBean(StepTester.class).rollBack(() -> context.getBean(Gifts.class).wrap(gift));
            assertEquals(List.of(gift), RECEIVED);
        }
    }

    @Test
    @EnabledIf("hasVersion3")
    void version2WithoutItsModuleRefusesAnOptionalAtTheStart() {
        String error = Service.describe(assertThrows(RuntimeException.class, () -> DeclarationTest.start(c -> {
            c.registerBean(Gifts.class);
            c.registerBean(SimpleModule.class, () -> new SimpleModule());
        }).close()));
        assertTrue(error.contains("no java.util.Optional<java.lang.String> can be read: it needs a module"), error);
    }

    @Test
    @EnabledIf("hasVersion3")
    void eachVersionReadsWhatTheOtherHasStoredAndNamesAnUnknownField() throws IOException {
        List<ValueMapper> mappers = List.of(ValueMapper.create(new StaticListableBeanFactory()),
                ValueMapper.create(new StaticListableBeanFactory(Map.of("module", new SimpleModule()))));
        assertEquals("[Jackson3Mapper, Jackson2Mapper]",
                mappers.stream().map(each -> each.getClass().getSimpleName()).toList().toString());
        Parcel parcel = new Parcel(Size.LARGE, Month.MAY, Duration.ofNanos(1_500_000_001), ZonedDateTime.parse(
                "2027-03-28T03:00+02:00[Europe/Berlin]"), Timestamp.valueOf("2027-01-02 03:04:05.123456"), new Date(1234),
                new BigDecimal("1.10"), Set.of("fragile"), new byte[] {-1}, Locale.CANADA_FRENCH, UUID.randomUUID());
        for (ValueMapper writer : mappers) {
            String json = new String(writer.write(Parcel.class, parcel, pointer -> { }), StandardCharsets.UTF_8);
            for (ValueMapper reader : mappers) {
                assertTrue(Comparison.isSame(parcel, reader.read(Parcel.class, json, null)), json);
            }
            String error = assertThrows(IOException.class,
                    () -> writer.read(Parcel.class, json.replaceFirst(".$", ",\"weight\":1}"), null)).getMessage();
            assertTrue(error.contains("\"weight\""), error);
        }
    }
}
