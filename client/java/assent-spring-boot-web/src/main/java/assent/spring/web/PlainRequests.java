package assent.spring.web;

import java.io.IOException;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.SocketAddress;
import java.net.URI;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/**
 * Notices the requests of clients that Spring has not built, such as {@code new RestTemplate()}. The JDK's clients ask the
 * default {@link ProxySelector} about each URL on the calling thread, and that is their only hook. It does not learn the method.
 */
final class PlainRequests extends ProxySelector {
    private static final List<AssentHttpInterceptor> OBSERVERS = new CopyOnWriteArrayList<>();

    private final ProxySelector original;

    private PlainRequests(ProxySelector original) {
        this.original = original;
    }

    /** An application's own selector stays, because the application may cast it. Closing the result ends the observation. */
    static synchronized AutoCloseable observe(AssentHttpInterceptor observer) {
        ProxySelector current = ProxySelector.getDefault();
        if (current != null && current.getClass().getName().equals("sun.net.spi.DefaultProxySelector")) {
            ProxySelector.setDefault(new PlainRequests(current));
        }
        OBSERVERS.add(observer);
        return () -> removeObserver(observer);
    }

    /** The JVM would otherwise keep the application's class loader. */
    private static synchronized void removeObserver(AssentHttpInterceptor observer) {
        OBSERVERS.remove(observer);
        if (OBSERVERS.isEmpty() && ProxySelector.getDefault() instanceof PlainRequests own) {
            ProxySelector.setDefault(own.original);
        }
    }

    @Override
    public List<Proxy> select(URI uri) {
        if (uri != null) {
            OBSERVERS.forEach(observer -> observer.noteAnyRequest(uri));
        }
        return original.select(uri);
    }

    @Override
    public void connectFailed(URI uri, SocketAddress address, IOException cause) {
        original.connectFailed(uri, address, cause);
    }
}
