package assent.spring.web;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.http.client.AbstractClientHttpRequest;
import org.springframework.http.client.ClientHttpRequest;

class ClientRedirectsTest {
    /** The proxy of a class is in the package of that class. */
    @Test
    void anUnknownRequestOfSpringIsRefused() {
        ProxyFactory proxy = new ProxyFactory();
        proxy.setTargetClass(AbstractClientHttpRequest.class);
        proxy.setProxyTargetClass(true);
        String message = assertThrows(IllegalStateException.class,
                () -> ClientRedirects.takeOver((ClientHttpRequest) proxy.getProxy())).getMessage();
        assertTrue(message.contains("to another origin with " + AbstractClientHttpRequest.class.getName()), message);
    }
}
