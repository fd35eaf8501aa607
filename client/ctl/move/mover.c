/* Sends the requests of a move, and prints its messages. */
#include "client/ctl/move/mover.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "common/wrap.h"

#define RETRY_PAUSE_MS 50
#define LINE_BYTES     4096

const char *mover_get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

json_int_t mover_get_number(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

bool mover_has_status(const struct side *side, const char *status)
{
    return strcmp(mover_get_text(side->state, "status"), status) == 0;
}

/* Without an Idempotency-Key, whose stored response would belong to the namespace that moves. */
void mover_try(const struct ctl *ctl, const char *method, const char *path, json_t *body, struct answer *a)
{
    char full[LINE_BYTES];
    char *text = body != NULL ? json_dumps(body, JSON_COMPACT) : NULL;
    const int64_t until = ctl_now_ms() + ctl->timeout_ms;
    (void)snprintf(full, sizeof full, "/api/v1%s", path);
    api_call(ctl, method, full, text, true, a);
    while (a->code == EXIT_UNKNOWN && ctl_now_ms() < until) {
        api_close(a);
        ctl_pause(RETRY_PAUSE_MS);
        api_call(ctl, method, full, text, true, a);
    }
    free(text);
    json_decref(body);
}

json_t *mover_send(struct mover *m, const struct side *side, const char *method, const char *path,
                   json_t *body)
{
    struct answer a;
    if (m->code != EXIT_DONE) {
        json_decref(body);
        return NULL;
    }
    mover_try(&side->ctl, method, path, body, &a);
    json_t *data = json_incref(a.data);
    if (a.code != EXIT_DONE) {
        char message[sizeof a.message];
        const char *advice = strstr(a.message, "its last move") != NULL ? "; is another run under way?"
                             : strcmp(a.error, "NO_ROUTE") == 0         ? "; upgrade it first"
                             : strcmp(a.error, "UNSUPPORTED") == 0      ? "; finish its upgrade first"
                             : strcmp(a.error, "UNAUTHENTICATED") == 0 && side == &m->target
                                 ? "; give --to-token-file"
                                 : "";
        (void)snprintf(message, sizeof message, "the %s: %.900s%s", side->name, a.message, advice);
        memcpy(a.message, message, sizeof message);
        m->code = show_failure(&side->ctl, &a);
    } else if (data == NULL) {
        mover_fail(m, "the response of the %s cannot be read", side->name);
    }
    api_close(&a);
    return data;
}

json_t *mover_list(struct mover *m, const struct side *side, const char *path, const char *list)
{
    json_t *rows = json_array();
    char next[LINE_BYTES];
    (void)snprintf(next, sizeof next, "%s?limit=1000", path);
    for (bool more = true; more;) {
        json_t *page = mover_send(m, side, "GET", next, NULL);
        (void)json_array_extend(rows, json_object_get(page, list));
        (void)snprintf(next, sizeof next, "%s?limit=1000&after=", path);
        more = mover_get_text(page, "next")[0] != '\0' &&
               api_escape(next, sizeof next, mover_get_text(page, "next"));
        json_decref(page);
    }
    return rows;
}

json_t *mover_find_row(const json_t *rows, const char *key, const char *text)
{
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (json_object_get(json_array_get(rows, i), key) != NULL &&
            strcmp(mover_get_text(json_array_get(rows, i), key), text) == 0)
            return json_array_get(rows, i);
    return NULL;
}

bool mover_has_text(const json_t *list, const json_t *text)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_equal(json_array_get(list, i), text))
            return true;
    return false;
}

json_t *mover_add_record(const struct mover *m, json_t *body)
{
    (void)json_object_update(body, m->record);
    return body;
}

/* Names from the clusters may hold what a terminal would interpret. */
__attribute__((format(printf, 3, 0))) static void print_wrapped(FILE *out, const char *prefix,
                                                                const char *format, va_list args)
{
    char line[LINE_BYTES], clean[LINE_BYTES];
    (void)vsnprintf(line, sizeof line, format, args);
    text_clean(clean, sizeof clean, bytes_of(line));
    (void)fputs(prefix, out);
    wrap_print(out, clean, (int)strlen(prefix), clean[0] == '-' ? 2 : (int)strlen(prefix));
    (void)fflush(out);
}

void mover_say(const struct mover *m, const char *format, ...)
{
    va_list args;
    if (m->source.ctl.json)
        return;
    va_start(args, format);
    print_wrapped(stdout, "", format, args);
    va_end(args);
}

void mover_fail(struct mover *m, const char *format, ...)
{
    va_list args;
    if (m->code != EXIT_DONE)
        return;
    m->code = EXIT_REFUSED;
    va_start(args, format);
    print_wrapped(stderr, "assentctl: ", format, args);
    va_end(args);
}
