package assent.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.util.Map;

/**
 * A message that a test has sent.
 *
 * @param key as UTF-8 text, or null
 * @param payload its JSON. Any other payload is a text node, or a binary one unless it is UTF-8; none is a null node
 */
public record SentMessage(String xid, String url, String key, JsonNode payload, Map<String, String> headers) {
    /** {@code body} may be null. */
    static JsonNode parsePayload(byte[] body) {
        if (body == null) {
            return JsonNodeFactory.instance.nullNode();
        }
        try {
            String text = StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(body)).toString();
            JsonNode json = Json.read(body);
            return json.isMissingNode() ? JsonNodeFactory.instance.textNode(text) : json;
        } catch (CharacterCodingException e) {
            return JsonNodeFactory.instance.binaryNode(body);
        }
    }
}
