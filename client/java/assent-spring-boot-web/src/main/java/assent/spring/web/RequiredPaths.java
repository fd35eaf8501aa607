package assent.spring.web;

import jakarta.servlet.http.HttpServletRequest;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.util.AntPathMatcher;
import org.springframework.util.StringUtils;

/**
 * The paths that accept a request only within its caller's transaction: {@code assent.propagation.required}, which needs
 * {@code assent.propagation.join}. Paths are compared decoded, without the context path, matrix parameters or a trailing slash.
 */
public final class RequiredPaths {
    private final AntPathMatcher matcher = new AntPathMatcher();
    private final List<String> patterns;

    public RequiredPaths(List<String> entries) {
        for (String entry : entries) {
            if (!entry.matches("(?!.*/\\.[*+])/[^{}?\\\\\\[\\]^|]*(?<!\\$)")) { // it would never match
                throw new IllegalArgumentException("assent.propagation.required: '" + entry + "' is not a path such as /credit "
                        + "or /accounts/*/credit, in which * matches within a segment and ** any number of segments");
            }
        }
        patterns = entries.stream()
                .flatMap(path -> Stream.of(normalize(path, segment -> segment), normalize(path, RequiredPaths::decode)))
                .distinct().toList();
    }

    /**
     * The container chooses the servlet by the path after resolving dot segments, and Spring chooses the handler by the path as
     * it was sent, below that of its servlet. Each of these counts.
     */
    public boolean matches(HttpServletRequest request) {
        if (patterns.isEmpty()) {
            return false;
        }
        String below = request.getPathInfo() == null ? "" : request.getPathInfo();
        String sent = normalize(request.getRequestURI(), RequiredPaths::decode);
        String routed = removePrefix(sent, normalize(request.getContextPath(), RequiredPaths::decode));
        Predicate<String> isListed = path -> patterns.stream().anyMatch(pattern -> matcher.match(pattern, path));
        return Stream.of(routed, below.isEmpty() ? routed : removePrefix(routed, request.getServletPath()),
                        normalize(request.getServletPath() + below, segment -> segment)).distinct().anyMatch(isListed);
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
