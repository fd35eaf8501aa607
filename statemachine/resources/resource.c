/* Registered databases and brokers: put, ask; and what the leader reads of them. */
#include "statemachine/resources/resource.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/codec/broker_url.h"
#include "common/codec/prepared.h"
#include "common/codec/values.h"
#include "statemachine/resources/owner.h"
#include "statemachine/shared/apply_admin.h"
#include "statemachine/shared/archive_queue.h"
#include "statemachine/shared/audit.h"
#include "statemachine/store/row.h"

enum { RESOURCE_FORMAT = 1 };
/* The leader looks into every one of them every few seconds. */
#define RESOURCES_MAX      256
#define LIST_LIMIT_DEFAULT 100u
#define POOL_DEFAULT       16u
#define SERVERS_MAX        8 /* in one address */
/* Room for ports that the address did not name. */
#define ADDRESS_ROOM (NODE_ADDRESS_BYTES_MAX + SERVERS_MAX * sizeof(":65535"))

static const struct kind {
    const char *name;
    uint32_t port;
} kinds[] = {{"postgresql", 5432}, {"mariadb", 3306}, {"mysql", 3306}, {NULL, 0}};

/* ---- the rows ---- */

/* Texts in the order of the row. */
static const size_t texts[] = {
    offsetof(struct sm_resource, name),
    offsetof(struct sm_resource, kind),
    offsetof(struct sm_resource, address),
    offsetof(struct sm_resource, database),
    offsetof(struct sm_resource, user),
    offsetof(struct sm_resource, password_file),
    offsetof(struct sm_resource, password_variable),
    offsetof(struct sm_resource, tls),
    offsetof(struct sm_resource, sasl),
    offsetof(struct sm_resource, virtual_host),
    offsetof(struct sm_resource, fencing), /* only if it is set */
};
#define TEXTS        (sizeof(texts) / sizeof(texts[0]))
#define BROKER_TEXTS 3 /* the last ones, which only the row of a broker has */

static struct assent_bytes text_of(const struct sm_resource *r, size_t i)
{
    struct assent_bytes text;
    memcpy(&text, (const char *)r + texts[i], sizeof(text));
    return text;
}

/* Do they say the same of the database? */
static bool resource_same(const struct sm_resource *a, const struct sm_resource *b)
{
    size_t i = 0;
    while (i < TEXTS && bytes_equal(text_of(a, i), text_of(b, i)))
        i++;
    return i == TEXTS && a->pool == b->pool;
}

static struct store_key resource_key(struct assent_bytes name)
{
    struct store_key k;
    key_init(&k);
    key_tail(&k, name);
    return k;
}

static struct sm_resource resource_decode(struct assent_bytes row, int64_t *changed_us)
{
    struct sm_resource r = {0};
    uint8_t format = row_take_u8(&row);
    assert(format == RESOURCE_FORMAT);
    r.revision = row_take_u64(&row);
    *changed_us = (int64_t)row_take_u64(&row);
    r.pool = row_take_u32(&row);
    for (size_t i = 0; i < TEXTS && row.size > 0; i++) {
        struct assent_bytes text = row_take_bytes(&row);
        memcpy((char *)&r + texts[i], &text, sizeof(text));
    }
    assert(row.size == 0);
    return r;
}

static void resource_save(struct apply *a, const struct sm_resource *r)
{
    const size_t count = sm_resource_is_broker(r) ? TEXTS - (r->fencing.size == 0) : TEXTS - BROKER_TEXTS;
    size_t room = 1 + 8 + 8 + 4;
    for (size_t i = 0; i < count; i++)
        room += row_bytes_size(text_of(r, i));
    struct row_writer w = {malloc(room), 0, room};
    assert(w.base != NULL);
    row_put_u8(&w, RESOURCE_FORMAT);
    row_put_u64(&w, r->revision);
    row_put_u64(&w, (uint64_t)a->now_us);
    row_put_u32(&w, r->pool);
    for (size_t i = 0; i < count; i++)
        row_put_bytes(&w, text_of(r, i));
    struct store_key k = resource_key(r->name);
    store_put(a->txn, STORE_RESOURCES, key_bytes(&k), row_written(&w));
    free(w.base);
}

