package assent.client.internal;

import assent.client.Call;
import java.util.List;

/**
 * Not part of the API. The application has written the guard rows of a call, in a transaction that is still open.
 *
 * @param runs whether the work is to be done
 * @param isEffect whether the guard has begun the transaction
 * @param methods those of the application that have entered the guard, from the innermost
 * @param mistake why the call may be no true repetition, or null
 * @param mayRefuse false if correct code can cause that mistake, as after a renaming
 */
public record GuardEntry(Call call, boolean runs, boolean isEffect, List<String> methods, String mistake, boolean mayRefuse) {
    /** Whether it stands for a broker's message. */
    public static boolean isDelivery(Call call) {
        return call.branch().startsWith("consumer:");
    }

    /** As Spring names a method's transaction. */
    public static String nameMethod(StackWalker.StackFrame frame) {
        return frame.getClassName() + "." + frame.getMethodName();
    }
}
