package assent.jta.internal;

import java.util.concurrent.ThreadFactory;

/** Not part of the API. The logger and the threads of the JTA module. */
public final class JtaSupport {
    public static final System.Logger LOG = System.getLogger("assent.jta");

    private JtaSupport() {
    }

    public static ThreadFactory daemons(String job) {
        return task -> {
            Thread thread = new Thread(task, "assent-" + job);
            thread.setDaemon(true);
            return thread;
        };
    }
}
