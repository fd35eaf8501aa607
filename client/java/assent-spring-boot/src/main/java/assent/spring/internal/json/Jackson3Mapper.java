package assent.spring.internal.json;

import com.fasterxml.jackson.annotation.JsonAutoDetect;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.lang.reflect.Type;
import java.sql.Timestamp;
import java.time.Instant;
import java.util.Collection;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;
import org.springframework.beans.factory.ListableBeanFactory;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.util.JsonGeneratorDelegate;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JacksonModule;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.MapperFeature;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.SerializationFeature;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.cfg.JsonNodeFeature;
import tools.jackson.databind.deser.AbstractDeserializer;
import tools.jackson.databind.deser.SettableBeanProperty;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.bean.BeanDeserializerBase;
import tools.jackson.databind.deser.impl.UnsupportedTypeDeserializer;
import tools.jackson.databind.deser.std.ContainerDeserializerBase;
import tools.jackson.databind.deser.std.DelegatingDeserializer;
import tools.jackson.databind.deser.std.ReferenceTypeDeserializer;
import tools.jackson.databind.ext.sql.JavaSqlTimestampDeserializer;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.type.CollectionType;

/** The values of an application with Jackson 3. They have the format of {@link Jackson2Mapper}, so stored ones stay readable. */
final class Jackson3Mapper extends ValueMapper {
    private final JsonMapper mapper;
    private final JsonMapper withSets;

    private static final class SetReader extends DelegatingDeserializer {
        SetReader(ValueDeserializer<?> target) {
            super(target);
        }

        @Override
        protected ValueDeserializer<?> newDelegatingInstance(ValueDeserializer<?> target) {
            return new SetReader(target);
        }

        @Override
        public Object deserialize(JsonParser parser, DeserializationContext context) {
            String pointer = parser.streamReadContext().pathAsPointer().toString();
            return restoreCollection(super.deserialize(parser, context), context.getAttribute(SetReader.class), pointer);
        }
    }

    Jackson3Mapper(ListableBeanFactory beans) {
        mapper = JsonMapper.builderWithJackson2Defaults().findAndAddModules().addModule(createTimestampModule())
                .addModule(new SimpleModule("ordered sets").addAbstractTypeMapping(Set.class, LinkedHashSet.class))
                .addModules(beans.getBeanProvider(JacksonModule.class).orderedStream().toList())
                .changeDefaultVisibility(usual -> usual.withFieldVisibility(JsonAutoDetect.Visibility.ANY))
                .enable(MapperFeature.REQUIRE_SETTERS_FOR_GETTERS, MapperFeature.PROPAGATE_TRANSIENT_MARKER,
                        MapperFeature.DETECT_PARAMETER_NAMES)
                .disable(MapperFeature.ALLOW_COERCION_OF_SCALARS)
                .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS, DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES,
                        DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
                .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
                .enable(DateTimeFeature.WRITE_DATES_WITH_ZONE_ID)
                .disable(DateTimeFeature.WRITE_DATES_AS_TIMESTAMPS, DateTimeFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE)
                .disable(SerializationFeature.FAIL_ON_EMPTY_BEANS)
                .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES)
                .build();
        withSets = mapper.rebuild().addModule(new SimpleModule("hidden sets").addAbstractTypeMapping(Collection.class,
                Elements.class).setDeserializerModifier(new ValueDeserializerModifier() {
                    @Override
                    public ValueDeserializer<?> modifyCollectionDeserializer(DeserializationConfig config, CollectionType type,
                            BeanDescription.Supplier description, ValueDeserializer<?> target) {
                        return type.hasRawClass(Elements.class) ? new SetReader(target) : target;
                    }
                })).build();
    }

    /** Jackson stores only the milliseconds of a {@link Timestamp}, but databases return microseconds. */
    private static SimpleModule createTimestampModule() {
        return new SimpleModule("timestamps").addSerializer(Timestamp.class, new ValueSerializer<>() {
            @Override
            public void serialize(Timestamp value, JsonGenerator output, SerializationContext context) {
                output.writeString(value.toInstant().toString());
            }
        }).addDeserializer(Timestamp.class, new JavaSqlTimestampDeserializer() {
            @Override
            public Timestamp deserialize(JsonParser input, DeserializationContext context) {
                return input.getString().endsWith("Z") ? Timestamp.from(Instant.parse(input.getString()))
                        : super.deserialize(input, context);
            }
        });
    }

    @Override
    public byte[] write(Type type, Object value, Consumer<String> sets) throws IOException {
        ByteArrayOutputStream text = new ByteArrayOutputStream();
        try (JsonGenerator generator = new JsonGeneratorDelegate(mapper.createGenerator(text), false) {
            @Override
            public JsonGenerator writeStartArray(Object array, int size) {
                super.writeStartArray(array, size);
                if (array instanceof Set) {
                    sets.accept(streamWriteContext().pathAsPointer().toString());
                }
                return this;
            }
        }) {
            mapper.writerFor(mapper.constructType(type)).writeValue(generator, value);
        } catch (JacksonException e) {
            throw translate(e);
        }
        return text.toByteArray();
    }

    @Override
    public Object read(Type type, String json, Predicate<String> isSet) throws IOException {
        try {
            return isSet == null ? mapper.readValue(json, mapper.constructType(type))
                    : withSets.readerFor(mapper.constructType(type)).withAttribute(SetReader.class, isSet).readValue(json);
        } catch (JacksonException e) {
            throw translate(e);
        }
    }

    @Override
    public void checkReadable(Type type) throws IOException {
        try {
            checkReadable(mapper._deserializationContext(), mapper.constructType(type), null, new HashSet<>());
        } catch (JacksonException e) {
            throw translate(e);
        }
    }

    /** {@code reader} is null unless a field has chosen it. The type of a polymorphic value is known only from its JSON. */
    private void checkReadable(DeserializationContext context, JavaType type, ValueDeserializer<?> reader, Set<JavaType> seen)
            throws IOException {
        if (type.getTypeHandler() != null || type.getValueHandler() != null || reader == null && !seen.add(type)) {
            return;
        }
        ValueDeserializer<?> found = reader != null ? reader : context.findRootValueDeserializer(type);
        if (found instanceof AbstractDeserializer || found instanceof UnsupportedTypeDeserializer
                || found instanceof BeanDeserializerBase bean && !bean.getValueInstantiator().canInstantiate()) {
            throw refuseType(type.toCanonical(), found instanceof UnsupportedTypeDeserializer);
        } else if (found instanceof BeanDeserializerBase bean && (reader == null || seen.add(type))) {
            for (Iterator<SettableBeanProperty> fields = bean.properties(); fields.hasNext();) {
                SettableBeanProperty field = fields.next();
                if (!field.hasValueTypeDeserializer() && field.getObjectIdInfo() == null) {
                    checkReadable(context, field.getType(), field.getValueDeserializer(), seen);
                }
            }
        } else if (found instanceof ContainerDeserializerBase || found instanceof ReferenceTypeDeserializer) {
            checkReadable(context, type.getContentType(), null, seen);
        }
    }

    private static IOException translate(JacksonException error) {
        return new IOException(error.clearLocation().getMessage(), error);
    }
}
