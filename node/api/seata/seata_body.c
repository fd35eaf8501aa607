/* Messages of Seata's protocol: what stands in the body of a frame, by its codec `seata`. */
#include "node/api/seata/seata_body.h"

#include <assert.h>
#include <endian.h>
#include <stddef.h>
#include <string.h>

#define FIELDS_MAX 8

/* How a field stands in the body.  Texts have their size in front. */
enum wire {
    NONE,
    U8,
    I16,
    I32,
    I64,
    TEXT16, /* i16 */
    TEXT32, /* i32 */
    RESULT, /* u8, and a TEXT16 if it is SEATA_FAILED */
    FAILURE,
    STATUS /* u8, whose meaning depends on the version of the client */
};

struct field {
    uint8_t wire;
    uint16_t at; /* in struct seata_message */
};

#define FIELD(wire, name)                                                                                    \
    {                                                                                                        \
        wire, offsetof(struct seata_message, name)                                                           \
    }
#define ANSWER FIELD(RESULT, result), FIELD(FAILURE, failure)
#define CLIENT FIELD(TEXT16, version), FIELD(TEXT16, application), FIELD(TEXT16, group), FIELD(TEXT16, extra)

struct layout {
    uint16_t type;
    uint8_t least; /* fields that every client sends */
    const char *name;
    struct field field[FIELDS_MAX];
};

static const struct layout layouts[] = {
    {1, 2, "GlobalBegin", {FIELD(I32, timeout_ms), FIELD(TEXT16, name)}},
    {2, 2, "GlobalBeginResult", {ANSWER, FIELD(TEXT16, xid), FIELD(TEXT16, extra)}},
    {3,
     4,
     "BranchCommit",
     {FIELD(TEXT16, xid), FIELD(I64, branch_id), FIELD(U8, branch_type), FIELD(TEXT16, resource),
      FIELD(TEXT32, application_data)}},
    {4,
     5,
     "BranchCommitResult",
     {ANSWER, FIELD(TEXT16, xid), FIELD(I64, branch_id), FIELD(U8, branch_status)}},
    {5,
     4,
     "BranchRollback",
     {FIELD(TEXT16, xid), FIELD(I64, branch_id), FIELD(U8, branch_type), FIELD(TEXT16, resource),
      FIELD(TEXT32, application_data)}},
    {6,
     5,
     "BranchRollbackResult",
     {ANSWER, FIELD(TEXT16, xid), FIELD(I64, branch_id), FIELD(U8, branch_status)}},
    {7, 1, "GlobalCommit", {FIELD(TEXT16, xid), FIELD(TEXT16, extra)}},
    {8, 3, "GlobalCommitResult", {ANSWER, FIELD(STATUS, status)}},
    {9, 1, "GlobalRollback", {FIELD(TEXT16, xid), FIELD(TEXT16, extra)}},
    {10, 3, "GlobalRollbackResult", {ANSWER, FIELD(STATUS, status)}},
    {11,
     5,
     "BranchRegister",
     {FIELD(TEXT16, xid), FIELD(U8, branch_type), FIELD(TEXT16, resource), FIELD(TEXT32, lock_key),
      FIELD(TEXT32, application_data)}},
    {12, 3, "BranchRegisterResult", {ANSWER, FIELD(I64, branch_id)}},
    {13,
     4,
     "BranchReport",
     {FIELD(TEXT16, xid), FIELD(I64, branch_id), FIELD(U8, branch_status), FIELD(TEXT16, resource),
      FIELD(TEXT32, application_data), FIELD(U8, branch_type)}},
    {14, 2, "BranchReportResult", {ANSWER}},
    {15, 1, "GlobalStatus", {FIELD(TEXT16, xid), FIELD(TEXT16, extra)}},
    {16, 3, "GlobalStatusResult", {ANSWER, FIELD(STATUS, status)}},
    {17, 3, "GlobalReport", {FIELD(TEXT16, xid), FIELD(TEXT16, extra), FIELD(U8, status)}},
    {18, 3, "GlobalReportResult", {ANSWER, FIELD(STATUS, status)}},
    {21,
     4,
     "GlobalLockQuery",
     {FIELD(TEXT16, xid), FIELD(U8, branch_type), FIELD(TEXT16, resource), FIELD(TEXT32, lock_key),
      FIELD(TEXT32, application_data)}},
    {22, 3, "GlobalLockQueryResult", {ANSWER, FIELD(I16, lockable)}},
    {101, 3, "RegisterTM", {CLIENT}},
    {102, 1, "RegisterTMResult", {FIELD(U8, identified), FIELD(TEXT16, version)}},
    {103, 3, "RegisterRM", {CLIENT, FIELD(TEXT32, resources)}},
    {104, 1, "RegisterRMResult", {FIELD(U8, identified), FIELD(TEXT16, version)}},
    {105, 3, "UnregisterRM", {CLIENT, FIELD(TEXT32, resources)}},
    {106, 1, "UnregisterRMResult", {FIELD(U8, identified), FIELD(TEXT16, version)}},
    {111, 3, "UndoLogDelete", {FIELD(U8, branch_type), FIELD(TEXT16, resource), FIELD(I16, save_days)}},
};

