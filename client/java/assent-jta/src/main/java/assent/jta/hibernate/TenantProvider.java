package assent.jta.hibernate;

import assent.jta.internal.TenantTables;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.util.stream.Stream;
import org.hibernate.context.spi.CurrentTenantIdentifierResolver;
import org.hibernate.engine.jdbc.connections.spi.MultiTenantConnectionProvider;
import org.hibernate.engine.spi.SessionFactoryImplementor;

/** Calls by name, because a tenant's identifier was a string before Hibernate 6.4. */
record TenantProvider(SessionFactoryImplementor factory, Object provider) implements TenantTables.Provider {
    private static final Method RESOLVE = findMethod(CurrentTenantIdentifierResolver.class, "resolveCurrentTenantIdentifier");
    private static final Method GET = findMethod(MultiTenantConnectionProvider.class, "getConnection");
    private static final Method RELEASE = findMethod(MultiTenantConnectionProvider.class, "releaseConnection");

    private static Method findMethod(Class<?> type, String name) {
        return Stream.of(type.getMethods()).filter(method -> method.getName().equals(name)).findFirst().orElse(null);
    }

    @Override
    public Object resolveTenant() throws ReflectiveOperationException {
        Object resolver = factory.isOpen() ? factory.getCurrentTenantIdentifierResolver() : null;
        return resolver == null ? null : RESOLVE.invoke(resolver);
    }

    @Override
    public Connection getConnection(Object tenant) throws ReflectiveOperationException {
        return (Connection) GET.invoke(provider, tenant);
    }

    @Override
    public void releaseConnection(Object tenant, Connection connection) throws ReflectiveOperationException {
        RELEASE.invoke(provider, tenant, connection);
    }
}
