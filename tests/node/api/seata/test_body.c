/* Claims about frames and messages of Seata's protocol.  The recorded conversations are the judge: each frame
 * is read, compared with the fields that were recorded beside it, and written again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/codec/bytes.h"
#include "node/api/seata/seata_body.h"
#include "node/api/seata/seata_frame.h"

#define LINE_BYTES (64 * 1024)

static struct assent_bytes from_hex(const char *hex, uint8_t *room)
{
    size_t n = 0;
    unsigned byte;
    for (; sscanf(hex, "%2x", &byte) == 1; hex += 2)
        room[n++] = (uint8_t)byte;
    return (struct assent_bytes){room, n};
}

static bool is_hex(const char *line)
{
    return strspn(line, "0123456789abcdef") > 3 && line[strspn(line, "0123456789abcdef")] == '\n';
}

/* ---- the fields that were recorded ---- */

struct recorded {
    const char *name;
    size_t at;
    bool text;
};
#define TEXT(name, member)                                                                                   \
    {                                                                                                        \
        " " name "=\"", offsetof(struct seata_message, member), true                                         \
    }
#define NUMBER(name, member)                                                                                 \
    {                                                                                                        \
        " " name "=", offsetof(struct seata_message, member), false                                          \
    }

static const struct recorded fields[] = {
    TEXT("xid", xid),
    TEXT("extraData", extra),
    TEXT("resourceId", resource),
    TEXT("applicationData", application_data),
    TEXT("version", version),
    TEXT("lockKey", lock_key),
    TEXT("group", group),
    TEXT("applicationId", application),
    TEXT("name", name),
    TEXT("resourceIds", resources),
    TEXT("message", message),
    NUMBER("result", result),
    NUMBER("failure", failure),
    NUMBER("branchId", branch_id),
    NUMBER("branchType", branch_type),
    NUMBER("globalStatus", status),
    NUMBER("identified", identified),
    NUMBER("branchStatus", branch_status),
    NUMBER("timeoutMs", timeout_ms),
    NUMBER("lockable", lockable),
    NUMBER("saveDays", save_days),
};

/* `line` is "11 BranchRegister: xid=..., branchType=0 AT, ...". */
static void compare(const struct seata_message *m, const char *line)
{
    const char *colon = strchr(line, ':');
    static char want[LINE_BYTES];
    assert_int_equal(m->type, strtoul(line, NULL, 10));
    assert_non_null(colon);
    snprintf(want, sizeof want, "%u %s:", m->type, seata_type_name(m->type));
    assert_memory_equal(line, want, strlen(want));
    uint32_t seen = 0;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const char *at = strstr(colon, fields[i].name);
        const void *member = (const char *)m + fields[i].at;
        if (at == NULL)
            continue;
        at += strlen(fields[i].name);
        seen++;
        if (!fields[i].text) {
            assert_int_equal(*(const int64_t *)member, strtoll(at, NULL, 10));
            continue;
        }
        const struct assent_bytes *t = member;
        size_t n = 0;
        for (size_t k = 0; k < t->size; k++) {
            if (t->base[k] == '\n')
                want[n++] = '\\';
            want[n++] = t->base[k] == '\n' ? 'n' : (char)t->base[k];
        }
        want[n] = '"';
        assert_memory_equal(at, want, n + 1);
    }
    assert_true(seen > 0);
}

/* ---- a frame read, and written again ---- */

static void same_again(const struct seata_frame *f, struct assent_bytes wire,
                       const struct seata_message *members, struct assent_bytes ids, uint32_t count)
{
    struct text out;
    text_init(&out, SEATA_FRAME_BYTES_MAX);
    const size_t mark = seata_frame_begin(&out, f->kind, f->id);
    const uint32_t type = seata_body_type(f->body);
    if (members != NULL) {
        const size_t merged = seata_merge_begin(&out, type, count);
        for (uint32_t i = 0; i < count; i++)
            seata_body_write(&out, &members[i], 20600);
        text_put(&out, (const char *)ids.base, ids.size);
        seata_merge_end(&out, merged);
    } else if (type != 0) {
        struct seata_message m;
        assert_true(seata_body_read(f->body, &m));
        seata_body_write(&out, &m, 20600);
    }
    seata_frame_end(&out, mark);
    assert_int_equal(out.size, wire.size);
    assert_memory_equal(out.base, wire.base, wire.size);
    text_close(&out);
}

/* The next line, from `*at` on, that holds `what`; `*at` is there then. */
static const char *find_line(char *const *line, uint32_t *at, const char *what)
{
    while (line[*at] != NULL && strstr(line[*at], what) == NULL)
        ++*at;
    if (line[*at] == NULL)
        abort(); /* a recording that is cut */
    return line[*at] + strspn(line[*at], " ");
}

