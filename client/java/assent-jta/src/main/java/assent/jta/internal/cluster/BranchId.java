package assent.jta.internal.cluster;

import assent.client.internal.global.Xids;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashSet;
import java.util.Set;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** A prepared id as an XA identifier; spec/branch-identity.md specifies it. */
public record BranchId(String gtrid, String bqual) implements Xid {
    public static final int FORMAT = 1634956148;
    private static final String LOCAL_TAG = "local";
    private static final int PLAIN_BYTES_MAX = 44;
    private static final int SHOWN_BYTES_MAX = 20;
    private static final int SHORT_XID_BYTES_MIN = 12;
    private static final int SHORT_XID_BYTES_MAX = 22;

    public static BranchId compose(String tag, String namespace, String xid, String incarnation, String branch) {
        String name = join(namespace, xid);
        if (!incarnation.isEmpty()) {
            name = (name.length() > SHOWN_BYTES_MAX ? "" : name) + "/" + incarnation;
        }
        return new BranchId(prefix(tag) + name, Xids.encode(branch));
    }

    /** Returns {@code xid}, or a shorter one with at least 71 of its random bits if only that fits beside the namespace. */
    public static String fitXid(String namespace, String xid) {
        int size = Math.min(PLAIN_BYTES_MAX - join(namespace, "").length(), SHORT_XID_BYTES_MAX);
        if (!needsIncarnation(namespace, xid) || size < SHORT_XID_BYTES_MIN) {
            return xid;
        }
        String digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
        StringBuilder shorter = new StringBuilder();
        for (BigInteger rest = new BigInteger(xid.substring("xa-".length()), 16); shorter.length() < size;) {
            BigInteger[] parts = rest.divideAndRemainder(BigInteger.valueOf(digits.length()));
            shorter.append(digits.charAt(parts[1].intValue()));
            rest = parts[0];
        }
        return shorter.reverse().toString();
    }

    /** The cluster also finishes a branch whose id lacks the incarnation of {@code preparedId}. */
    public boolean isKnownAs(String preparedId) {
        return preparedId.startsWith(gtrid + ":") || gtrid.indexOf('/') < 0 && preparedId.indexOf('/') >= 0
                && preparedId.startsWith(gtrid.substring(0, gtrid.lastIndexOf(':') + 1));
    }

    /** For a branch that starts while the cluster's tag is unknown. It must never be prepared. */
    public static BranchId composeLocal(String xid, String branch) {
        return new BranchId(prefix(LOCAL_TAG) + xid, branch); // the library has made both, and neither needs encoding
    }

    public boolean isLocal() {
        return hasTag(LOCAL_TAG);
    }

    /** The branches of any assent cluster that are prepared or heuristically completed at a resource. */
    public static Set<BranchId> list(XAResource xa) throws XAException {
        Set<BranchId> ids = new LinkedHashSet<>();
        Xid[] found = xa.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN);
        for (Xid xid : found == null ? new Xid[0] : found) {
            if (xid.getFormatId() == FORMAT) {
                ids.add(new BranchId(new String(xid.getGlobalTransactionId(), StandardCharsets.ISO_8859_1),
                        new String(xid.getBranchQualifier(), StandardCharsets.ISO_8859_1)));
            }
        }
        return ids;
    }

    public boolean hasTag(String tag) {
        return gtrid.startsWith(prefix(tag));
    }

    /** Whether the ids need an incarnation, which only a begin at the cluster provides. */
    public static boolean needsIncarnation(String namespace, String xid) {
        return join(namespace, xid).length() > PLAIN_BYTES_MAX;
    }

    @Override
    public int getFormatId() {
        return FORMAT;
    }

    @Override
    public byte[] getGlobalTransactionId() {
        return gtrid.getBytes(StandardCharsets.ISO_8859_1);
    }

    @Override
    public byte[] getBranchQualifier() {
        return bqual.getBytes(StandardCharsets.ISO_8859_1);
    }

    @Override
    public String toString() {
        return gtrid + ":" + bqual;
    }

    private static String prefix(String tag) {
        return "assent:" + tag + ":";
    }

    private static String join(String namespace, String xid) {
        return namespace.isEmpty() ? Xids.encode(xid) : Xids.encode(namespace) + "@" + Xids.encode(xid);
    }
}
