package assent.client.internal;

/**
 * Not part of the API. Recent values by an id and a name. A slot holds the latest one whose hash leads there. It needs no
 * lock, since a lost entry only costs a warning.
 */
public final class Slots<T> {
    @SuppressWarnings("unchecked")
    private final Entry<T>[] entries = (Entry<T>[]) new Entry<?>[4096];

    private record Entry<T>(long hash, T value) {
    }

    /** Returns the value, or null. */
    public T get(String id, String name) {
        long hash = hash(id, name);
        Entry<T> entry = entries[Math.floorMod(Long.hashCode(hash), entries.length)];
        return entry != null && entry.hash == hash ? entry.value : null;
    }

    /** Returns the previous value, or null. {@code value} may be null. */
    public T swap(String id, String name, T value) {
        long hash = hash(id, name);
        int slot = Math.floorMod(Long.hashCode(hash), entries.length);
        Entry<T> previous = entries[slot];
        boolean isSame = previous != null && previous.hash == hash;
        if (isSame || value != null) {
            entries[slot] = new Entry<>(hash, value);
        }
        return isSame ? previous.value : null;
    }

    static long hash(String id, String name) {
        return ((long) id.hashCode() << Integer.SIZE) + name.hashCode();
    }
}
