import assent.client.AssentClient;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;

/** For run.py: one write through the Java client for each line of the input. */
public final class Probe {
    private Probe() {
    }

    public static void main(String[] arguments) throws IOException {
        AssentClient client = AssentClient.builder(arguments[0]).build();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        while (input.readLine() != null) {
            client.clocks().tick("java");
            System.out.println("ok");
        }
    }
}
