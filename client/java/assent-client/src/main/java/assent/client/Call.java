package assent.client;

import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.List;
import java.util.Objects;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/** One call to a participant, as its {@code Assent-*} headers identify it. */
public final class Call {
    private static final Pattern INCARNATION = Pattern.compile("([0-9a-v]{16})?");
    private static final Pattern TOKEN = Pattern.compile("[0-9]*");
    private static final List<String> OPERATIONS = List.of("try", "confirm", "cancel", "action", "compensate", "query");
    private static final int ID_BYTES_MAX = 128;
    private static final int KEY_XID_BYTES_MAX = 110;

    /** Whether it is a compensation whose action is known to have succeeded. */
    boolean followsSuccess;
    /** For a broker's message: how long its row is needed, or 0. */
    long keepSeconds;
    private boolean isMessage;
    private boolean onlyWaited;
    private final String namespace;
    private final String xid;
    private final String incarnation;
    private final String branch;
    private final String op;
    private final long token;

    Call(String namespace, String xid, String incarnation, String branch, String op, long token) {
        this.namespace = namespace;
        this.xid = checkId("Assent-Xid", xid);
        this.incarnation = incarnation;
        this.branch = checkId("Assent-Branch", branch);
        this.op = op;
        this.token = token;
    }

    /**
     * Reads the headers without verifying a signature. {@code headers} returns null for an absent header.
     *
     * @throws IllegalArgumentException if a header is missing or malformed
     */
    public static Call of(UnaryOperator<String> headers) {
        UnaryOperator<String> raw = name -> Objects.requireNonNullElse(headers.apply(name), "");
        String encoding = raw.apply("Assent-Encoding");
        String incarnation = raw.apply("Assent-Incarnation");
        String token = raw.apply("Assent-Token");
        if (!encoding.isEmpty() && !encoding.equals("percent")) {
            throw new IllegalArgumentException("Assent-Encoding: only 'percent' is known");
        }
        if (!INCARNATION.matcher(incarnation).matches()) {
            throw new IllegalArgumentException("Assent-Incarnation: expected 16 digits in base 32");
        }
        if (!TOKEN.matcher(token).matches()) {
            throw new IllegalArgumentException("Assent-Token: expected a decimal number");
        }
        if (!OPERATIONS.contains(raw.apply("Assent-Op"))) {
            throw new IllegalArgumentException("Assent-Op: " + (raw.apply("Assent-Op").isEmpty() ? "it is missing; " : "")
                    + "expected one of " + OPERATIONS);
        }
        UnaryOperator<String> id =
                encoding.isEmpty() ? raw : name -> URLDecoder.decode(raw.apply(name), StandardCharsets.UTF_8);
        Call call = new Call(id.apply("Assent-Namespace"), id.apply("Assent-Xid"), incarnation, id.apply("Assent-Branch"),
                raw.apply("Assent-Op"), token.isEmpty() ? 0 : Long.parseLong(token));
        call.followsSuccess = raw.apply("Assent-Action").equals("SUCCESS");
        call.isMessage = raw.apply("Assent-Mode").equals("MESSAGE");
        call.onlyWaited = call.op.equals("compensate") && raw.apply("Assent-Acknowledged").equals("true");
        return call;
    }

    /** A broker's message counts as an action whose xid is the header {@code id}. */
    static Call ofDelivery(String consumer, String id) {
        if (id == null) {
            throw new IllegalArgumentException("the message has no header id, so a repetition cannot be recognized. For one "
                    + "that arrives by HTTP, use Guard.handle()");
        }
        String branch = checkId("consumer", "consumer:" + checkId("consumer", consumer));
        return new Call("", checkId("id", id), "", branch, "action", 0);
    }

    /** Empty for the default namespace. */
    public String namespace() {
        return namespace;
    }

    public String xid() {
        return xid;
    }

    /** Distinguishes transactions with the same xid; may be empty. */
    public String incarnation() {
        return incarnation;
    }

    public String branch() {
        return branch;
    }

    /** {@code try}, {@code confirm}, {@code cancel}, {@code action}, {@code compensate} or {@code query}. */
    public String op() {
        return op;
    }

    /** The fencing token; 0 in an application's own try. */
    public long token() {
        return token;
    }

    /** Not part of the API. Whether it stands for a broker's message. */
    public boolean isDelivery() {
        return branch.startsWith("consumer:");
    }

    /** Whether a refusal is final. Any other call is repeated until it succeeds. */
    boolean mayBeRefused() {
        return op.equals("try") || op.equals("action") && !isMessage && !isDelivery();
    }

    /** The compensation of a step that only waits is the first call of its branch, so its row is that of an action. */
    String rowOp() {
        return onlyWaited ? "action" : op;
    }

    long beginToken() {
        return incarnation.isEmpty() ? 0 : Long.parseLong(incarnation.substring(5), 32);
    }

    /** The column {@code xid} of the scoped guard row, or null if the call has no scope. */
    String scopedKey() {
        if (incarnation.isEmpty() && token == 0) {
            return null;
        }
        byte[] bytes = xid.getBytes(StandardCharsets.UTF_8);
        int size = Math.min(bytes.length, KEY_XID_BYTES_MAX);
        while (size < bytes.length && (bytes[size] & 0xc0) == 0x80) {
            size--;
        }
        String scope = incarnation.isEmpty() ? "@" + HexFormat.of().toHexDigits(fnv1a(namespace + '\u001f' + xid))
                : incarnation;
        return new String(bytes, 0, size, StandardCharsets.UTF_8) + '\u001f' + scope;
    }

    private static long fnv1a(String text) {
        long hash = 0xcbf29ce484222325L;
        for (byte b : text.getBytes(StandardCharsets.UTF_8)) {
            hash = (hash ^ (b & 0xff)) * 0x100000001b3L;
        }
        return hash;
    }

    private static String checkId(String header, String id) {
        byte[] bytes = id.getBytes(StandardCharsets.UTF_8);
        boolean isValid = bytes.length > 0 && bytes.length <= ID_BYTES_MAX;
        for (byte each : bytes) {
            isValid &= each < 0 || each >= ' ' && each != 0x7f;
        }
        if (!isValid) {
            throw new IllegalArgumentException(header + ": expected 1 to 128 bytes without control characters");
        }
        return id;
    }
}