static const struct layout *layout_of(uint32_t type)
{
    for (size_t i = 0; i < sizeof layouts / sizeof layouts[0]; i++)
        if (layouts[i].type == type)
            return &layouts[i];
    return NULL;
}

const char *seata_type_name(uint32_t type)
{
    const struct layout *l = layout_of(type);
    return l != NULL                    ? l->name
           : type == SEATA_MERGED       ? "Merged"
           : type == SEATA_MERGED + 1   ? "MergedResult"
           : type == SEATA_BATCH_RESULT ? "BatchResult"
                                        : NULL;
}

/* ---- versions of clients ---- */

enum { VERSION_1_0 = 10000, VERSION_1_5 = 10500, VERSION_2_0 = 20000 };

uint32_t seata_version(struct assent_bytes text)
{
    uint32_t part[3] = {0}, n = 0;
    bool digit = false;
    for (size_t i = 0; i < text.size && n < 3; i++) {
        const uint8_t c = text.base[i];
        if (c >= '0' && c <= '9' && part[n] < 10) {
            part[n] = part[n] * 10 + (c - '0');
            digit = true;
        } else if (c == '.' && digit) {
            n++;
            digit = false;
        } else {
            break;
        }
    }
    const uint32_t version = part[0] * 10000 + part[1] * 100 + part[2];
    return version >= VERSION_1_0 ? version : VERSION_1_0;
}

static int64_t failure_for(int64_t failure, uint32_t version)
{
    if (failure != SEATA_FAILURE_LOCK_CONFLICT_FAST)
        return failure;
    return version >= VERSION_2_0 ? 20 : version >= VERSION_1_5 ? 19 : SEATA_FAILURE_LOCK_CONFLICT;
}

static int64_t status_for(int64_t status, uint32_t version)
{
    if (version >= VERSION_1_5)
        return status;
    return status == SEATA_GLOBAL_COMMIT_RETRY_TIMEOUT     ? SEATA_GLOBAL_COMMIT_FAILED
           : status == SEATA_GLOBAL_ROLLBACK_RETRY_TIMEOUT ? SEATA_GLOBAL_ROLLBACK_FAILED
                                                           : status;
}

/* ---- numbers and texts ---- */

static size_t width_of(uint8_t wire)
{
    return wire == I64 ? 8 : wire == I32 || wire == TEXT32 ? 4 : wire == I16 || wire == TEXT16 ? 2 : 1;
}

/* Big-endian; one byte is unsigned, all else signed. */
static bool take_number(struct assent_bytes *in, size_t width, int64_t *out)
{
    if (in->size < width)
        return false;
    uint64_t v = width > 1 && in->base[0] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < width; i++)
        v = v << 8 | in->base[i];
    *in = (struct assent_bytes){in->base + width, in->size - width};
    *out = (int64_t)v;
    return true;
}

static bool take_text(struct assent_bytes *in, size_t width, struct assent_bytes *out)
{
    int64_t size;
    if (!take_number(in, width, &size) || size < 0 || (uint64_t)size > in->size)
        return false;
    *out = (struct assent_bytes){in->base, (size_t)size};
    *in = (struct assent_bytes){in->base + size, in->size - (size_t)size};
    return true;
}

static void put_number(struct text *out, size_t width, int64_t v)
{
    const uint64_t wire = htobe64((uint64_t)v);
    text_put(out, (const char *)&wire + sizeof wire - width, width);
}

