package assent.client;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.internal.CallThreads;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

class CallThreadsTest {
    private static boolean askOnOtherThread(Callable<Boolean> question) throws Exception {
        FutureTask<Boolean> task = new FutureTask<>(question);
        new Thread(task).start();
        return task.get();
    }

    /** It loads the class anew, because other tests have rolled transactions back. */
    @Test
    void aWorkerIsSuspectOnlyWhileAnotherTransactionHasNotCommitted() throws Exception {
        URL library = CallThreads.class.getProtectionDomain().getCodeSource().getLocation();
        try (URLClassLoader loader = new URLClassLoader(new URL[] {library}, null)) {
            Class<?> threads = loader.loadClass(CallThreads.class.getName());
            Class<?> opened = loader.loadClass(CallThreads.Opened.class.getName());
            Callable<Boolean> isSuspect = () -> (Boolean) threads.getMethod("hasUncommittedCalls").invoke(null);
            for (boolean commits : new boolean[] {true, false}) {
                assertFalse(askOnOtherThread(isSuspect));
                Object call = opened.getConstructor().newInstance();
                assertFalse(isSuspect.call());
                assertTrue(askOnOtherThread(isSuspect));
                opened.getMethod("end", boolean.class).invoke(call, commits);
            }
            assertTrue(askOnOtherThread(isSuspect));
        }
    }
}
