package assent.client;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.BiConsumer;

/** The headers of a try, which know whether the application has read them. */
final class TryHeaders extends LinkedHashMap<String, String> {
    private static final long serialVersionUID = 1;

    volatile boolean isRead;

    TryHeaders(Map<String, String> headers) {
        super(headers);
    }

    @Override
    public Set<Map.Entry<String, String>> entrySet() {
        isRead = true;
        return super.entrySet();
    }

    @Override
    public String get(Object name) {
        isRead = true;
        return super.get(name);
    }

    @Override
    public String getOrDefault(Object name, String fallback) {
        isRead = true;
        return super.getOrDefault(name, fallback);
    }

    @Override
    public void forEach(BiConsumer<? super String, ? super String> action) {
        isRead = true;
        super.forEach(action);
    }
}
