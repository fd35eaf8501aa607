package assent.spring.diagnostics.web;

import assent.jta.AssentPropagation;
import assent.jta.OpenManagers;
import assent.jta.diagnostics.SentRequests;
import assent.spring.web.HttpClientPostProcessor;
import feign.Capability;
import feign.Client;
import java.util.List;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;
import org.springframework.http.client.ClientHttpRequestInterceptor;

/** The diagnostics of servlets and of HTTP clients. */
@Configuration(proxyBeanMethods = false)
public class WebDiagnostics {
    /** A request that joins is undone with its transaction. */
    private static void noteRequest(String method, String url, List<String> services) {
        if (!AssentPropagation.isSafe(method) && (services.stream().noneMatch(url::startsWith)
                || OpenManagers.ALL.stream().allMatch(jta -> jta.callingTransaction() == null))) {
            SentRequests.noteRequest();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    @Import({ParticipantFilter.class, JoinedChecks.class})
    static class Servlets {
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    @ConditionalOnClass(name = "org.springframework.web.servlet.DispatcherServlet")
    @Import({HandlerInterceptors.class, ParticipantAdvice.class})
    static class Mvc {
    }

    /** Only {@code pedantic} needs to know of requests, and any interceptor makes a client buffer them. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnProperty(name = "assent.strict", havingValue = "pedantic")
    @ConditionalOnClass(name = "org.springframework.web.client.RestTemplate")
    static class Clients {
        @Bean
        static HttpClientPostProcessor assentSentRequests(Environment environment) {
            List<String> services = JoinedChecks.bindList(environment, "services");
            ClientHttpRequestInterceptor interceptor = (request, body, execution) -> {
                noteRequest(request.getMethod().name(), request.getURI().toString(), services);
                return execution.execute(request, body);
            };
            return new HttpClientPostProcessor(() -> interceptor, (method, uri) -> noteRequest(method, uri.toString(), services));
        }
    }

    /** Feign needs it public. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnProperty(name = "assent.strict", havingValue = "pedantic")
    @ConditionalOnClass(name = "feign.Capability")
    public static class FeignClients implements Capability {
        private final List<String> services;

        FeignClients(Environment environment) {
            this.services = JoinedChecks.bindList(environment, "services");
        }

        @Override
        public Client enrich(Client client) {
            return (request, options) -> {
                noteRequest(request.httpMethod().name(), request.url(), services);
                return client.execute(request, options);
            };
        }
    }
}
