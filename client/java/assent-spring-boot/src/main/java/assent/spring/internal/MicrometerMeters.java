package assent.spring.internal;

import assent.client.AssentClient;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.springframework.beans.factory.ObjectProvider;

/** Not part of the API. Spring Boot binds it to the application's registries. */
public final class MicrometerMeters implements Meters, MeterBinder {
    private final List<MeterRegistry> registries = new CopyOnWriteArrayList<>();
    private final ObjectProvider<AssentClient> clients;

    public MicrometerMeters(ObjectProvider<AssentClient> clients) {
        this.clients = clients;
    }

    @Override
    public void bindTo(MeterRegistry registry) {
        registries.add(registry);
        clients.forEach(client -> client.observeRequests(
                (route, outcome, nanos) -> recordTime("assent.requests", nanos, "route", route, "outcome", outcome)));
    }

    @Override
    public void recordTime(String name, long nanos, String... tags) {
        registries.forEach(registry -> registry.timer(name, tags).record(nanos, TimeUnit.NANOSECONDS));
    }
}
