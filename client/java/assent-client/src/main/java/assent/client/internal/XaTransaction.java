package assent.client.internal;

/**
 * Not part of the API. A connection of assent's JTA manager unwraps to the transaction that it works for.
 *
 * @param stepOwner within a step, the xid of the outermost transaction; otherwise null
 */
public record XaTransaction(String xid, String stepOwner) {
}
