package assent.junit;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/** Runs {@code assentd dev} until the JVM ends, however it ends, and keeps the files that belong to it. */
final class NodeProcess {
    private static final String ARCHIVE = "/assent/server/linux-x86_64/assent.tar.gz";
    private static final Duration START_TIMEOUT = Duration.ofMinutes(1);
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(5);

    /** Only the user may read it. */
    final Path folder = Files.createTempDirectory("assent-junit-");
    /** Null until it is started. */
    private volatile Process process;

    NodeProcess() throws IOException {
        Runtime.getRuntime().addShutdownHook(new Thread(this::stop, "assent-junit"));
    }

    /** Returns the node's description of itself once it is ready. */
    JsonNode start() throws IOException, InterruptedException {
        String program = findProgram();
        Path log = folder.resolve("log");
        try {
            process = new ProcessBuilder(program, "dev", "--port", "0", "--json", "--until-stdin-closes")
                    .redirectError(log.toFile()).start();
        } catch (IOException e) {
            throw new IOException(e.getMessage() + ". Add the test dependency assent:assent-server with the classifier "
                    + "linux-x86_64, set ASSENTD to the program, or set ASSENT_TEST_ENDPOINTS to a running `assentd dev`", e);
        }
        FutureTask<String> firstLine = new FutureTask<>(process.inputReader()::readLine);
        Thread.ofPlatform().daemon().name("assent-junit").start(firstLine);
        try {
            String line = firstLine.get(START_TIMEOUT.toSeconds(), TimeUnit.SECONDS);
            if (line == null) {
                throw new IOException(program + " dev has ended: " + Files.readString(log));
            }
            return new JsonMapper().readTree(line);
        } catch (ExecutionException | TimeoutException e) {
            throw new IOException(program + " dev has not become ready: " + Files.readString(log), e);
        }
    }

    private String findProgram() throws IOException, InterruptedException {
        String named = System.getenv().getOrDefault("ASSENTD", "");
        if (!named.isEmpty()) {
            return named;
        }
        boolean fitsArchive = System.getProperty("os.name").equals("Linux") && System.getProperty("os.arch").equals("amd64");
        try (InputStream archive = fitsArchive ? NodeProcess.class.getResourceAsStream(ARCHIVE) : null) {
            return archive == null ? "assentd" : unpackProgram(archive);
        }
    }

    private String unpackProgram(InputStream archive) throws IOException, InterruptedException {
        Process tar = new ProcessBuilder("tar", "-xzf", "-", "--strip-components=1", "--no-same-owner").directory(folder.toFile())
                .redirectErrorStream(true).redirectOutput(folder.resolve("tar.log").toFile()).start();
        IOException failure = null;
        try (OutputStream input = tar.getOutputStream()) {
            archive.transferTo(input);
        } catch (IOException e) { // its own message says why it has ended
            failure = e;
        }
        if (tar.waitFor() != 0 || failure != null) {
            throw new IOException("cannot unpack " + ARCHIVE + ": " + Files.readString(folder.resolve("tar.log")), failure);
        }
        return folder.resolve("bin/assentd").toString();
    }

    private void stop() {
        try {
            if (process != null) {
                process.getOutputStream().close();
                if (!process.waitFor(STOP_TIMEOUT)) {
                    process.destroyForcibly();
                }
            }
            try (Stream<Path> files = Files.walk(folder)) {
                for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                    Files.delete(file);
                }
            }
        } catch (IOException | InterruptedException e) {
            System.getLogger("assent.junit").log(Level.WARNING, "Cannot remove " + folder, e);
        }
    }
}
