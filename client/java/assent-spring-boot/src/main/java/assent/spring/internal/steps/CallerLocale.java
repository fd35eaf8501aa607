package assent.spring.internal.steps;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.Locale;
import java.util.TimeZone;
import org.springframework.context.i18n.LocaleContext;
import org.springframework.context.i18n.LocaleContextHolder;
import org.springframework.context.i18n.SimpleTimeZoneAwareLocaleContext;

/** Gives a callback the locale and time zone of its step's request, on which dates and texts may depend. */
public final class CallerLocale {
    private CallerLocale() {
    }

    public static void store(ObjectNode payload) {
        if (!LocaleContextHolder.getLocale().equals(LocaleContextHolder.getLocale(null))) {
            payload.put("locale", LocaleContextHolder.getLocale().toLanguageTag());
        }
        if (!LocaleContextHolder.getTimeZone().equals(LocaleContextHolder.getTimeZone(null))) {
            payload.put("timeZone", LocaleContextHolder.getTimeZone().getID());
        }
    }

    /** Returns what gives the thread its own context back. */
    public static Runnable restore(JsonNode payload) {
        LocaleContext own = LocaleContextHolder.getLocaleContext();
        LocaleContextHolder.setLocaleContext(new SimpleTimeZoneAwareLocaleContext(
                payload.has("locale") ? Locale.forLanguageTag(payload.path("locale").asText()) : null,
                payload.has("timeZone") ? TimeZone.getTimeZone(payload.path("timeZone").asText()) : null));
        return () -> LocaleContextHolder.setLocaleContext(own);
    }
}
