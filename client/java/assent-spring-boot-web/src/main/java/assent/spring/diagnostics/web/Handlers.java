package assent.spring.diagnostics.web;

import java.util.function.UnaryOperator;

/** The starter's checks of the handlers of participants' calls. This module cannot depend on the starter. */
public interface Handlers {
    /** One run of a handler. */
    interface Run {
        void noteStatus(int status);

        void noteException();

        /** Returns the status with which to respond. */
        int checkStatus(int status, boolean isBodyKnown);
    }

    /** Watches the thread until {@link #endRun}, if the headers are those of a call. {@code route} is null if it is unknown. */
    void beginRun(String route, UnaryOperator<String> headers, boolean isForward);

    /** Null unless the thread is watched. */
    Run findRun();

    void endRun();
}