bool resource_load(struct store_txn *txn, struct assent_bytes name, struct sm_resource *out)
{
    struct assent_bytes row;
    int64_t changed_us;
    if (name.size == 0 || name.size > RESOURCE_NAME_BYTES_MAX)
        return false;
    struct store_key k = resource_key(name);
    if (!store_get(txn, STORE_RESOURCES, key_bytes(&k), &row))
        return false;
    *out = resource_decode(row, &changed_us);
    return true;
}

void resource_delete(struct store_txn *txn, struct assent_bytes name)
{
    struct store_key k = resource_key(name);
    store_del(txn, STORE_RESOURCES, key_bytes(&k));
    owner_delete(txn, name);
}

/* ---- the tag ---- */

static const char tag_key[] = "resources_tag";

uint64_t resources_tag(struct store_txn *txn)
{
    struct assent_bytes row;
    return store_get(txn, STORE_META, bytes_of(tag_key), &row) ? row_take_u64(&row) : 0;
}

/* A restore keeps the identity, so the tag is the same even if the backup is older than the first resource. */
static void tag_take(struct apply *a)
{
    uint8_t room[8];
    struct row_writer w = {room, 0, sizeof(room)};
    const uint64_t source = a->level >= LEVEL_IDENTITY_TAGS ? names_load_identity(a->txn) : a->names.draw;
    const uint64_t tag = source & ((UINT64_C(1) << PREPARED_TAG_BITS) - 1);
    if (resources_tag(a->txn) != 0)
        return;
    row_put_u64(&w, tag != 0 ? tag : 1); /* no draw: a state machine under test */
    store_put(a->txn, STORE_META, bytes_of(tag_key), row_written(&w));
}

/* ---- reading what somebody asks for ---- */

static bool host_ok(struct assent_bytes host)
{
    if (host.size > 2 && host.base[0] == '[' && host.base[host.size - 1] == ']')
        return values_check_characters((struct assent_bytes){host.base + 1, host.size - 2}, PUNCTUATION_IPV6);
    return values_check_characters(host, PUNCTUATION_HOST);
}

/* Take the port off "host:port".  False: it is no port; 0: there is none. */
static bool take_port(struct assent_bytes *address, uint32_t *port)
{
    size_t at = address->size;
    *port = 0;
    while (at > 0 && address->base[at - 1] >= '0' && address->base[at - 1] <= '9')
        at--;
    if (at == 0 || address->base[at - 1] != ':')
        return true;
    if (at == address->size || address->size - at > 5)
        return false;
    for (size_t i = at; i < address->size; i++)
        *port = *port * 10 + (uint32_t)(address->base[i] - '0');
    address->size = at - 1;
    return *port > 0 && *port <= UINT16_MAX;
}

/* "host:port", several of them with commas between, or the path of a unix socket as it is. */
static int read_address(struct apply *a, const struct kind *kind, struct sm_resource *r,
                        char room[ADDRESS_ROOM])
{
    struct assent_bytes list = r->address = arg_bytes(a->command, RESOURCE_PUT_ADDRESS);
    const uint8_t *at = list.base, *end = list.base + list.size;
    size_t size = 0;
    if (list.base[0] == '/')
        return ASSENT_OK;
    for (uint32_t n = 0; at != NULL; n++) {
        const uint8_t *comma = a->level >= LEVEL_SERVER_LISTS ? memchr(at, ',', (size_t)(end - at)) : NULL;
        struct assent_bytes host = {at, (size_t)((comma != NULL ? comma : end) - at)};
        uint32_t port;
        if (n == SERVERS_MAX)
            return refuse(a, ASSENT_INVALID, "address: at most %d servers", SERVERS_MAX);
        if (!take_port(&host, &port) || !host_ok(host))
            return refuse(
                a, ASSENT_INVALID,
                "address: host:port as in db1:%u or [::1]:%u, or the absolute path of a unix socket",
                kind->port, kind->port);
        size += (size_t)snprintf(room + size, ADDRESS_ROOM - size, "%s%.*s:%u", n > 0 ? "," : "",
                                 (int)host.size, (const char *)host.base, port != 0 ? port : kind->port);
        at = comma != NULL ? comma + 1 : NULL;
    }
    r->address = bytes_of(room);
    return ASSENT_OK;
}

