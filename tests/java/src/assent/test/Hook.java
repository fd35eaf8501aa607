package assent.test;

import jakarta.transaction.Synchronization;

/** A synchronization of the application, which is outside the packages of the library. */
public record Hook(Runnable work) implements Synchronization {
    @Override
    public void beforeCompletion() {
        work.run();
    }

    @Override
    public void afterCompletion(int status) {
    }
}
