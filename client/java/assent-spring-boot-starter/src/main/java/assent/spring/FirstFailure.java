package assent.spring;

import assent.client.AssentException;
import assent.jta.AssentJta;
import java.util.stream.Stream;

/** Adds the library's reason for a rollback to the application's exception, such as that of an HTTP client, which may lack it. */
record FirstFailure(AssentJta jta) implements FailureObserver {
    @Override
    public void noteFailure(Throwable error) {
        AssentException first = jta.findOwnFailure();
        if (first != null && first != error && first.getCause() == null
                && Stream.of(error.getSuppressed()).noneMatch(note -> first.getMessage().equals(note.getMessage()))) {
            error.addSuppressed(new IllegalStateException(first.getMessage()));
        }
    }
}
