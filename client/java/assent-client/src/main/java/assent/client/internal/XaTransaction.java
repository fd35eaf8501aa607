package assent.client.internal;

/** Not part of the API. A connection of assent's JTA manager unwraps to the transaction that it works for. */
public record XaTransaction(String xid) {
}
