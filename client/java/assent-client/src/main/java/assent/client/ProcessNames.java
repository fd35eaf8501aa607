package assent.client;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** What tells this worker from others. A small number may be a version, and a host without a digit that of a service. */
final class ProcessNames {
    private static final long PID = ProcessHandle.current().pid();
    private static final Pattern NUMBER = Pattern.compile("(?<!\\d)" + PID + "(?!\\d)");
    private static final Pattern RANDOM = Pattern.compile("(?<![a-z\\d])(?=[a-f]*\\d)(?=\\d*[a-f])[a-f\\d]{8,}(?![a-z\\d])"
            + "|[a-f\\d]{8}(?:-[a-f\\d]{4}){3}");
    private static final Pattern RELEASE = Pattern.compile("\\d\\.\\d+\\.\\d");
    private static final String HOST = readHost().strip().replaceFirst("\\..*", "");

    private ProcessNames() {
    }

    static boolean isIn(String name) {
        return PID >= 100 && NUMBER.matcher(name).find() || RANDOM.matcher(name).find() || RELEASE.matcher(name).find()
                || Stream.of(HOST, Thread.currentThread().getName())
                        .anyMatch(owner -> name.contains(owner) && owner.chars().anyMatch(Character::isDigit));
    }

    /** {@code InetAddress.getLocalHost()} may wait for DNS. */
    private static String readHost() {
        try {
            return Files.readString(Path.of("/proc/sys/kernel/hostname"));
        } catch (IOException e) {
            return System.getenv().getOrDefault("HOSTNAME", "");
        }
    }
}
