package assent.junit;

import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/** The part of {@link AssentTest} that needs only JUnit. */
final class AssentExtension implements BeforeEachCallback, AfterEachCallback, ParameterResolver {
    @Override
    public void beforeEach(ExtensionContext context) {
        DevNode.obtain().reset();
    }

    /** Unfinished work would go on writing to the database of the next test, which need not be one of these. */
    @Override
    public void afterEach(ExtensionContext context) {
        DevNode.obtain().reset();
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == DevNode.class;
    }

    @Override
    public DevNode resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return DevNode.obtain();
    }
}
