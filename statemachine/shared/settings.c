/* Settings of the whole cluster: how long what has ended is kept. */
#include "statemachine/shared/settings.h"

#include "statemachine/store/row.h"

#define SETTINGS_FORMAT 1

static const char settings_key[] = "settings";

struct settings settings_load(struct store_txn *store)
{
    struct settings s = {RETENTION_MS_DEFAULT, AUDIT_RETENTION_MS_DEFAULT};
    struct assent_bytes row;
    if (!store_get(store, STORE_META, bytes_of(settings_key), &row))
        return s;
    uint8_t format = row_take_u8(&row);
    assert(format == SETTINGS_FORMAT);
    s.retention_ms = row_take_u64(&row);
    s.audit_retention_ms = row_take_u64(&row);
    assert(row.size == 0);
    return s;
}

void settings_save(struct store_txn *store, const struct settings *s)
{
    uint8_t room[17];
    struct row_writer w = {room, 0, sizeof(room)};
    row_put_u8(&w, SETTINGS_FORMAT);
    row_put_u64(&w, s->retention_ms);
    row_put_u64(&w, s->audit_retention_ms);
    store_put(store, STORE_META, bytes_of(settings_key), row_written(&w));
}

static const char shortened_key[] = "retention_shortened";

int64_t settings_load_shortened_us(struct store_txn *store)
{
    struct assent_bytes row;
    return store_get(store, STORE_META, bytes_of(shortened_key), &row) ? (int64_t)row_take_u64(&row) : 0;
}

void settings_save_shortened_us(struct store_txn *store, int64_t time_us)
{
    uint8_t bytes[8];
    struct row_writer w = {bytes, 0, sizeof bytes};
    row_put_u64(&w, (uint64_t)time_us);
    store_put(store, STORE_META, bytes_of(shortened_key), row_written(&w));
}
