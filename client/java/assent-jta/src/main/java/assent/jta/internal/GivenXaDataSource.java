package assent.jta.internal;

import java.sql.SQLException;
import java.util.function.Supplier;
import javax.sql.XAConnection;
import javax.sql.XADataSource;

/** Not part of the API. Agroal instantiates a public class; this one stands for an existing data source. */
public final class GivenXaDataSource extends FixedDataSource implements XADataSource {
    private static final ScopedValue<XADataSource> GIVEN = ScopedValue.newInstance();

    private final XADataSource target = GIVEN.get();

    /** Instances that {@code creator} makes stand for {@code target}. */
    public static <T> T with(XADataSource target, Supplier<T> creator) {
        return ScopedValue.where(GIVEN, target).call(creator::get);
    }

    @Override
    public XAConnection getXAConnection() throws SQLException {
        return target.getXAConnection();
    }

    @Override
    public XAConnection getXAConnection(String user, String password) throws SQLException {
        return target.getXAConnection(user, password);
    }
}