static int read_server(struct apply *a, struct sm_resource *r, char room[ADDRESS_ROOM])
{
    const struct kind *kind = kinds;
    r->database = arg_bytes(a->command, RESOURCE_PUT_DATABASE);
    while (kind->name != NULL && !bytes_equal(r->kind, bytes_of(kind->name)))
        kind++;
    if (kind->name == NULL)
        return refuse(a, ASSENT_INVALID, "kind: postgresql, mariadb or mysql%s",
                      a->level >= LEVEL_BROKERS                 ? "; kafka or rabbitmq; or application"
                      : a->level >= LEVEL_APPLICATION_RESOURCES ? "; or application"
                                                                : "");
    if (kind == kinds && r->database.size == 0)
        return refuse(a, ASSENT_INVALID, "database: a connection to PostgreSQL needs one");
    return read_address(a, kind, r, room);
}

static int read_login(struct apply *a, struct sm_resource *r)
{
    r->user = arg_bytes(a->command, RESOURCE_PUT_USER);
    r->password_file = arg_bytes(a->command, RESOURCE_PUT_PASSWORD_FILE);
    r->password_variable = arg_bytes(a->command, RESOURCE_PUT_PASSWORD_VARIABLE);
    if (r->password_file.size > 0 && r->password_variable.size > 0)
        return refuse(a, ASSENT_INVALID, "passwordFile, passwordVariable: one of them, not both");
    if (r->password_file.size > 0 && r->password_file.base[0] != '/')
        return refuse(a, ASSENT_INVALID, "passwordFile: an absolute path, the same on every node");
    if (r->password_variable.size > 0 && !values_check_characters(r->password_variable, PUNCTUATION_VARIABLE))
        return refuse(a, ASSENT_INVALID,
                      "passwordVariable: the name of an environment variable: letters, digits and _");
    return ASSENT_OK;
}

/* `server`: "host:port". */
static bool is_loopback(struct assent_bytes server)
{
    uint32_t port;
    (void)take_port(&server, &port);
    bool is_numeric = true;
    for (size_t i = 0; i < server.size; i++)
        is_numeric =
            is_numeric && (server.base[i] == '.' || (server.base[i] >= '0' && server.base[i] <= '9'));
    return (is_numeric && bytes_have_prefix(server, bytes_of("127."))) ||
           bytes_equal(server, bytes_of("[::1]")) || bytes_equal(server, bytes_of("localhost"));
}

/* Would a node send a password to another machine? */
static bool sends_password_away(const struct sm_resource *r)
{
    struct assent_bytes list = r->address;
    if ((r->password_file.size == 0 && r->password_variable.size == 0) ||
        bytes_have_prefix(list, bytes_of("/")))
        return false;
    for (const uint8_t *comma; (comma = memchr(list.base, ',', list.size)) != NULL;) {
        const size_t size = (size_t)(comma - list.base);
        if (!is_loopback((struct assent_bytes){list.base, size}))
            return true;
        list = (struct assent_bytes){comma + 1, list.size - size - 1};
    }
    return !is_loopback(list);
}

/* Repeating a stored registration does not change what it means. */
static const char *choose_default_tls(struct apply *a, const struct sm_resource *r)
{
    struct sm_resource old;
    if (a->level < LEVEL_RELEASE_0_6 || !sends_password_away(r))
        return "prefer";
    const bool is_repeated = resource_load(a->txn, r->name, &old) && sends_password_away(&old) &&
                             bytes_equal(old.address, r->address) && bytes_equal(old.tls, bytes_of("prefer"));
    return is_repeated ? "prefer" : "verify";
}

