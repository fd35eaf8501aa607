package assent.spring.steps;

/** A process that would stop under the code of this application, and the error that it would then have. */
public record ProcessStop(String id, String message) {
}