/* Line `*at` begins a frame; `*at` is behind its last line then. */
static void check_frame(char **line, uint32_t *at, uint32_t *frames)
{
    static uint8_t wire[LINE_BYTES];
    const char *hex = strstr(find_line(line, at, "dada01"), "dada01");
    struct assent_bytes bytes = from_hex(hex, wire);
    struct seata_frame f;
    ++*at;
    const char *rest = find_line(line, at, "");
    if (is_hex(rest)) {
        bytes.size += from_hex(rest, wire + bytes.size).size;
        ++*at;
    }
    assert_int_equal(seata_frame_next(bytes, &f), bytes.size);
    for (size_t part = 0; part < bytes.size; part++)
        assert_int_equal(seata_frame_next((struct assent_bytes){wire, part}, &f), SEATA_FRAME_PART);
    assert_int_equal(seata_frame_next(bytes, &f), bytes.size);
    ++*frames;
    struct seata_merge merge;
    struct seata_message m[8];
    if (f.body.size == 0) {
        assert_in_range(f.kind, SEATA_PING, SEATA_PONG);
        same_again(&f, bytes, NULL, f.body, 0);
    } else if (seata_merge_read(f.body, &merge)) {
        (void)find_line(line, at, "count=");
        ++*at;
        assert_in_range(merge.count, 1, 8);
        for (uint32_t i = 0; i < merge.count; i++, ++*at) {
            assert_true(seata_merge_take(&merge, &m[i]));
            compare(&m[i], find_line(line, at, ":"));
        }
        assert_true(merge.rest.size == 0 || merge.rest.size == 4 * merge.count);
        same_again(&f, bytes, m, merge.rest, merge.count);
    } else {
        assert_true(seata_body_read(f.body, &m[0]));
        compare(&m[0], find_line(line, at, ":"));
        same_again(&f, bytes, NULL, f.body, 0);
    }
}

static void recorded_frames_are_read_and_written(void **state)
{
    (void)state;
    static const char *const files[] = {
        "at-commit",    "at-conflict",  "at-dirty",   "at-report", "at-rollback",     "at-select-for-update",
        "client-1.4.2", "client-1.8.0", "global",     "heartbeat", "lock-keys",       "hand-made-frames",
        "tcc-cancel",   "tcc-confirm",  "tcc-report", "timeout",   "undo-log-delete", "xa"};
    static char *line[2048];
    uint32_t frames = 0;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        char path[512];
        size_t room = 0;
        uint32_t n = 0, before = frames;
        snprintf(path, sizeof path, "%s/%s.txt", TRANSCRIPTS, files[i]);
        FILE *file = fopen(path, "r");
        assert_non_null(file);
        while (n < 2047 && getline(&line[n], &room, file) > 0) {
            n++;
            room = 0;
        }
        fclose(file);
        free(line[n]);
        line[n] = NULL;
        for (uint32_t at = 0; at < n;)
            if (strncmp(line[at], "  dada01", 8) == 0 || strncmp(line[at], "  got     dada01", 16) == 0)
                check_frame(line, &at, &frames);
            else
                at++;
        assert_true(frames > before);
        for (uint32_t k = 0; k < n; k++) {
            free(line[k]);
            line[k] = NULL;
        }
    }
    assert_true(frames > 400);
}

/* ---- what no recording has ---- */

/* As Seata's own encoder writes them. */
static void what_nobody_recorded_is_read_and_written_too(void **state)
{
    (void)state;
    static const char *const bodies[] = {
        "00020000026e6f0100000000",                     /* a begin that failed, "no" */
        "000c0000016d020000000000000000",               /* a branch that is refused, "m" */
        "00110005683a313a32000009",                     /* an engine reports that its saga is committed */
        "0012010009",                                   /* the answer */
        "00690005312e382e3000036170700001670003783d31", /* a resource manager leaves */
        "006a010005322e322e30",                         /* the answer */
        "00790000000b0001001001000100000005",           /* several answers with the ids of their requests */
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        uint8_t room[64];
        struct seata_merge merge;
        struct seata_message m;
        struct text out;
        const struct assent_bytes body = from_hex(bodies[i], room);
        text_init(&out, 1024);
        if (seata_body_type(body) == SEATA_BATCH_RESULT) {
            assert_true(seata_merge_read(body, &merge) && seata_merge_take(&merge, &m));
            const size_t mark = seata_merge_begin(&out, SEATA_BATCH_RESULT, merge.count);
            seata_body_write(&out, &m, 20600);
            text_put(&out, (const char *)merge.rest.base, merge.rest.size);
            seata_merge_end(&out, mark);
        } else {
            assert_true(seata_body_read(body, &m));
            seata_body_write(&out, &m, 20600);
        }
        assert_true(out.size >= body.size); /* a text that was left out is written as an empty one */
        assert_memory_equal(out.base, body.base, body.size);
        text_close(&out);
    }
}

