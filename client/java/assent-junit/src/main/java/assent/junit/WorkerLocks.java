package assent.junit;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;

/** Lets the processes of a parallel test run take turns at a database or node that they share. A lock ends with its JVM. */
final class WorkerLocks {
    private static final Duration WAIT_MAX = Duration.ofMinutes(10);
    private static final Duration PAUSE = Duration.ofMillis(100);

    /** Their channels must stay open. */
    private final Map<String, FileLock> held = new HashMap<>();

    /** {@code subject} is a text such as "the database 127.0.0.1:5432/shop". */
    synchronized void acquire(String subject) {
        held.computeIfAbsent(subject, WorkerLocks::awaitLock);
    }

    private static FileLock awaitLock(String subject) {
        UUID hash = UUID.nameUUIDFromBytes((System.getProperty("user.name") + "\n" + subject).getBytes(StandardCharsets.UTF_8));
        Path file = Path.of(System.getProperty("java.io.tmpdir"), "assent-test-" + hash + ".lock");
        try {
            FileChannel channel = FileChannel.open(file, StandardOpenOption.CREATE, StandardOpenOption.WRITE);
            for (long start = System.nanoTime(); System.nanoTime() - start < WAIT_MAX.toNanos(); Thread.sleep(PAUSE)) {
                FileLock lock = channel.tryLock();
                if (lock != null) {
                    return lock;
                }
            }
            channel.close();
        } catch (IOException e) {
            throw new UncheckedIOException("cannot lock " + file, e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("the wait for " + subject + " was interrupted", e);
        }
        throw new IllegalStateException("another test process has been using " + subject + " for " + WAIT_MAX.toMinutes()
                + " minutes: give each worker one of its own");
    }
}
