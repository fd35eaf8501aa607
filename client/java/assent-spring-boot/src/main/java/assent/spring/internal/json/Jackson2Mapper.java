package assent.spring.internal.json;

import com.fasterxml.jackson.annotation.JsonAutoDetect;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.util.JsonGeneratorDelegate;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.Module;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.deser.AbstractDeserializer;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.BeanDeserializerModifier;
import com.fasterxml.jackson.databind.deser.DefaultDeserializationContext;
import com.fasterxml.jackson.databind.deser.SettableBeanProperty;
import com.fasterxml.jackson.databind.deser.impl.UnsupportedTypeDeserializer;
import com.fasterxml.jackson.databind.deser.std.ContainerDeserializerBase;
import com.fasterxml.jackson.databind.deser.std.DelegatingDeserializer;
import com.fasterxml.jackson.databind.deser.std.ReferenceTypeDeserializer;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.type.CollectionType;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Collection;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;
import org.springframework.beans.factory.ListableBeanFactory;

/** The values of an application with Jackson 2. */
final class Jackson2Mapper extends ValueMapper {
    private final ObjectMapper mapper;
    private final ObjectMapper withSets;

    private static final class SetReader extends DelegatingDeserializer {
        SetReader(JsonDeserializer<?> target) {
            super(target);
        }

        @Override
        protected JsonDeserializer<?> newDelegatingInstance(JsonDeserializer<?> target) {
            return new SetReader(target);
        }

        @Override
        public Object deserialize(JsonParser parser, DeserializationContext context) throws IOException {
            String pointer = parser.getParsingContext().pathAsPointer().toString();
            return restoreCollection(super.deserialize(parser, context), context.getAttribute(SetReader.class), pointer);
        }
    }

    Jackson2Mapper(ListableBeanFactory beans) {
        mapper = JsonMapper.builder().findAndAddModules().addModule(new Timestamps())
                .addModule(new SimpleModule("ordered sets").addAbstractTypeMapping(Set.class, LinkedHashSet.class))
                .addModules(beans.getBeanProvider(Module.class).orderedStream().toList())
                .visibility(PropertyAccessor.FIELD, JsonAutoDetect.Visibility.ANY)
                .enable(MapperFeature.REQUIRE_SETTERS_FOR_GETTERS, MapperFeature.PROPAGATE_TRANSIENT_MARKER)
                .disable(MapperFeature.ALLOW_COERCION_OF_SCALARS)
                .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS, DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
                .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT, DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE)
                .enable(SerializationFeature.WRITE_DATES_WITH_ZONE_ID)
                .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS, SerializationFeature.FAIL_ON_EMPTY_BEANS)
                .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES)
                .build();
        withSets = mapper.copy().registerModule(new SimpleModule("hidden sets")
                .addAbstractTypeMapping(Collection.class, Elements.class).setDeserializerModifier(new BeanDeserializerModifier() {
                    @Override
                    public JsonDeserializer<?> modifyCollectionDeserializer(DeserializationConfig config, CollectionType type,
                            BeanDescription description, JsonDeserializer<?> target) {
                        return type.hasRawClass(Elements.class) ? new SetReader(target) : target;
                    }
                }));
    }

    @Override
    public byte[] write(Type type, Object value, Consumer<String> sets) throws IOException {
        ByteArrayOutputStream text = new ByteArrayOutputStream();
        try (JsonGenerator generator = new JsonGeneratorDelegate(mapper.createGenerator(text), false) {
            @Override
            public void writeStartArray(Object array, int size) throws IOException {
                super.writeStartArray(array, size);
                if (array instanceof Set) {
                    sets.accept(getOutputContext().pathAsPointer().toString());
                }
            }
        }) {
            mapper.writerFor(mapper.constructType(type)).writeValue(generator, value);
        }
        return text.toByteArray();
    }

    @Override
    public Object read(Type type, String json, Predicate<String> isSet) throws IOException {
        try {
            return isSet == null ? mapper.readValue(json, mapper.constructType(type))
                    : withSets.readerFor(mapper.constructType(type)).withAttribute(SetReader.class, isSet).readValue(json);
        } catch (JsonProcessingException e) {
            e.clearLocation();
            throw e;
        }
    }

    @Override
    public void checkReadable(Type type) throws IOException {
        DeserializationContext context = ((DefaultDeserializationContext) mapper.getDeserializationContext())
                .createDummyInstance(mapper.getDeserializationConfig());
        checkReadable(context, mapper.constructType(type), null, new HashSet<>());
    }

    /** {@code reader} is null unless a field has chosen it. The type of a polymorphic value is known only from its JSON. */
    private void checkReadable(DeserializationContext context, JavaType type, JsonDeserializer<?> reader, Set<JavaType> seen)
            throws IOException {
        if (type.getTypeHandler() != null || type.getValueHandler() != null || reader == null && !seen.add(type)) {
            return;
        }
        JsonDeserializer<?> found = reader != null ? reader : context.findRootValueDeserializer(type);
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
}
