package assent.spring;

import java.util.function.BooleanSupplier;

/** Finds a message without a write among those that one transaction handles in turn. */
final class BatchWrites {
    private int messages = 1;
    private int writingMessages;
    private int lastWritingMessage;
    /** Before the last message. Otherwise the messages may only have been collected. */
    private boolean writesInTurn;
    /** The change of an entity may be written much later. */
    private boolean usesEntities;

    void noteWrite() {
        if (lastWritingMessage != messages) {
            lastWritingMessage = messages;
            writingMessages++;
        }
    }

    void noteNextMessage(BooleanSupplier hasChangedEntities) {
        writesInTurn = writingMessages > 0;
        usesEntities = usesEntities || lastWritingMessage != messages && hasChangedEntities.getAsBoolean();
        messages++;
    }

    boolean hasIdleMessage() {
        return writesInTurn && !usesEntities && writingMessages < messages;
    }
}
