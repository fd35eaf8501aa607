package assent.spring.steps;

/** A process that {@link AssentProcess#list} has found. {@code businessKey} is empty if it has none. */
public record ListedProcess(String id, String status, String businessKey) {
}
