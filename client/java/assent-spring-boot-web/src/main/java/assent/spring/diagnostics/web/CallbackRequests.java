package assent.spring.diagnostics.web;

import assent.jta.internal.Jdbc;
import jakarta.servlet.http.HttpServletRequest;
import org.springframework.web.context.request.RequestContextHolder;
import org.springframework.web.context.request.ServletRequestAttributes;

/** A {@code RequestContextListener} shows a callback the cluster's request in place of its step's. */
public final class CallbackRequests {
    private CallbackRequests() {
    }

    /** Reports reads of what a user would have sent. The listener clears the thread when the request ends. */
    public static void watchReads(Runnable report) {
        if (RequestContextHolder.getRequestAttributes() instanceof ServletRequestAttributes own) {
            RequestContextHolder.setRequestAttributes(new ServletRequestAttributes(
                    Jdbc.createProxy(HttpServletRequest.class, (self, method, args) -> {
                        if (method.getName().matches("get(?:Header|Parameter|Cookies|UserPrincipal|RemoteUser).*")) {
                            report.run();
                        }
                        return Jdbc.forward(own.getRequest(), method, args);
                    }), own.getResponse()));
        }
    }
}
