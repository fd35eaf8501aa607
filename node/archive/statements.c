/* Calls the SQL of the archive.  The state machine admits only schema names that need no escaping. */
#include "node/archive/statements.h"

#include <assert.h>
#include <inttypes.h>

#include "node/databases/owner_access.h"

/* A write that takes longer may still commit; the next one then finds its records there. */
#define TIMEOUT_MS     15000
#define CALL_BYTES_MAX 512

static const uint8_t install_sql[] = {
#embed "schema.sql" suffix(, )
#embed "functions.sql"
};
static const char grant_reads_sql[] = OWNER_ACCESS_GRANT(
    "n.nspname = current_setting('assent.schema') and c.relname ~ "
    "'^(meta|streams|gaps|partitions|keys|(transactions|branches|events|audit)(_[0-9]{8})?)$'");

static struct assent_bytes get_bytes(const struct text *text)
{
    return (struct assent_bytes){(const uint8_t *)text->base, text->size};
}

static struct databases_request *run_text(struct databases *db, const struct sm_archive *archive,
                                          const struct text *sql, const struct assent_bytes *args,
                                          uint32_t n_args, databases_cb cb, void *data)
{
    const struct assent_bytes statement = get_bytes(sql);
    assert(!sql->overflow);
    return databases_run(db, archive->resource, &statement, 1, args, n_args, 1, TIMEOUT_MS, cb, data);
}

struct databases_request *archive_install_schema(struct databases *db, const struct sm_archive *archive,
                                                 bool may_create, databases_cb cb, void *data)
{
    char buffer[CALL_BYTES_MAX + sizeof install_sql + sizeof grant_reads_sql];
    struct text sql = TEXT_IN(buffer);
    const int size = (int)archive->schema.size;
    const char *schema = (const char *)archive->schema.base;
    text_printf(&sql,
                "select set_config('search_path', '\"%.*s\", pg_temp', true), "
                "set_config('assent.schema', '%.*s', true), set_config('assent.owner', '%" PRId64
                "', true), set_config('assent.written', '%d', true);\n",
                size, schema, size, schema, (int64_t)archive->owner, !may_create);
    text_put(&sql, (const char *)install_sql, sizeof install_sql);
    text_cstr(&sql, grant_reads_sql);
    return run_text(db, archive, &sql, NULL, 0, cb, data);
}

/* Write the call of a function up to its first argument, which is the owner. */
static void begin_call(struct text *sql, const struct sm_archive *archive, const char *function)
{
    text_printf(sql, "select * from \"%.*s\".%s(%" PRId64, (int)archive->schema.size,
                (const char *)archive->schema.base, function, (int64_t)archive->owner);
}

struct databases_request *archive_write_batch(struct databases *db, const struct sm_archive *archive,
                                              const struct archive_batch *batch, databases_cb cb, void *data)
{
    char buffer[CALL_BYTES_MAX];
    struct text sql = TEXT_IN(buffer);
    const struct assent_bytes tables[] = {
        get_bytes(&batch->tables[SM_RECORD_TRANSACTION]), get_bytes(&batch->tables[SM_RECORD_BRANCH]),
        get_bytes(&batch->tables[SM_RECORD_EVENT]), get_bytes(&batch->tables[SM_RECORD_AUDIT])};
    static_assert(sizeof tables / sizeof tables[0] == SM_RECORD_NR, "every kind has an argument");
    begin_call(&sql, archive, "write_batch");
    text_printf(&sql, ", %" PRIu64 ", %" PRIu64 ", %" PRIu64 ", %" PRIu64 ", %" PRIu64 ", $1, $2, $3, $4)",
                archive->stream, archive->previous_stream, archive->settled, batch->first, batch->end);
    return run_text(db, archive, &sql, tables, SM_RECORD_NR, cb, data);
}

struct databases_request *archive_drop_week(struct databases *db, const struct sm_archive *archive,
                                            int64_t now_us, databases_cb cb, void *data)
{
    char buffer[CALL_BYTES_MAX];
    struct text sql = TEXT_IN(buffer);
    assert(archive->retention_days > 0);
    begin_call(&sql, archive, "drop_expired_week");
    text_printf(&sql, ", %" PRIu64 ", %" PRId64 ")", archive->retention_days, now_us);
    return run_text(db, archive, &sql, NULL, 0, cb, data);
}
