package assent.spring.internal.json;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.deser.std.DateDeserializers;
import com.fasterxml.jackson.databind.module.SimpleModule;
import java.io.IOException;
import java.sql.Timestamp;
import java.time.Instant;

/** Jackson stores only the milliseconds of a {@link Timestamp}, but databases return microseconds. */
final class Timestamps extends SimpleModule {
    Timestamps() {
        addSerializer(Timestamp.class, new JsonSerializer<Timestamp>() {
            @Override
            public void serialize(Timestamp value, JsonGenerator output, SerializerProvider provider) throws IOException {
                output.writeString(value.toInstant().toString());
            }
        });
        addDeserializer(Timestamp.class, new DateDeserializers.TimestampDeserializer() {
            @Override
            public Timestamp deserialize(JsonParser input, DeserializationContext context) throws IOException {
                return input.getText().endsWith("Z") ? Timestamp.from(Instant.parse(input.getText()))
                        : super.deserialize(input, context);
            }
        });
    }
}