static void put_text(struct text *out, size_t width, struct assent_bytes t)
{
    const size_t most = width == 2 ? INT16_MAX : INT32_MAX;
    if (t.size > most) {
        t.size = most;
        while (t.size > 0 && (t.base[t.size] & 0xc0) == 0x80) /* within a character of UTF-8 */
            t.size--;
    }
    put_number(out, width, (int64_t)t.size);
    text_put(out, (const char *)t.base, t.size);
}

/* ---- messages ---- */

static bool is_text(uint8_t wire)
{
    return wire == TEXT16 || wire == TEXT32;
}

static bool take_fields(struct assent_bytes *in, const struct layout *l, struct seata_message *out)
{
    for (uint32_t i = 0; i < FIELDS_MAX && l->field[i].wire != NONE; i++) {
        const uint8_t wire = l->field[i].wire;
        void *member = (char *)out + l->field[i].at;
        if (in->size == 0 && i >= l->least)
            return true;
        if (is_text(wire) ? !take_text(in, width_of(wire), member) : !take_number(in, width_of(wire), member))
            return false;
        if (wire == RESULT && out->result == SEATA_FAILED && !take_text(in, width_of(TEXT16), &out->message))
            return false;
    }
    return true;
}

static bool take_message(struct assent_bytes *in, struct seata_message *out)
{
    int64_t type;
    if (!take_number(in, width_of(I16), &type) || type < 0)
        return false;
    const struct layout *l = layout_of((uint32_t)type);
    *out = (struct seata_message){.type = (uint32_t)type};
    return l != NULL && take_fields(in, l, out);
}

uint32_t seata_body_type(struct assent_bytes body)
{
    int64_t type;
    return take_number(&body, width_of(I16), &type) && type > 0 ? (uint32_t)type : 0;
}

bool seata_body_read(struct assent_bytes body, struct seata_message *out)
{
    return take_message(&body, out);
}

void seata_body_write(struct text *out, const struct seata_message *m, uint32_t version)
{
    const struct layout *l = layout_of(m->type);
    assert(l != NULL);
    put_number(out, width_of(I16), m->type);
    for (uint32_t i = 0; i < FIELDS_MAX && l->field[i].wire != NONE; i++) {
        const uint8_t wire = l->field[i].wire;
        const void *member = (const char *)m + l->field[i].at;
        if (is_text(wire)) {
            put_text(out, width_of(wire), *(const struct assent_bytes *)member);
            continue;
        }
        const int64_t v = *(const int64_t *)member;
        put_number(out, width_of(wire),
                   wire == FAILURE  ? failure_for(v, version)
                   : wire == STATUS ? status_for(v, version)
                                    : v);
        if (wire == RESULT && v == SEATA_FAILED)
            put_text(out, width_of(TEXT16), m->message);
    }
}

/* ---- several messages in one body ---- */

bool seata_merge_read(struct assent_bytes body, struct seata_merge *out)
{
    int64_t type, size, count;
    if (!take_number(&body, width_of(I16), &type) ||
        (type != SEATA_MERGED && type != SEATA_MERGED + 1 && type != SEATA_BATCH_RESULT) ||
        !take_number(&body, width_of(I32), &size) || size < 0 || (uint64_t)size > body.size)
        return false;
    body.size = (size_t)size;
    if (!take_number(&body, width_of(I16), &count) || count < 0 || (uint64_t)count * 2 > body.size)
        return false;
    *out = (struct seata_merge){body, (uint32_t)count};
    return true;
}

bool seata_merge_take(struct seata_merge *merge, struct seata_message *out)
{
    return take_message(&merge->rest, out);
}

size_t seata_merge_begin(struct text *out, uint32_t type, uint32_t count)
{
    assert(count <= INT16_MAX);
    put_number(out, width_of(I16), type);
    const size_t mark = out->size;
    put_number(out, width_of(I32), 0);
    put_number(out, width_of(I16), count);
    return mark;
}

void seata_merge_end(struct text *out, size_t mark)
{
    if (out->overflow)
        return;
    const uint32_t size = htobe32((uint32_t)(out->size - mark - sizeof size));
    memcpy(out->base + mark, &size, sizeof size);
}
