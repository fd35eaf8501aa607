package assent.jta.internal.engine;

import assent.jta.internal.WriteRule;
import java.sql.SQLException;

/** For a statement on a pool of assent that does not belong to the transaction of its thread. */
record OutsideRule(TransactionEngine jta) implements WriteRule {
    static final String REASON = "a connection or statement that was obtained outside the current transaction takes no part in "
            + "it. Obtain it within the transaction";

    @Override
    public boolean refusesWrites() {
        return jta.isActive() && jta.refusesOutsideWrites();
    }

    @Override
    public SQLException refuseWrite(SQLException cause) {
        return new SQLException(REASON, "25000", cause);
    }

    @Override
    public void noteWrite() {
        if (jta.isActive()) {
            jta.noteOutsideWrite(REASON);
        }
    }
}
