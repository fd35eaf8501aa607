package assent.jta.internal;

import java.io.PrintWriter;
import javax.sql.CommonDataSource;

/** Not part of the API. A data source that ignores JDBC's log writer and login timeout. */
public abstract class FixedDataSource implements CommonDataSource {
    @Override
    public PrintWriter getLogWriter() {
        return null;
    }

    @Override
    public void setLogWriter(PrintWriter out) {
    }

    @Override
    public int getLoginTimeout() {
        return 0;
    }

    @Override
    public void setLoginTimeout(int seconds) {
    }
}
