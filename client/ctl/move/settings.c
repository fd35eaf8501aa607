/* Copies what operators have set, by the routes that they use, so the target's audit log has each change. */
#include <stdio.h>
#include <string.h>

#include "client/ctl/move/mover.h"

/* Takes `body`. */
static void change_target(struct mover *m, const char *path, json_t *body)
{
    (void)json_object_set_new(body, "reason", json_string("namespace move"));
    json_decref(mover_send(m, &m->target, "POST", path, mover_add_record(m, body)));
}

static void copy_retention(struct mover *m)
{
    json_t *source = mover_send(m, &m->source, "GET", "/settings", NULL);
    json_t *target = mover_send(m, &m->target, "GET", "/settings", NULL);
    const json_int_t retention_ms = mover_get_number(source, "retentionMs");
    if (m->code == EXIT_DONE && retention_ms > mover_get_number(target, "retentionMs")) {
        mover_say(m, "the target's retention rises to the source's %lld minutes", retention_ms / 60000);
        if (!m->dry_run)
            change_target(m, "/settings",
                          json_pack("{sssI}", "by", "assentctl", "retentionMs", retention_ms));
    }
    json_decref(target);
    json_decref(source);
}

void move_copy_limits(struct mover *m)
{
    copy_retention(m);
    json_t *source = mover_send(m, &m->source, "GET", "/call-limits", NULL);
    json_t *target = mover_send(m, &m->target, "GET", "/call-limits", NULL);
    const json_t *limits = json_object_get(source, "limits");
    for (size_t i = 0; m->code == EXIT_DONE && i < json_array_size(limits); i++) {
        const char *prefix = mover_get_text(json_array_get(limits, i), "prefix");
        if (json_object_get(m->without, prefix) != NULL ||
            mover_find_row(json_object_get(target, "limits"), "prefix", prefix) != NULL)
            continue;
        mover_say(m, "the target gets the call limit of %s", prefix);
        if (!m->dry_run)
            change_target(m, "/call-limits", json_copy(json_array_get(limits, i)));
    }
    json_decref(target);
    json_decref(source);
}

static void copy_quota(struct mover *m)
{
    json_t *source = mover_send(m, &m->source, "GET", "/quota", NULL);
    json_t *target = mover_send(m, &m->target, "GET", "/quota", NULL);
    if (m->code == EXIT_DONE &&
        !json_equal(json_object_get(source, "limits"), json_object_get(target, "limits")))
        change_target(m, "/quota", json_copy(json_object_get(source, "limits")));
    json_decref(target);
    json_decref(source);
}

static bool is_own_type(const struct mover *m, const json_t *pause)
{
    return json_object_get(pause, "businessType") != NULL &&
           strcmp(mover_get_text(pause, "namespace"), m->source.ctl.ns) == 0;
}

/* Apply `verb` to each business type of the namespace that `pauses` has and `others` lacks. */
static void change_types(struct mover *m, const json_t *pauses, const json_t *others, const char *verb)
{
    for (size_t i = 0; i < json_array_size(pauses); i++) {
        const char *type = mover_get_text(json_array_get(pauses, i), "businessType");
        char escaped[512] = "", path[1024];
        bool skip = !is_own_type(m, json_array_get(pauses, i)) || !api_escape(escaped, sizeof escaped, type);
        for (size_t k = 0; k < json_array_size(others); k++)
            skip = skip || (is_own_type(m, json_array_get(others, k)) &&
                            strcmp(mover_get_text(json_array_get(others, k), "businessType"), type) == 0);
        (void)snprintf(path, sizeof path, "/business/%s/%s", escaped, verb);
        if (!skip)
            change_target(m, path, json_object());
    }
}

void move_copy_restrictions(struct mover *m)
{
    copy_quota(m);
    json_t *source = mover_send(m, &m->source, "GET", "/pauses", NULL);
    json_t *target = mover_send(m, &m->target, "GET", "/pauses", NULL);
    const json_t *wanted = json_object_get(source, "pauses"), *present = json_object_get(target, "pauses");
    change_types(m, wanted, present, "pause");
    change_types(m, present, wanted, "resume");
    for (size_t i = 0; m->code == EXIT_DONE && i < json_array_size(wanted); i++) {
        const char *prefix = mover_get_text(json_array_get(wanted, i), "prefix");
        if (prefix[0] == '\0' || json_object_get(m->without, prefix) != NULL ||
            mover_find_row(present, "prefix", prefix) != NULL)
            continue;
        mover_say(m, "the target pauses its calls to %s, as the source does", prefix);
        change_target(m, "/calls/pause", json_pack("{ss}", "prefix", prefix));
    }
    json_decref(target);
    json_decref(source);
}
