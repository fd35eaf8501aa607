package assent.client.internal;

import java.util.regex.Pattern;

/** Not part of the API. Tells classes by the beginning of their names, and examines each only once. */
public final class ClassPattern extends ClassValue<Boolean> {
    private final Pattern beginning;

    public ClassPattern(String regex) {
        this.beginning = Pattern.compile(regex);
    }

    public boolean hasInstance(Object object) {
        return get(object.getClass());
    }

    @Override
    protected Boolean computeValue(Class<?> type) {
        return beginning.matcher(type.getName()).lookingAt();
    }
}
