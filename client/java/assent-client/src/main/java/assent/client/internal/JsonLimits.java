package assent.client.internal;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.StreamReadConstraints;
import com.fasterxml.jackson.core.StreamWriteConstraints;

/** Not part of the API. A value that is as deep as Jackson allows must still fit the requests and responses around it. */
public final class JsonLimits {
    private static final int DEPTH_MAX = StreamReadConstraints.DEFAULT_MAX_DEPTH + 16;

    private JsonLimits() {
    }

    public static JsonFactory createFactory() {
        return JsonFactory.builder()
                .streamReadConstraints(StreamReadConstraints.builder().maxNestingDepth(DEPTH_MAX).build())
                .streamWriteConstraints(StreamWriteConstraints.builder().maxNestingDepth(DEPTH_MAX).build()).build();
    }
}