static int read_connections(struct apply *a, struct sm_resource *r)
{
    uint32_t position;
    uint64_t pool = arg_uint(a->command, RESOURCE_PUT_POOL, POOL_DEFAULT);
    r->tls = arg_bytes(a->command, RESOURCE_PUT_TLS);
    if (r->tls.size == 0)
        r->tls = bytes_of(choose_default_tls(a, r));
    if (!values_find_word(WORDS_DATABASE_TLS, r->tls, &position))
        return refuse(a, ASSENT_INVALID, "tls: disable, prefer, require or verify");
    if (pool == 0)
        return refuse(a, ASSENT_INVALID, "pool: 1 to %d connections", RESOURCE_POOL_MAX);
    r->pool = (uint32_t)pool;
    return ASSENT_OK;
}

static int read_kafka_login(struct apply *a, struct sm_resource *r)
{
    const bool password = r->password_file.size > 0 || r->password_variable.size > 0;
    uint32_t position;
    r->sasl = arg_bytes(a->command, RESOURCE_PUT_SASL);
    if (password != (r->user.size > 0) || (r->sasl.size > 0 && !password))
        return refuse(a, ASSENT_INVALID, "user: a login to Kafka needs both a user and a password");
    if (!values_find_word(WORDS_SASL, r->sasl, &position))
        return refuse(a, ASSENT_INVALID, "sasl: plain, scram-sha-256 or scram-sha-512");
    if (password && r->sasl.size == 0)
        r->sasl = bytes_of("plain");
    return ASSENT_OK;
}

static int read_fencing(struct apply *a, struct sm_resource *r)
{
    const struct assent_bytes fencing = arg_bytes(a->command, RESOURCE_PUT_FENCING);
    uint32_t position;
    const bool is_kafka = bytes_equal(r->kind, bytes_of(BROKER_KIND_KAFKA));
    if (is_kafka && a->level >= LEVEL_RELEASE_0_6) {
        r->fencing = arg_present(a->command, RESOURCE_PUT_FENCING) ? fencing : bytes_of("require");
        if (r->fencing.size > 0 && values_find_word(WORDS_FENCING, r->fencing, &position))
            return ASSENT_OK;
        return refuse(a, ASSENT_INVALID, "fencing: require, or disable if a former leader may publish late");
    }
    if (!arg_present(a->command, RESOURCE_PUT_FENCING))
        return ASSENT_OK;
    if (!is_kafka || !values_find_word("prefer " WORDS_FENCING, fencing, &position))
        return refuse(a, ASSENT_INVALID, "fencing: prefer, require or disable, and only for kind kafka");
    if (!bytes_equal(fencing, bytes_of("prefer")))
        r->fencing = fencing;
    return ASSENT_OK;
}

/* A broker's port speaks TLS or does not, so there is nothing to prefer. */
static int read_broker(struct apply *a, struct sm_resource *r, char room[ADDRESS_ROOM])
{
    const struct command *c = a->command;
    const bool kafka = bytes_equal(r->kind, bytes_of(BROKER_KIND_KAFKA));
    uint32_t position;
    if (arg_present(c, RESOURCE_PUT_DATABASE) || arg_present(c, RESOURCE_PUT_POOL))
        return refuse(a, ASSENT_INVALID, "database, pool: a broker has neither");
    if (arg_bytes(c, RESOURCE_PUT_ADDRESS).base[0] == '/')
        return refuse(a, ASSENT_INVALID, "address: a broker is reached by host:port");
    r->pool = 1;
    r->tls = arg_bytes(c, RESOURCE_PUT_TLS).size > 0 ? arg_bytes(c, RESOURCE_PUT_TLS) : bytes_of("verify");
    if (!values_find_word(WORDS_DATABASE_TLS, r->tls, &position) || bytes_equal(r->tls, bytes_of("prefer")))
        return refuse(a, ASSENT_INVALID, "tls: verify, require or disable for a broker");
    const struct kind kind = {.port = kafka ? 9092 : bytes_equal(r->tls, bytes_of("disable")) ? 5672 : 5671};
    int rv = read_address(a, &kind, r, room);
    if (rv == ASSENT_OK)
        rv = read_login(a, r);
    if (!kafka)
        r->virtual_host = arg_present(c, RESOURCE_PUT_VIRTUAL_HOST) ? arg_bytes(c, RESOURCE_PUT_VIRTUAL_HOST)
                                                                    : bytes_of("/");
    return rv == ASSENT_OK && kafka ? read_kafka_login(a, r) : rv;
}

