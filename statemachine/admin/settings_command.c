/* Showing and changing the settings of the whole cluster. */
#include <stdio.h>

#include "common/codec/values.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/audit.h"
#include "statemachine/shared/settings.h"
#include "statemachine/shared/timer.h"
#include "statemachine/transactions/txn_index.h"

static int answer(struct apply *a, const struct settings *s)
{
    codec_map(a->out, a->level >= LEVEL_IN_DOUBT ? 3 : 2);
    codec_pair_uint(a->out, "retentionMs", s->retention_ms);
    codec_pair_uint(a->out, "auditRetentionMs", s->audit_retention_ms);
    if (a->level >= LEVEL_IN_DOUBT)
        codec_pair_bool(a->out, "presumeAbort", !names_lost(a->txn));
    return ASSENT_OK;
}

int query_settings(struct apply *a)
{
    struct settings s = settings_load(a->txn);
    return answer(a, &s);
}

/* Setting the same retention again applies one that was shortened below LEVEL_RETENTION_FREES. */
static void apply_retention(struct apply *a, uint64_t retention_ms)
{
    const uint64_t before_ms = settings_load(a->txn).retention_ms;
    if (a->level < LEVEL_RETENTION_FREES) {
        if (a->level >= LEVEL_RETENTION_SHORTENED && retention_ms < before_ms)
            settings_save_shortened_us(a->txn, a->now_us);
    } else if (arg_present(a->command, SETTINGS_PUT_RETENTION_MS) && retention_ms <= before_ms) {
        settings_save_shortened_us(a->txn, 0);
        timer_set_removal(a, a->now_us, TIMER_SHORTEN, (struct assent_bytes){NULL, 0});
    }
}

/* Set what is given, leave the rest.  New times also apply to what has ended already. */
int settings_put(struct apply *a)
{
    const struct command *c = a->command;
    struct settings s = settings_load(a->txn);
    struct assent_bytes why = arg_bytes(c, SETTINGS_PUT_REASON);
    s.retention_ms = arg_uint(c, SETTINGS_PUT_RETENTION_MS, s.retention_ms);
    s.audit_retention_ms = arg_uint(c, SETTINGS_PUT_AUDIT_RETENTION_MS, s.audit_retention_ms);
    if (why.size == 0)
        return refuse(a, ASSENT_INVALID, "reason: say why");
    if (s.retention_ms < RETENTION_MS_MIN)
        return refuse(a, ASSENT_INVALID, "retentionMs: at least a minute");
    if (s.audit_retention_ms < AUDIT_RETENTION_MS_MIN)
        return refuse(a, ASSENT_INVALID, "auditRetentionMs: at least a day");
    if (a->level >= LEVEL_DOUBTS_SETTLED_FIRST && arg_bool(c, SETTINGS_PUT_PRESUME_ABORT, false) &&
        names_lost(a->txn) && txn_count_outcome(a->txn, NULL, TXN_OUTCOME_IN_DOUBT) > 0)
        return refuse(a, ASSENT_CONFLICT,
                      "presumeAbort: first settle the in-doubt transactions of all namespaces");
    apply_retention(a, s.retention_ms);
    settings_save(a->txn, &s);
    const char *presume = "";
    if (arg_present(c, SETTINGS_PUT_PRESUME_ABORT)) {
        const bool on = arg_bool(c, SETTINGS_PUT_PRESUME_ABORT, false);
        names_set_lost(a->txn, !on);
        presume = on ? ", presumeAbort true" : ", presumeAbort false";
    }
    char text[AUDIT_REASON_BYTES_MAX + 128];
    why = text_cut(why, AUDIT_REASON_BYTES_MAX - 100);
    snprintf(text, sizeof(text), "retentionMs %llu, auditRetentionMs %llu%s: %.*s",
             (unsigned long long)s.retention_ms, (unsigned long long)s.audit_retention_ms, presume,
             (int)why.size, (const char *)why.base);
    struct audit entry = {
        .by = arg_bytes(c, SETTINGS_PUT_BY), .act = bytes_of("settings"), .reason = bytes_of(text)};
    audit_put(a, &entry);
    audit_look(a);
    return answer(a, &s);
}
