package assent.spring.web;

import assent.client.internal.Warnings;
import jakarta.servlet.http.HttpServletRequest;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.util.AntPathMatcher;
import org.springframework.util.StringUtils;

/** The paths that accept a request only within its caller's transaction: {@code assent.propagation.required}. */
final class RequiredPaths {
    private final AntPathMatcher matcher = new AntPathMatcher();
    private final List<String> patterns;

    RequiredPaths(List<String> entries) {
        for (String entry : entries) {
            if (!entry.matches("(?!.*/\\.[*+])/[^{}?\\\\\\[\\]^|]*")) { // it would never match, and so protect nothing
                throw new IllegalArgumentException("assent.propagation.required: '" + entry + "' is not a path such as /credit "
                        + "or /accounts/*/credit, in which * matches within a segment and ** any number of segments");
            }
        }
        this.patterns = entries.stream()
                .flatMap(entry -> Stream.of(normalize(entry, segment -> segment), normalize(entry, RequiredPaths::decode)))
                .distinct().toList();
    }

    boolean isEmpty() {
        return patterns.isEmpty();
    }

    /**
     * The container chooses the servlet by the path after resolving dot segments, and Spring chooses the handler by the path as
     * it was sent, below that of its servlet. Each of these counts.
     */
    boolean matches(HttpServletRequest request) {
        if (patterns.isEmpty()) {
            return false;
        }
        String below = request.getPathInfo() == null ? "" : request.getPathInfo();
        String sent = normalize(request.getRequestURI(), RequiredPaths::decode);
        String routed = removePrefix(sent, normalize(request.getContextPath(), RequiredPaths::decode));
        boolean isRequired = Stream.of(routed, below.isEmpty() ? routed : removePrefix(routed, request.getServletPath()),
                        normalize(request.getServletPath() + below, segment -> segment)).distinct().anyMatch(this::isListed);
        if (!isRequired && !sent.equals(routed) && isListed(sent)) { // a route may repeat the context path
            Warnings.SPRING.logOnce("An entry of assent.propagation.required seems to include the context path {0}, and so "
                    + "protects nothing. Remove that prefix", request.getContextPath());
        }
        return isRequired;
    }

    private boolean isListed(String path) {
        return patterns.stream().anyMatch(pattern -> matcher.match(pattern, path));
    }

    /** Without empty segments, and so without a trailing slash. */
    private static String normalize(String path, UnaryOperator<String> decoder) {
        return Stream.of(path.split("/")).map(decoder).filter(segment -> !segment.isEmpty())
                .collect(Collectors.joining("/", "/", ""));
    }

    private static String removePrefix(String path, String prefix) {
        return path.equals(prefix) ? "/" : path.startsWith(prefix + "/") ? path.substring(prefix.length()) : path;
    }

    /** Drops the matrix parameters. An encoded slash does not end its segment. */
    private static String decode(String segment) {
        String name = segment.replaceFirst(";.*", "");
        try {
            return StringUtils.uriDecode(name, StandardCharsets.UTF_8).replace("/", "%2F");
        } catch (IllegalArgumentException e) {
            return name;
        }
    }
}
