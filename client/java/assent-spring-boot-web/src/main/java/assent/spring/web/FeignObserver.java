package assent.spring.web;

import feign.Capability;
import feign.Client;

/** Not part of the API, but Feign needs it public. Adds the requests of each {@code @FeignClient} to {@link SentRequests}. */
public final class FeignObserver implements Capability {
    private final HttpClientPostProcessor.Observer observer;

    FeignObserver(HttpClientPostProcessor.Observer observer) {
        this.observer = observer;
    }

    @Override
    public Client enrich(Client client) {
        return (request, options) -> {
            observer.noteRequest(request.httpMethod().name(), () -> AssentFeignCapability.parse(request.url()));
            return client.execute(request, options);
        };
    }
}
