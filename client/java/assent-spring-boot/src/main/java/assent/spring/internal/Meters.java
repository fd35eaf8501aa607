package assent.spring.internal;

/** Not part of the API. Times the library's work, if the application has Micrometer. */
@FunctionalInterface
public interface Meters {
    Meters NONE = (name, nanos, tags) -> { };

    /** {@code tags} has alternating names and values. */
    void recordTime(String name, long nanos, String... tags);
}
