/* Every duration in the tables of fields, at its maximum: it is refused by name, or all of its bits count. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/codec/level.h"
#include "txn_case.h"

#define BRANCH "'branch':'b','confirmUrl':'http://p','cancelUrl':'http://p'"
#define KEY    "'signingKey':'0123456789abcdef0123456789abcdef'"
#define CALL   "'name':'f','xid':'n','branch':'b','queryUrl':'http://p'," KEY

/* The other fields of each command that has a duration, and of the members of its lists. */
static const char *const required[COMMAND_NR] = {
    [COMMAND_TXN_BEGIN] = "'xid':'n'",
    [COMMAND_TXN_BRANCH] = ("'xid':'t'," BRANCH),
    [COMMAND_TXN_STEP] = ("'xid':'t','branch':'b','step':'s','cancelUrl':'http://p'," KEY),
    [COMMAND_TXN_DELEGATE] = ("'xid':'t','branch':'b','queryUrl':'http://p'," KEY),
    [COMMAND_TXN_COMMIT] = "'xid':'t'",
    [COMMAND_SAGA_SUBMIT] = "'xid':'n'",
    [COMMAND_MESSAGE_PREPARE] = "'xid':'n','queryUrl':'http://p'",
    [COMMAND_MESSAGE_SUBMIT] = "'xid':'n'",
    [COMMAND_WORKFLOW_PREPARE] = "'xid':'n'",
    [COMMAND_PROCESS_ADVANCE] = "'xid':'p','position':0",
    [COMMAND_BUSINESS_PUT] = "'businessType':'n'",
    [COMMAND_BUSINESS_EXECUTE] = "'businessType':'b'",
    [COMMAND_TXN_ACT_MANY] = "'act':'pause','by':'ann','reason':'r','mode':'XA'",
    [COMMAND_FREEZE] = "'xid':'t','resource':'held'",
    [COMMAND_SESSION_OPEN] = "",
    [COMMAND_NODE_REGISTER] = "'node':'n'",
    [COMMAND_SETTINGS_PUT] = "'by':'ann','reason':'r'",
    [COMMAND_MOVE_STEP] = "'step':'close'",
    [COMMAND_ARCHIVE_PUT] = "'resource':'pg','by':'ann','reason':'r'",
};

struct duration {
    uint32_t type;
    const char *list; /* whose members have the field; NULL: the command has it */
    const struct field *field;
};

struct effect {
    uint64_t digest;
    int64_t timer_us, work_us; /* the first that are due */
};

static void write_args(const struct duration *d, uint64_t value, const char *start_id, char *out, size_t size)
{
    char pair[64];
    const bool has_branches = d->list != NULL && strcmp(d->list, "branches") == 0;
    const bool is_type = d->type == COMMAND_BUSINESS_PUT;
    const bool has_steps =
        !has_branches && (is_type || d->type == COMMAND_SAGA_SUBMIT || d->type == COMMAND_MESSAGE_PREPARE ||
                          d->type == COMMAND_MESSAGE_SUBMIT);
    const char *mode = has_branches ? "TCC" : strcmp(d->field->name, "delayMs") == 0 ? "MESSAGE" : "SAGA";
    FILE *text = fmemopen(out, size, "w");
    snprintf(pair, sizeof pair, "'%s':%llu", d->field->name, (unsigned long long)value);
    fprintf(text, "{%s", required[d->type]);
    if (is_type)
        fprintf(text, ",'mode':'%s'", mode);
    if (has_branches || has_steps)
        fprintf(text, ",%s%s%s}]", has_steps ? "'steps':[{'actionUrl':'http://p'" : "'branches':[{" BRANCH,
                d->list != NULL ? "," : "", d->list != NULL ? pair : "");
    if (d->type == COMMAND_PROCESS_ADVANCE && strcmp(d->list, "step") == 0)
        fprintf(text,
                ",'step':{'name':'f','branch':'step-%s-0-0','step':'s','cancelUrl':'http://p'," KEY ",%s}",
                start_id, pair);
    else if (d->type == COMMAND_PROCESS_ADVANCE)
        fprintf(text, ",'%s':{%s%s}", d->list, strcmp(d->list, "call") == 0 ? CALL "," : "", pair);
    if (d->list == NULL)
        fprintf(text, "%s%s", d->type == COMMAND_SESSION_OPEN ? "" : ",", pair);
    fputc('}', text);
    fclose(text);
}

