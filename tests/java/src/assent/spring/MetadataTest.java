package assent.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.spring.internal.boot.AssentProperties;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.lang.reflect.RecordComponent;
import java.net.URL;
import java.util.Collections;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.bind.DefaultValue;

/** The metadata from which an IDE completes {@code assent.*} lists exactly the properties that the starter binds. */
class MetadataTest {
    @Test
    void namesTypesAndDefaultsMatchTheProperties() throws IOException {
        Map<String, String> expected = new TreeMap<>();
        describe("assent.", AssentProperties.class, expected);
        Map<String, String> listed = new TreeMap<>();
        String path = "META-INF/spring-configuration-metadata.json";
        for (URL file : Collections.list(getClass().getClassLoader().getResources(path))) {
            for (JsonNode property : new ObjectMapper().readTree(file).path("properties")) {
                String name = property.path("name").asText();
                if (name.startsWith("assent.")) {
                    listed.put(name, property.path("type").asText() + " = " + property.path("defaultValue").asText());
                    assertTrue(property.path("description").asText().endsWith("."), name);
                }
            }
        }
        assertEquals(expected, listed);
    }

    private static void describe(String prefix, Class<?> type, Map<String, String> properties) {
        RecordComponent[] components = type.getRecordComponents();
        for (int i = 0; i < components.length; i++) {
            String name = prefix + components[i].getName().replaceAll("[A-Z]", "-$0").toLowerCase(Locale.ROOT);
            DefaultValue value = type.getDeclaredConstructors()[0].getParameters()[i].getAnnotation(DefaultValue.class);
            if (components[i].getType().isRecord()) {
                describe(name + ".", components[i].getType(), properties);
            } else if (components[i].getType() == boolean.class) {
                properties.put(name, "java.lang.Boolean = " + (value == null ? "false" : value.value()[0]));
            } else {
                properties.put(name, components[i].getGenericType().getTypeName().replace(" ", "") + " = "
                        + (value == null ? "" : String.join(",", value.value())));
            }
        }
    }
}
