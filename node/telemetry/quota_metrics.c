/* The metrics of quotas and pauses.  Only quotas that an administrator has set get a series with their
 * namespace, so clients cannot raise the cardinality. */
#include "node/telemetry/quota_metrics.h"

#include "common/codec/commands/admin.h"
#include "node/base/json.h"
#include "node/replica/context.h"
#include "statemachine/pause.h"
#include "statemachine/quota.h"

#define NAMESPACES_MAX 200

static void put_figures(struct text *out, const struct codec_node *rows, const char *name, const char *member,
                        const char *help)
{
    text_printf(out, "# HELP assent_%s %s\n# TYPE assent_%s gauge\n", name, help, name);
    for (uint32_t i = 0; i < codec_size(rows); i++) {
        const struct codec_node *row = codec_at(rows, i);
        const struct assent_bytes ns = codec_as_bytes(codec_get(row, "namespace"));
        for (enum quota_kind kind = 0; kind < QUOTA_KIND_NR; kind++) {
            const char *quota = quota_kind_name(kind);
            if (codec_as_uint(codec_get(codec_get(row, "limits"), quota)) == 0)
                continue;
            text_printf(out, "assent_%s{txn_namespace=\"", name);
            for (size_t k = 0; k < ns.size; k++) { /* it has no control characters */
                if (ns.base[k] == '\\' || ns.base[k] == '"')
                    text_char(out, '\\');
                text_char(out, (char)ns.base[k]);
            }
            text_printf(out, "\",quota=\"%s\"} %llu\n", quota,
                        (unsigned long long)codec_as_uint(codec_get(codec_get(row, member), quota)));
        }
    }
}

static void put_quotas(struct node *node, struct text *out)
{
    const struct command_session none = {.kind = SESSION_NONE};
    struct codec_writer w;
    struct codec_arena arena;
    struct result result;
    struct command_fields f = {&w, 0, QUERY_QUOTAS_LIMITED + 1};
    codec_writer_init(&w);
    codec_arena_init(&arena);
    command_begin(&w, QUERY_QUOTAS, &none, f.n);
    command_field_uint(&f, QUERY_QUOTAS_LIMIT, NAMESPACES_MAX);
    command_field_bool(&f, QUERY_QUOTAS_LIMITED, true);
    sm_set_query_time(node->sm, node_elapsed_us(node));
    if (result_decode(&arena, sm_query(node->sm, codec_written(&w)), &result) && result.code == ASSENT_OK) {
        const struct codec_node *rows = codec_get(result.data, "quotas");
        put_figures(out, rows, "quota_limit", "limits",
                    "Quotas of the first 200 namespaces that have any, by txn_namespace and quota.");
        put_figures(out, rows, "quota_usage", "usage", "Usage of each quota in assent_quota_limit.");
    }
    codec_arena_close(&arena);
    codec_writer_close(&w);
}

void quota_metrics_put(struct node *node, struct text *out)
{
    struct sm_pause pauses[SM_PAUSES_MAX];
    if (!node_sm_enter(node))
        return;
    put_quotas(node, out);
    text_cstr(out, "# HELP assent_quota_refusals_total Requests refused for a quota; read it on the leader.\n"
                   "# TYPE assent_quota_refusals_total counter\n");
    for (enum quota_kind kind = 0; kind < QUOTA_KIND_NR; kind++)
        text_printf(out, "assent_quota_refusals_total{quota=\"%s\"} %llu\n", quota_kind_name(kind),
                    (unsigned long long)sm_count_quota_refusals(node->sm, kind));
    text_printf(out,
                "# HELP assent_pauses URL prefixes and business types whose calls are paused.\n"
                "# TYPE assent_pauses gauge\nassent_pauses %u\n",
                sm_load_pauses(node->sm, pauses));
    node_sm_leave(node);
}
