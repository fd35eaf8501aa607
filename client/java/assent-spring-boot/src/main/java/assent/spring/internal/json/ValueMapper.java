package assent.spring.internal.json;

import assent.spring.internal.BootClasses;
import com.fasterxml.jackson.databind.Module;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.util.ClassUtils;

/**
 * Not part of the API. Converts the values of steps and processes with the application's version of Jackson and its modules.
 * The application's own mapper is not used, because its settings serve its API and may change with that.
 *
 * <p>Jackson would read a set that is declared as {@code Collection} as a list. The JSON pointers of such sets are therefore
 * stored beside the value. One that is declared as {@code Object} stays a list, because a callback may cast it to that.
 */
public abstract sealed class ValueMapper permits Jackson2Mapper, Jackson3Mapper {
    /** Stands for a declared {@code Collection} while it is read. */
    static final class Elements<E> extends ArrayList<E> {
    }

    /** Jackson 3 if it is present, unless the application has a module of Jackson 2 as a bean, as Spring Boot 3 does. */
    public static ValueMapper create(ListableBeanFactory beans) {
        boolean hasVersion3 = ClassUtils.isPresent("tools.jackson.databind.json.JsonMapper", ValueMapper.class.getClassLoader());
        return hasVersion3 && !BootClasses.hasBean(beans, Module.class) ? new Jackson3Mapper(beans) : new Jackson2Mapper(beans);
    }

    /** Returns the JSON. {@code sets} gets the pointer of each set. */
    public abstract byte[] write(Type type, Object value, Consumer<String> sets) throws IOException;

    /** {@code isSet} is asked about the pointer of each declared {@code Collection}; if it is null, all are lists. */
    public abstract Object read(Type type, String json, Predicate<String> isSet) throws IOException;

    /** Throws if the type, or that of one of its fields or elements, has no value that could be read. */
    public abstract void checkReadable(Type type) throws IOException;

    static IOException refuseType(String type, boolean needsModule) {
        return new IOException("no " + type + " can be read: " + (needsModule ? "it needs a module of Jackson"
                : "it is abstract, or has no constructor that Jackson can use"));
    }

    /** A set that has compared by identity, or with a comparator, may have equal elements. It stays a list. */
    @SuppressWarnings("unchecked")
    static Collection<?> restoreCollection(Object read, Object isSet, String pointer) {
        Collection<?> elements = (Collection<?>) read;
        Set<?> set = ((Predicate<String>) isSet).test(pointer) ? new LinkedHashSet<>(elements) : null;
        return set != null && set.size() == elements.size() ? set : new ArrayList<>(elements);
    }
}