static int check_no_connection(struct apply *a)
{
    for (uint32_t i = RESOURCE_PUT_ADDRESS; i <= RESOURCE_PUT_POOL; i++)
        if (arg_present(a->command, i))
            return refuse(
                a, ASSENT_INVALID,
                "kind: no node connects to an application resource, so it takes no connection fields");
    return ASSENT_OK;
}

static int read_resource(struct apply *a, struct sm_resource *r, char room[ADDRESS_ROOM])
{
    r->kind = arg_bytes(a->command, RESOURCE_PUT_KIND);
    if (arg_present(a->command, RESOURCE_PUT_SASL) && !bytes_equal(r->kind, bytes_of(BROKER_KIND_KAFKA)))
        return refuse(a, ASSENT_INVALID, "sasl: only for kind kafka");
    if (arg_present(a->command, RESOURCE_PUT_VIRTUAL_HOST) &&
        !bytes_equal(r->kind, bytes_of(BROKER_KIND_RABBITMQ)))
        return refuse(a, ASSENT_INVALID, "virtualHost: only for kind rabbitmq");
    if (a->level >= LEVEL_BROKERS && sm_resource_is_broker(r))
        return read_broker(a, r, room);
    const bool application = a->level >= LEVEL_APPLICATION_RESOURCES && sm_resource_is_application(r);
    int rv = application ? check_no_connection(a) : read_server(a, r, room);
    if (rv == ASSENT_OK)
        rv = read_login(a, r);
    return rv == ASSENT_OK ? read_connections(a, r) : rv;
}

/* ---- commands ---- */

int resource_refuse_unknown(struct apply *a, struct assent_bytes name)
{
    return refuse(a, ASSENT_NOT_FOUND, "no such resource: %.*s", (int)name.size, (const char *)name.base);
}

int resource_load_usable(struct apply *a, struct assent_bytes name, struct sm_resource *out)
{
    return resource_load(a->txn, name, out) ? owner_check_use(a, name) : resource_refuse_unknown(a, name);
}

/* On record: what it is now. */
static void put_on_record(struct apply *a, const struct sm_resource *r)
{
    char text[AUDIT_SUBJECT_BYTES_MAX];
    if (sm_resource_is_application(r))
        snprintf(text, sizeof(text), "%.*s: " RESOURCE_KIND_APPLICATION, (int)r->name.size,
                 (const char *)r->name.base);
    else if (r->user.size == 0)
        snprintf(text, sizeof(text), "%.*s: %.*s at %.*s", (int)r->name.size, (const char *)r->name.base,
                 (int)r->kind.size, (const char *)r->kind.base, (int)r->address.size,
                 (const char *)r->address.base);
    else
        snprintf(text, sizeof(text), "%.*s: %.*s, %.*s at %.*s", (int)r->name.size,
                 (const char *)r->name.base, (int)r->kind.size, (const char *)r->kind.base, (int)r->user.size,
                 (const char *)r->user.base, (int)r->address.size, (const char *)r->address.base);
    audit_act(a, "resource_put", (struct assent_bytes){NULL, 0}, bytes_of(text), RESOURCE_PUT_BY);
}

/* Register a database, or say anew where it is and how to log in.  Who says the same again, as
 * programs that set machines up do, changes nothing: connections stay. */