/* False: the value is refused. */
static bool apply_duration(const struct duration *d, uint64_t value, struct effect *effect)
{
    struct sm_harness harness, *h = &harness;
    char args[512];
    sm_harness_open(h);
    snprintf(args, sizeof args, "{'level':%d,'draw':258,'cluster':5,'incarnation':1,'wallUs':1}",
             LEVEL_NEWEST);
    ok(h, COMMAND_FEATURE_LEVEL, args);
    ok(h, COMMAND_RESOURCE_PUT,
       "{'resource':'pg','kind':'postgresql','address':'a','database':'d','user':'u'}");
    ok(h, COMMAND_BUSINESS_PUT, "{'businessType':'b','mode':'SAGA','steps':[{'actionUrl':'http://p'}]}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'t','timeoutMs':0}");
    ok(h, COMMAND_TXN_BEGIN, "{'xid':'holder','timeoutMs':0}");
    ok(h, COMMAND_FREEZE, "{'xid':'holder','resource':'held'}");
    if (d->type == COMMAND_PROCESS_ADVANCE) {
        ok(h, COMMAND_PROCESS_START, "{'xid':'p','name':'n','url':'http://p'," KEY "}");
        assert_int_equal(sm_ask(h, QUERY_PROCESS, "{'xid':'p'}"), ASSENT_OK);
    }
    write_args(d, value, sm_text(h, "startId"), args, sizeof args);
    if (d->type == COMMAND_MOVE_STEP) {
        ok(h, d->type, "{'step':'leave','cluster':'000000000000000b','endpoints':'http://b:1'}");
        sprintf(strrchr(args, '}'), ",'id':%llu}", (unsigned long long)sm_uint(h, "id"));
    }
    const int code = sm_run(h, d->type, args);
    if (code != ASSENT_OK && (code != ASSENT_INVALID || strstr(sm_detail(h), d->field->name) == NULL))
        fail_msg("%s %s: %s", command_schema(d->type)->name, args, sm_detail(h));
    *effect = (struct effect){sm_digest(h->sm), sm_next_due_us(h->sm), sm_next_work_us(h->sm)};
    sm_harness_close(h);
    return code == ASSENT_OK;
}

static void check_duration(const struct duration *d)
{
    const uint64_t max = d->field->max, cut = max & (max > UINT32_MAX ? UINT32_MAX : INT32_MAX);
    struct effect whole, part, least;
    print_message("%s %s %s\n", command_schema(d->type)->name, d->list != NULL ? d->list : "-",
                  d->field->name);
    assert_non_null(required[d->type]);
    assert_true(max > 0);
    if (!apply_duration(d, max, &whole) || cut == max || !apply_duration(d, cut, &part))
        return;
    assert_true(whole.timer_us >= part.timer_us && whole.work_us >= part.work_us);
    if (apply_duration(d, cut / 2, &least) && least.digest != part.digest) /* else it is not stored */
        assert_true(whole.digest != part.digest);
}

static uint32_t check_fields(uint32_t type, const char *list, const struct field *fields)
{
    uint32_t n = 0;
    for (const struct field *f = fields; f->name != NULL; f++) {
        const size_t size = strlen(f->name);
        if (f->kind == FIELD_OBJECTS)
            n += check_fields(type, f->name, f->fields);
        if (f->kind != FIELD_UINT || (f->flags & FIELD_INTERNAL) != 0 || size < 2 ||
            strcmp(f->name + size - 2, "Ms") != 0)
            continue;
        check_duration(&(struct duration){type, list, f});
        n++;
    }
    return n;
}

static void no_duration_is_cut(void **state)
{
    uint32_t n = 0;
    (void)state;
    for (uint32_t type = 0; type < COMMAND_NR; type++) {
        const struct schema *schema = command_schema(type);
        if (schema != NULL && !schema->internal)
            n += check_fields(type, NULL, schema->fields);
    }
    assert_true(n > 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_duration_is_cut)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
