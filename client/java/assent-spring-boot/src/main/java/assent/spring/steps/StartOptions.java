package assent.spring.steps;

import java.util.Objects;

/** The options of a process's start. Each method returns new options. */
public final class StartOptions {
    final boolean takesSteps;
    /** Null if there is none. */
    final String businessKey;

    public StartOptions() {
        this(false, null);
    }

    private StartOptions(boolean takesSteps, String businessKey) {
        this.takesSteps = takesSteps;
        this.businessKey = businessKey;
    }

    /**
     * The steps of the starting transaction pass to the process, and are confirmed or compensated with it. That transaction must
     * decide its own steps, so it cannot be a joined request, a step or the call of a process. It may have one such start.
     */
    public StartOptions takeSteps() {
        return new StartOptions(true, businessKey);
    }

    /** The text by which operators and {@link AssentProcess#list} find the process, such as the number of a customer. */
    public StartOptions businessKey(String key) {
        return new StartOptions(takesSteps, Objects.requireNonNull(key, "key"));
    }
}
