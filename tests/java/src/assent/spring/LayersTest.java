package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.AssentClient;
import assent.jta.AssentJta;
import assent.spring.web.SpringInternals;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.spi.ToolProvider;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** A package uses only those of its own layer and the earlier ones. */
class LayersTest {
    private static final List<String> LAYERS = List.of("client(\\..*)?", "jta.internal", "jta.internal.cluster",
            "jta.internal.sql", "jta.internal.engine", "jta", "jta.hibernate", "spring.(web|health)", "spring.internal",
            "spring.internal.(jpa|json)", "spring.internal.(outbox|pools|proxies)",
            "spring.(steps|internal.(steps|processes))", "spring.internal.endpoint", "spring.internal.boot",
            "spring.internal.jta", "spring");

    private static int findLayer(String name) {
        return IntStream.range(0, LAYERS.size()).filter(i -> name.matches(LAYERS.get(i))).findFirst()
                .orElseThrow(() -> new AssertionError("the package " + name + " has no layer"));
    }

    /** The dependencies of the jars that have these classes. */
    private static String listUses(Class<?>... types) {
        List<String> arguments = new ArrayList<>(List.of("-verbose:package", "--ignore-missing-deps"));
        Stream.of(types).map(type -> type.getProtectionDomain().getCodeSource().getLocation().getPath()).distinct()
                .forEach(arguments::add);
        StringWriter report = new StringWriter();
        PrintWriter out = new PrintWriter(report);
        assertEquals(0, ToolProvider.findFirst("jdeps").orElseThrow().run(out, out, arguments.toArray(String[]::new)));
        return report.toString();
    }

    @Test
    void stepsTheOutboxAndPropagationDoNotUseJta() {
        String report = listUses(AssentClient.class, SpringInternals.class, Outbox.class);
        assertTrue(report.contains("assent.spring.steps"), report);
        assertEquals(List.of(), report.lines()
                .filter(line -> line.matches(".*-> (assent\\.jta|jakarta\\.transaction|io\\.agroal|org\\.apache\\.geronimo).*"))
                .toList());
    }

    @Test
    void theManagerExposesNoField() {
        assertEquals(List.of(), List.of(AssentJta.class.getFields()));
    }

    @Test
    void noPackageUsesALaterLayer() {
        String report = listUses(AssentClient.class, AssentJta.class, SpringInternals.class, Outbox.class,
                AssentTransactionManager.class);

        List<MatchResult> uses = Pattern.compile(" assent\\.(\\S+) +-> assent\\.(\\S+)").matcher(report).results().toList();
        assertTrue(uses.size() > LAYERS.size(), report);
        assertEquals(List.of(), uses.stream().filter(use -> findLayer(use.group(1)) < findLayer(use.group(2)))
                .map(MatchResult::group).toList());
    }
}
