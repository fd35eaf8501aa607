/* Pausing and resuming the calls to a URL prefix or of a business type (statemachine/pause.h).
 *
 *   META "pauses"           -> each struct sm_pause, oldest first
 *   META "pauses_revision"  -> token of the last change; the executor polls this small row */
#include "statemachine/pause.h"

#include <stdlib.h>

#include "common/codec/mask.h"
#include "statemachine/admin/call_limits.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/audit.h"

static_assert((int)PAUSE_TARGET == (int)CALL_LIMIT_PREFIX, "one function reads both prefixes");

static const char pauses_key[] = "pauses";
static const char revision_key[] = "pauses_revision";

static uint32_t load_pauses(struct store_txn *store, struct sm_pause *out)
{
    struct assent_bytes row;
    uint32_t n = 0;
    if (!store_get(store, STORE_META, bytes_of(pauses_key), &row))
        return 0;
    for (; row.size > 0; n++) {
        assert(n < SM_PAUSES_MAX);
        out[n].is_prefix = row_take_u8(&row) != 0;
        out[n].since_us = (int64_t)row_take_u64(&row);
        out[n].target = row_take_bytes(&row);
        out[n].ns = row_take_bytes(&row);
        out[n].by = row_take_bytes(&row);
        out[n].reason = row_take_bytes(&row);
    }
    return n;
}

void pauses_renew_revision(struct apply *a)
{
    struct store_key revision = {.size = 0};
    key_u64(&revision, a->token);
    store_put(a->txn, STORE_META, bytes_of(revision_key), key_bytes(&revision));
}

static void save_pauses(struct apply *a, const struct sm_pause *pauses, uint32_t n)
{
    size_t size = 1;
    for (const struct sm_pause *p = pauses; p < pauses + n; p++)
        size += 1 + 8 + row_bytes_size(p->target) + row_bytes_size(p->ns) + row_bytes_size(p->by) +
                row_bytes_size(p->reason);
    struct row_writer w = {malloc(size), 0, size};
    assert(w.base != NULL);
    for (const struct sm_pause *p = pauses; p < pauses + n; p++) {
        row_put_u8(&w, p->is_prefix);
        row_put_u64(&w, (uint64_t)p->since_us);
        row_put_bytes(&w, p->target);
        row_put_bytes(&w, p->ns);
        row_put_bytes(&w, p->by);
        row_put_bytes(&w, p->reason);
    }
    store_put(a->txn, STORE_META, bytes_of(pauses_key), row_written(&w));
    free(w.base);
    pauses_renew_revision(a);
}

uint64_t sm_pauses_revision(struct sm *sm)
{
    struct assent_bytes row;
    return store_get(sm_read(sm), STORE_META, bytes_of(revision_key), &row) ? row_take_u64(&row) : 0;
}

uint32_t sm_load_pauses(struct sm *sm, struct sm_pause out[SM_PAUSES_MAX])
{
    return load_pauses(sm_read(sm), out);
}

static void write_pause(struct codec_writer *out, const struct sm_pause *p)
{
    codec_map(out, p->is_prefix ? 4 : 5);
    if (!p->is_prefix)
        codec_pair_text(out, "namespace", p->ns);
    codec_pair_text(out, p->is_prefix ? "prefix" : "businessType", p->target);
    codec_pair_int(out, "sinceUs", p->since_us);
    codec_pair_text(out, "by", p->by);
    codec_pair_text(out, "reason", p->reason);
}

/* Pausing what is paused changes nothing, and returns the existing pause. */
static int change_pause(struct apply *a, bool is_prefix, bool pause)
{
    char prefix[CALL_LIMIT_PREFIX_BYTES_MAX + 1];
    uint8_t reason[AUDIT_REASON_BYTES_MAX];
    struct sm_pause pauses[SM_PAUSES_MAX];
    const int rv = is_prefix ? call_limit_parse_prefix(a, prefix) : ASSENT_OK;
    if (rv != ASSENT_OK)
        return rv;
    const struct sm_pause given = {.is_prefix = is_prefix,
                                   .target =
                                       is_prefix ? bytes_of(prefix) : arg_bytes(a->command, PAUSE_TARGET),
                                   .ns = is_prefix ? bytes_of("") : a->command->session.ns,
                                   .by = arg_bytes(a->command, PAUSE_BY),
                                   .reason = mask_credentials(arg_bytes(a->command, PAUSE_REASON), reason),
                                   .since_us = a->wall_us};
    const uint32_t n = load_pauses(a->txn, pauses);
    uint32_t at = n, held = 0;
    for (uint32_t i = 0; i < n; i++) {
        const bool same_owner = pauses[i].is_prefix == is_prefix && bytes_equal(pauses[i].ns, given.ns);
        held += same_owner;
        at = same_owner && bytes_equal(pauses[i].target, given.target) ? i : at;
    }
    if (!pause && at == n)
        return refuse(a, ASSENT_NOT_FOUND, "%.*s is not paused", (int)given.target.size,
                      (const char *)given.target.base);
    if (pause && at == n && !share_admits(SM_PAUSES_LIMIT, n, held))
        return refuse(a, ASSENT_LIMIT, "there are %u pauses already", n);
    write_pause(a->out, at < n ? &pauses[at] : &given);
    if (pause && at < n)
        return ASSENT_OK;
    if (pause)
        pauses[n] = given;
    else
        memmove(pauses + at, pauses + at + 1, (n - at - 1) * sizeof *pauses);
    save_pauses(a, pauses, pause ? n + 1 : n - 1);
    audit_act(a, command_schema(a->command->type)->name, (struct assent_bytes){NULL, 0}, given.target,
              PAUSE_BY);
    return ASSENT_OK;
}

int call_pause(struct apply *a)
{
    return change_pause(a, true, true);
}

int call_resume(struct apply *a)
{
    return change_pause(a, true, false);
}

int business_pause(struct apply *a)
{
    return change_pause(a, false, true);
}

int business_resume(struct apply *a)
{
    return change_pause(a, false, false);
}

/* Without a role for all namespaces, a caller sees only the business types of the request's namespace. */
int query_pauses(struct apply *a)
{
    struct sm_pause pauses[SM_PAUSES_MAX];
    const uint32_t n = load_pauses(a->txn, pauses);
    uint32_t shown = 0;
    for (uint32_t i = 0; i < n; i++)
        if (a->reader >= ROLE_VIEWER ||
            (!pauses[i].is_prefix && bytes_equal(pauses[i].ns, a->command->session.ns)))
            pauses[shown++] = pauses[i];
    codec_map(a->out, 1);
    codec_cstr(a->out, "pauses");
    codec_list(a->out, shown);
    for (uint32_t i = 0; i < shown; i++)
        write_pause(a->out, &pauses[i]);
    return ASSENT_OK;
}