int resource_register(struct apply *a, const char *user)
{
    struct sm_resource r = {.name = arg_bytes(a->command, RESOURCE_PUT_RESOURCE), .revision = a->token}, old;
    char address[ADDRESS_ROOM];
    if (!values_check_characters(r.name, PUNCTUATION_RESOURCE))
        return refuse(a, ASSENT_INVALID, "resource: letters, digits, dots, _ and -");
    int rv = read_resource(a, &r, address);
    if (rv == ASSENT_OK)
        rv = read_fencing(a, &r);
    if (rv != ASSENT_OK)
        return rv;
    if (!bytes_equal(r.kind, bytes_of("postgresql")) && archive_uses_resource(a->txn, r.name))
        return refuse(a, ASSENT_CONFLICT, "kind: the archive uses this resource, and needs postgresql");
    const bool there = resource_load(a->txn, r.name, &old);
    if (!there && store_count(a->txn, STORE_RESOURCES) >= RESOURCES_MAX)
        return refuse(a, ASSENT_LIMIT, "%d resources are registered, which is the most", RESOURCES_MAX);
    const bool same = there && resource_same(&r, &old);
    if (same)
        r.revision = old.revision;
    if (a->level >= LEVEL_BINDINGS && (rv = binding_move(a, there ? &old : NULL, &r, user)) != ASSENT_OK)
        return rv;
    if (!same)
        resource_save(a, &r);
    tag_take(a);
    put_on_record(a, &r);
    codec_map(a->out, 3);
    codec_pair_text(a->out, "resource", r.name);
    codec_pair_uint(a->out, "revision", r.revision);
    codec_pair_bool(a->out, "created", !there);
    return ASSENT_OK;
}

/* ---- questions ---- */

static void write_resource(const struct apply *a, struct codec_writer *out, struct assent_bytes row)
{
    int64_t changed_us;
    const struct sm_resource r = resource_decode(row, &changed_us);
    const bool is_checking = failover_is_check_due(a->txn, r.name);
    struct owner owner;
    const bool assigned = owner_load(a->txn, r.name, &owner);
    codec_map(out, (assigned ? 13u : 11u) + is_checking + (r.sasl.size > 0) + (r.virtual_host.size > 0) +
                       (r.fencing.size > 0));
    codec_pair_text(out, "resource", r.name);
    if (assigned) {
        codec_pair_text(out, "namespace", owner.ns);
        codec_pair_text(out, "sharedWith", owner.shared_with);
    }
    codec_pair_text(out, "kind", r.kind);
    codec_pair_text(out, "address", r.address);
    codec_pair_text(out, "database", r.database);
    codec_pair_text(out, "user", r.user);
    codec_pair_text(out, "passwordFile", r.password_file);
    codec_pair_text(out, "passwordVariable", r.password_variable);
    codec_pair_text(out, "tls", r.tls);
    if (r.sasl.size > 0)
        codec_pair_text(out, "sasl", r.sasl);
    if (r.virtual_host.size > 0)
        codec_pair_text(out, "virtualHost", r.virtual_host);
    if (r.fencing.size > 0)
        codec_pair_text(out, "fencing", r.fencing);
    if (is_checking)
        codec_pair_bool(out, "checking", true);
    codec_pair_uint(out, "pool", r.pool);
    codec_pair_uint(out, "revision", r.revision);
    wall_pair(a->wall, out, "changedUs", changed_us);
}

static int query_resource(struct apply *a, struct assent_bytes name)
{
    struct assent_bytes row;
    struct store_key k = resource_key(name);
    if (!store_get(a->txn, STORE_RESOURCES, key_bytes(&k), &row))
        return resource_refuse_unknown(a, name);
    write_resource(a, a->out, row);
    return ASSENT_OK;
}

/* Move to the first resource after `after`.  False: there is none. */
static bool seek_after(struct store_cursor *c, struct assent_bytes after, struct assent_bytes *name,
                       struct assent_bytes *row)
{
    struct store_key from = resource_key(after);
    bool there = store_cursor_seek(c, key_bytes(&from), name, row);
    if (there && bytes_equal(*name, after))
        there = store_cursor_next(c, name, row);
    return there;
}

/* The page from the one after `after` on; `next` is the `after` of the following page. */
static void write_page(struct apply *a, struct assent_bytes after, uint64_t limit)
{
    struct assent_bytes name, row, last = {NULL, 0};
    struct codec_writer rows;
    struct store_cursor cursor;
    uint32_t n = 0;
    codec_writer_init(&rows);
    store_cursor_open(&cursor, a->txn, STORE_RESOURCES);
    bool there = seek_after(&cursor, after, &name, &row);
    for (; there && n < limit; there = store_cursor_next(&cursor, &name, &row), n++) {
        write_resource(a, &rows, row);
        last = name;
    }
    store_cursor_close(&cursor);
    codec_pair_page(a->out, "resources", n, &rows, there ? &last : NULL);
}

