package assent.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import assent.client.internal.global.CallerQuery;
import assent.client.internal.global.Invitation;
import assent.client.internal.global.StepTransactions;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

/** The test vectors of spec/core-protocol.md, as that page has them. */
class CoreProtocolTest {
    private static final String KEY = "0123456789abcdef0123456789abcdef";
    private static final String XID = "tx-6b000000000102030405060708090a0b";

    private static List<MatchResult> findInPage(String pattern) throws IOException {
        String page = Files.readString(Path.of(System.getenv("TEST_SOURCES"), "spec/core-protocol.md"));
        return Pattern.compile(pattern).matcher(page.substring(page.indexOf("## Test vectors"))).results().toList();
    }

    @Test
    void theCallbackIsSigned() throws IOException {
        String key = new StepTransactions(null, List.of(KEY)).deriveKeys("reserve", "step-0011223344556677").get(0);
        assertEquals(findInPage("signing key\\s+`(\\w{64})`").get(0).group(1), key);
        Map<String, String> headers = findInPage("(Assent-\\w+): (.*)").stream()
                .collect(Collectors.toMap(header -> header.group(1), header -> header.group(2)));
        assertTrue(Signature.isValid(key.getBytes(StandardCharsets.US_ASCII), "POST", "/assent/steps/reserve", headers::get,
                "{\"count\":2}".getBytes(StandardCharsets.UTF_8), 1_800_000_000_000L));
    }

    @Test
    void theQueryAndTheSenderHaveTheirKeys() throws IOException {
        String header = findInPage("Assent-Query: (.*)").get(0).group(1);
        List<byte[]> keys = Invitation.parseKeys(List.of(KEY));
        CallerQuery received = CallerQuery.verify(header, keys, XID);
        assertEquals(findInPage("Its signing key is `(\\w{64})`").get(0).group(1), received.deriveKey());
        assertEquals(header, new StepTransactions(null, List.of(KEY))
                .describeQuery(received.branch(), "http://shop/assent/steps/assent-caller", Json.read(new byte[] {'{', '}'}))
                .formatHeader(XID));
        assertEquals(findInPage("`order-7` is\\s+`(\\w{64})`").get(0).group(1),
                new SenderKeys(keys).findKey("order-7", "http://shop/events"));
    }

    @Test
    void eachTargetHasItsHash() throws IOException {
        String id = "xa-6b000001ffeeddccbbaa998877665544";
        List<MatchResult> rows = findInPage("\\| `(/.*)` \\| `(\\w{64})` \\|");
        assertEquals(4, rows.size());
        for (MatchResult row : rows) {
            for (String target : row.group(1).split("`, `")) {
                assertEquals("xid=" + id + ",parent=" + XID + ",incarnation=,timeoutMs=60000,v1=" + row.group(2),
                        new Invitation(id, XID, "", 60_000, id).format(KEY.getBytes(StandardCharsets.UTF_8), "POST", target));
            }
        }
    }
}