static void sizes_that_lie_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *hex;
        int64_t answer;
    } rows[] = {
        {"", SEATA_FRAME_PART},
        {"da", SEATA_FRAME_PART},
        {"dada", SEATA_FRAME_PART},
        {"50", SEATA_FRAME_FOREIGN},       /* PRI, POST */
        {"47455420", SEATA_FRAME_FOREIGN}, /* GET */
        {"da47", SEATA_FRAME_FOREIGN},
        {"dada00", SEATA_FRAME_OLD},
        {"dada0100000010000f03010000000003", SEATA_FRAME_BAD}, /* a head of 15 bytes */
        {"dada010000000f001003010000000003", SEATA_FRAME_BAD}, /* smaller than its head */
        {"dada0100800001001003010000000003", SEATA_FRAME_BAD}, /* 8 MiB and a byte */
        {"dada01ffffffff001003010000000003", SEATA_FRAME_BAD},
        {"dada0100800000001003010000000003", SEATA_FRAME_PART},
        {"dada0200000010001003010000000003", 16}, /* version 2 */
        {"dada0100000026001b00010000000002000165000000016b000176000f0005683a313a320000",
         38}, /* a head with pairs */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t room[64];
        struct seata_frame f;
        assert_int_equal(seata_frame_next(from_hex(rows[i].hex, room), &f), rows[i].answer);
    }
}

static void bodies_may_end_early_where_clients_do_so(void **state)
{
    (void)state;
    static const struct {
        const char *hex;
        bool read;
    } rows[] = {
        {"00650005312e382e3000036170700001670003783d31", true},
        {"00650005312e382e300003617070000167", true}, /* without extraData */
        {"00650005312e382e3000036170700001", false},  /* within a text */
        {"00650005312e382e300003617070", false},      /* without a group */
        {"00670005312e382e300003617070000167", true}, /* without resources */
        {"00070005683a313a32", true},
        {"0007", false},
        {"0007ffff", false},                             /* a size below zero */
        {"000b0005683a313a320000066a6462633a78", false}, /* a branch without its locks */
        {"03e70000", false},                             /* type 999 */
        {"00", false},
        {"", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t room[64];
        struct seata_message m;
        assert_int_equal(seata_body_read(from_hex(rows[i].hex, room), &m), rows[i].read);
    }
}

static void merged_messages_that_lie_are_refused(void **state)
{
    (void)state;
    uint8_t room[64];
    struct seata_merge merge;
    struct seata_message m;
    assert_false(seata_merge_read(from_hex("003b0000000300010000", room), &merge) &&
                 seata_merge_take(&merge, &m));                                 /* cut */
    assert_false(seata_merge_read(from_hex("003b000000020001", room), &merge)); /* no member */
    assert_false(seata_merge_read(from_hex("003b00000002ffff", room), &merge)); /* -1 members */
    assert_false(seata_merge_read(from_hex("003bffffffff0001", room), &merge));
    assert_false(seata_merge_read(from_hex("00070005683a313a32", room), &merge)); /* not merged */
    /* one within another */
    assert_true(seata_merge_read(from_hex("003b0000000a0001003b00000002000000", room), &merge));
    assert_false(seata_merge_take(&merge, &m));
}

static void clients_get_numbers_that_they_know(void **state)
{
    (void)state;
    static const struct {
        const char *version;
        uint32_t number;
        int fast, timeout;
    } rows[] = {
        {"0.9", 10000, 2, 10},    {"", 10000, 2, 10},       {"1.4.2", 10402, 2, 10},
        {"1.5.0", 10500, 19, 16}, {"1.8.0", 10800, 19, 16}, {"2.2.0-SNAPSHOT", 20200, 20, 16},
        {"x", 10000, 2, 10},      {"2.6.0", 20600, 20, 16}, {"99999999999.1", 1000, 20, 16},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const uint32_t version = seata_version(bytes_of(rows[i].version));
        struct text out;
        if (i < 8)
            assert_int_equal(version, rows[i].number);
        text_init(&out, 1024);
        struct seata_message m = {.type = SEATA_COMMIT + 1,
                                  .result = SEATA_SUCCESS,
                                  .failure = SEATA_FAILURE_LOCK_CONFLICT_FAST,
                                  .status = SEATA_GLOBAL_COMMIT_RETRY_TIMEOUT};
        seata_body_write(&out, &m, version);
        assert_int_equal(out.size, 5);
        assert_int_equal(out.base[3], rows[i].fast);
        assert_int_equal(out.base[4], rows[i].timeout);
        text_close(&out);
    }
}

static void a_long_text_is_cut_between_characters(void **state)
{
    (void)state;
    static char name[40000];
    struct text out;
    struct seata_message m = {.type = SEATA_BEGIN};
    struct seata_message again;
    for (size_t i = 0; i < sizeof name; i += 2)
        memcpy(name + i, "\xc3\xa4", 2);
    m.name = (struct assent_bytes){(const uint8_t *)name, sizeof name};
    text_init(&out, 100000);
    seata_body_write(&out, &m, 20000);
    assert_true(seata_body_read((struct assent_bytes){(const uint8_t *)out.base, out.size}, &again));
    assert_int_equal(again.name.size, 32766);
    text_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(recorded_frames_are_read_and_written),
        cmocka_unit_test(what_nobody_recorded_is_read_and_written_too),
        cmocka_unit_test(sizes_that_lie_are_refused),
        cmocka_unit_test(bodies_may_end_early_where_clients_do_so),
        cmocka_unit_test(merged_messages_that_lie_are_refused),
        cmocka_unit_test(clients_get_numbers_that_they_know),
        cmocka_unit_test(a_long_text_is_cut_between_characters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