/* The tag as prepared ids have it; nil before the first resource. */
static void write_tag(struct apply *a)
{
    const uint64_t tag = resources_tag(a->txn);
    char digits[PREPARED_TAG_BITS / 4 + 1];
    codec_cstr(a->out, "tag");
    snprintf(digits, sizeof(digits), "%0*llx", PREPARED_TAG_BITS / 4, (unsigned long long)tag);
    if (tag != 0)
        codec_text(a->out, bytes_of(digits));
    else
        codec_nil(a->out);
}

/* One resource, or a page of them in order of their names. */
int query_resources(struct apply *a)
{
    const struct command *c = a->command;
    struct assent_bytes name = arg_bytes(c, QUERY_RESOURCES_RESOURCE);
    uint64_t limit = arg_uint(c, QUERY_RESOURCES_LIMIT, LIST_LIMIT_DEFAULT);
    if (name.size > 0)
        return query_resource(a, name);
    if (limit == 0)
        return refuse(a, ASSENT_INVALID, "limit: 1 to %d", ASSENT_PAGE_ROWS_MAX);
    codec_map(a->out, 3);
    write_page(a, arg_bytes(c, QUERY_RESOURCES_AFTER), limit);
    write_tag(a);
    return ASSENT_OK;
}

/* What a client needs to name and finish its branches; address and password are for operators.
 * PostgreSQL ties a prepared branch to its role and database, so clients compare both with theirs. */
int query_resource_kind(struct apply *a)
{
    const struct assent_bytes name = arg_bytes(a->command, QUERY_RESOURCE_KIND_RESOURCE);
    struct sm_resource r;
    if (!resource_load(a->txn, name, &r))
        return resource_refuse_unknown(a, name);
    const int rv = a->reader >= ROLE_OPERATOR ? ASSENT_OK : owner_check_use(a, name);
    if (rv != ASSENT_OK)
        return rv;
    const bool postgresql = bytes_equal(r.kind, bytes_of("postgresql"));
    struct sm_binding bound;
    binding_load(a->txn, name, &bound);
    codec_map(a->out, postgresql ? 7 : 4);
    codec_pair_text(a->out, "resource", r.name);
    codec_pair_text(a->out, "kind", r.kind);
    if (postgresql) {
        codec_pair_text(a->out, "user", bound.role[0] != 0 ? bytes_of(bound.role) : r.user);
        codec_pair_text(a->out, "database", bound.database[0] != 0 ? bytes_of(bound.database) : r.database);
        codec_pair_cstr(a->out, "location", bound.location);
    }
    codec_pair_cstr(a->out, "identity", bound.identity);
    write_tag(a);
    return ASSENT_OK;
}

/* ---- what the leader reads ---- */

bool sm_resource(struct sm *sm, struct assent_bytes name, struct sm_resource *out)
{
    return resource_load(sm_read(sm), name, out);
}

bool sm_resource_is_application(const struct sm_resource *resource)
{
    return bytes_equal(resource->kind, bytes_of(RESOURCE_KIND_APPLICATION));
}

bool sm_resource_is_broker(const struct sm_resource *resource)
{
    return bytes_equal(resource->kind, bytes_of(BROKER_KIND_KAFKA)) ||
           bytes_equal(resource->kind, bytes_of(BROKER_KIND_RABBITMQ));
}

bool sm_resource_is_database(const struct sm_resource *resource)
{
    return !sm_resource_is_application(resource) && !sm_resource_is_broker(resource);
}

bool sm_resource_next(struct sm *sm, struct assent_bytes after, struct sm_resource *out)
{
    struct assent_bytes name, row;
    struct store_cursor cursor;
    int64_t changed_us;
    store_cursor_open(&cursor, sm_read(sm), STORE_RESOURCES);
    const bool there = seek_after(&cursor, after, &name, &row);
    if (there)
        *out = resource_decode(row, &changed_us);
    store_cursor_close(&cursor);
    return there;
}

uint64_t sm_resources_tag(struct sm *sm)
{
    return resources_tag(sm_read(sm));
}
