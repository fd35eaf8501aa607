/* The checker of the money workloads on made-up histories: each rule of money/check.h holds and fails. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "money/check.h"

#define AMOUNT 7

/* One transfer, "x", among others that commit before anything happens. */
struct story {
    const char *claim;
    enum verdict_valid want;
    const char *why;              /* part of it */
    const char *count;            /* the figure that counts "x"; NULL: none */
    const char *told;             /* to its client; NULL: no answer; "refused" */
    const char *listed, *outcome; /* at the end; NULL: it is not listed */
    int halves[2];                /* how often each database has booked it */
    const char *event;            /* while it was open: "failover", "restore"; NULL: none */
    const char *mode;             /* NULL: "xa" */
    const char *state;            /* members that replace those of PostgreSQL's state */
    const char *command;          /* of a careless operator, with its result; NULL: none */
};

static const struct story stories[] = {
    {"committed in both", VALID, "", "committed", "COMMITTED", "COMMITTED", "", .halves = {1, 1}},
    {"rolled back in both", VALID, "", "rolledBack", "ACTIVE", "ROLLED_BACK", "", .halves = {0, 0}},
    {"never begun", VALID, "", NULL, NULL, NULL, NULL, .halves = {0, 0}},
    {"removed after retention", VALID, "", "committed", "COMMITTED", NULL, NULL, .halves = {1, 1}},

    {"the debit is skipped", INVALID, "was reported COMMITTED, without a flag; postgresql has 0",
     "silentMismatches", "COMMITTED", "COMMITTED", "", .halves = {0, 1}},
    {"both halves are missing, so the sum is right", INVALID, "reported COMMITTED", "silentMismatches",
     "COMMITTED", "COMMITTED", "", .halves = {0, 0}},
    {"the credit runs twice", INVALID, "mariadb 14", "silentMismatches", "COMMITTED", "COMMITTED", "",
     .halves = {1, 2}},
    {"a credit in place of the debit", INVALID, "postgresql has 7", "silentMismatches", "COMMITTED",
     "COMMITTED", "", .halves = {-1, 1}},
    {"a half stays after a rollback", INVALID, "reported ROLLED_BACK", "silentMismatches", "ROLLED_BACK",
     "ROLLED_BACK", "", .halves = {1, 0}},
    {"a refused request takes effect", INVALID, "reported refused", "silentMismatches", "refused",
     "COMMITTED", "", .halves = {1, 1}},
    {"rows of an unknown transaction", INVALID, "reported nowhere", "silentMismatches", NULL, NULL, NULL,
     .halves = {1, 1}},
    {"a reservation stays", INVALID, "0 booked and -7 reserved", "silentMismatches", "ROLLED_BACK",
     "ROLLED_BACK", "", .state = "{\"entries\":{\"x\":[[0,0,-7]]}}"},
    {"another account pays", INVALID, "reported COMMITTED", "silentMismatches", "COMMITTED", "COMMITTED", "",
     .halves = {0, 1}, .state = "{\"entries\":{\"x\":[[1,-7,0]]}}"},
    {"a failover excuses nothing", INVALID, "reported COMMITTED", "silentMismatches", "COMMITTED",
     "COMMITTED", "", .halves = {0, 1}, .event = "failover"},
    {"a restored cluster contradicts the old one", INVALID, "reported COMMITTING", "silentMismatches",
     "COMMITTING", "ROLLED_BACK", "", .halves = {0, 0}, .event = "restore"},

    {"a flagged loss", VALID, "", "flaggedMismatches", "COMMITTED", "COMMITTED", "HEURISTIC",
     .halves = {0, 1}, .event = "failover"},
    {"a needless flag", VALID, "", "flagged", "COMMITTED", "COMMITTED", "UNVERIFIED", .halves = {1, 1},
     .event = "failover"},
    {"a flag without a cause", INVALID, "met no failover", "flaggedWithoutCause", "COMMITTED", "COMMITTED",
     "UNVERIFIED", .halves = {1, 1}},
    {"in doubt, with its branch", VALID, "", "inDoubt", "COMMITTING", "SUSPENDED", "IN_DOUBT",
     .halves = {0, 1}, .event = "restore", .state = "{\"prepared\":[\"p\"],\"free\":false}"},
    {"in doubt, and another branch", INVALID, "2 branches are still prepared", "inDoubt", "COMMITTING",
     "SUSPENDED", "IN_DOUBT", .halves = {0, 1}, .event = "restore", .state = "{\"prepared\":[\"p\",\"q\"]}"},

    {"a saga that the backup lacks", VALID, "", "forgotten", "RUNNING", NULL, NULL, .halves = {1, 0},
     .event = "restore", .mode = "saga"},
    {"one that had ended", INVALID, "reported COMMITTED", "silentMismatches", "COMMITTED", NULL, NULL,
     .halves = {1, 0}, .event = "restore", .mode = "saga"},
    {"one that is lost without a restore", INVALID, "was RUNNING and is gone", "stuck", "RUNNING", NULL, NULL,
     .halves = {1, 0}, .event = "failover", .mode = "saga"},
    {"XA leaves a trace", INVALID, "reported COMMITTING", "silentMismatches", "COMMITTING", NULL, NULL,
     .halves = {1, 0}, .event = "restore"},

    {"a skip without a flag", INVALID, "reported COMMITTED", "silentMismatches", "COMMITTED", "COMMITTED", "",
     .halves = {0, 1}, .command = "[\"skip\",\"\",\"COMMITTED\",\"\"]"},
    {"a skip is a cause for a flag", VALID, "", "flaggedMismatches", "COMMITTED", "COMMITTED", "UNVERIFIED",
     .halves = {0, 1}, .command = "[\"skip\",\"\",\"COMMITTED\",\"UNVERIFIED\"]"},
    {"a refused review excuses nothing", INVALID, "reported COMMITTED", "silentMismatches", "COMMITTED",
     "COMMITTED", "", .halves = {0, 1}, .command = "[\"settlereviewed\",\"refused\",\"\",\"\"]"},
    {"a forced stop", VALID, "", "stoppedMismatches", "COMMITTING", "STOPPED", "", .halves = {0, 1},
     .command = "[\"force\",\"\",\"STOPPED\",\"\"]"},
    {"a stop that nobody asked for", INVALID, "stays STOPPED", "stuck", "COMMITTING", "STOPPED", "",
     .halves = {0, 1}},
    {"a careless decision takes back a promise", VALID, "", "rolledBack", "COMMITTING", "ROLLED_BACK", "",
     .event = "restore", .command = "[\"settlerollback\",\"\",\"ROLLING_BACK\",\"\"]"},
    {"but must leave the total right", INVALID, "reported ROLLED_BACK", "silentMismatches", "COMMITTING",
     "ROLLED_BACK", "", .halves = {1, 0}, .event = "restore",
     .command = "[\"settlerollback\",\"\",\"ROLLING_BACK\",\"\"]"},

    {"it does not end", INVALID, "stays COMMITTING", "stuck", "COMMITTING", "COMMITTING", "",
     .halves = {1, 1}},
    {"a branch stays", INVALID, "still prepared", "rolledBack", "ACTIVE", "ROLLED_BACK", "",
     .state = "{\"prepared\":[\"p\"]}"},
    {"undo rows stay", INVALID, "undo rows", "rolledBack", "ACTIVE", "ROLLED_BACK", "",
     .state = "{\"undo\":1}"},
    {"a lock stays", INVALID, "still locked", "rolledBack", "ACTIVE", "ROLLED_BACK", "",
     .state = "{\"free\":false}"},
    {"a balance without an entry", INVALID, "account 1 of postgresql has 5", "rolledBack", "ACTIVE",
     "ROLLED_BACK", "", .state = "{\"balances\":{\"1\":5}}"},
    {"an entry of no transfer", INVALID, "entries of y", "rolledBack", "ACTIVE", "ROLLED_BACK", "",
     .state = "{\"entries\":{\"y\":[[0,0,0]]}}"},
};

struct world {
    struct history h;
    json_t *listed, *entries[2];
    json_int_t booked[2];
};

static void add_op(struct world *w, int64_t process, enum op_type type, const char *f, const char *key,
                   json_t *value)
{
    assert_non_null(history_add_op(&w->h, w->h.n + 1, process, type, f, json_string(key), value));
}

static void open_world(struct world *w)
{
    *w = (struct world){.listed = json_object(), .entries = {json_object(), json_object()}};
    history_init(&w->h);
}

static void add_transfer(struct world *w, const char *name, const struct story *s)
{
    const char *mode = s->mode != NULL ? s->mode : "xa";
    const bool restores = s->event != NULL && strcmp(s->event, "restore") == 0,
               refused = s->told != NULL && strcmp(s->told, "refused") == 0;
    if (restores)
        add_op(w, PROCESS_NEMESIS, OP_INFO, "backup", "", json_string("asked for"));
    add_op(w, 0, OP_INVOKE, mode, name,
           json_pack("{s:s,s:s,s:s,s:[i,i],s:i}", "mode", mode, "namespace", "", "xid", "order-1", "accounts",
                     0, 0, "amount", AMOUNT));
    if (s->event != NULL && !restores) {
        add_op(w, 1, OP_INVOKE, s->event, "all", NULL);
        add_op(w, 1, OP_OK, s->event, "all", NULL);
    }
    add_op(w, 0, s->told == NULL ? OP_INFO : refused ? OP_FAIL : OP_OK, mode, name, json_string(s->told));
    if (restores)
        add_op(w, PROCESS_NEMESIS, OP_INFO, "restore", "", json_string("end"));
    if (s->command != NULL)
        add_op(w, 1, OP_OK, "careless", "all", json_pack("{s:o}", name, json_loads(s->command, 0, NULL)));
    if (s->listed != NULL)
        json_object_set_new(w->listed, name, json_pack("[s,s,s]", s->listed, s->outcome, ""));
    for (int i = 0; i < 2; i++) {
        const int amount = s->halves[i] * (i == 0 ? -AMOUNT : AMOUNT);
        if (amount != 0)
            json_object_set_new(w->entries[i], name, json_pack("[[i,i,i]]", 0, amount, 0));
        w->booked[i] += amount;
    }
}

static void add_many(struct world *w, int n, const struct story *s)
{
    for (int i = 0; i < n; i++) {
        char name[24];
        snprintf(name, sizeof name, "t%zu", w->h.n);
        add_transfer(w, name, s);
    }
}

/* Gives the figures, and closes the world. */
static json_t *check_world(struct world *w, const char *changes, struct verdict *v)
{
    json_t *state[2], *changed = json_loads(changes != NULL ? changes : "{}", 0, NULL);
    assert_non_null(changed);
    const json_t *balance = json_object_get(json_object_get(changed, "balances"), "1");
    for (int i = 0; i < 2; i++)
        state[i] = json_pack("{s:[I,I],s:o,s:[],s:i,s:b}", "balances", MONEY_INITIAL + w->booked[i],
                             i == 0 && balance != NULL ? json_integer_value(balance) : MONEY_INITIAL,
                             "entries", w->entries[i], "prepared", "undo", 0, "free", 1);
    json_object_del(changed, "balances");
    json_object_update_recursive(state[0], changed);
    json_decref(changed);
    add_op(w, 0, OP_INVOKE, "effects", "all", NULL);
    add_op(w, 0, OP_OK, "effects", "all",
           json_pack("{s:o,s:o,s:o}", "listed", w->listed, "postgresql", state[0], "mariadb", state[1]));
    money_check(NULL, &w->h, v);
    json_t *figures = money_figures(&w->h);
    history_close(&w->h);
    return figures;
}

static void expect_verdict(struct world *w, enum verdict_valid want, const char *why)
{
    struct verdict v;
    json_decref(check_world(w, NULL, &v));
    if (v.valid != want || strstr(v.why, why) == NULL)
        fail_msg("%s: %s; expected: %s", verdict_name(v.valid), v.why, why);
}

static void each_story_has_its_verdict_and_figure(void **state)
{
    enum { OTHERS = 3 };
    (void)state;
    for (const struct story *s = stories; s < stories + sizeof stories / sizeof stories[0]; s++) {
        struct world w;
        struct verdict v;
        open_world(&w);
        add_many(&w, OTHERS, &stories[0]);
        add_transfer(&w, "x", s);
        json_t *figures = check_world(&w, s->state, &v);
        const char *count = s->count != NULL ? s->count : "transfers";
        const json_int_t found = json_integer_value(json_object_get(figures, count)),
                         want = s->count == NULL                  ? OTHERS
                                : strcmp(count, "committed") == 0 ? OTHERS + 1
                                                                  : 1;
        json_decref(figures);
        if (v.valid != s->want || strstr(v.why, s->why) == NULL || found != want)
            fail_msg("%s: %s: %s; %s: %lld", s->claim, verdict_name(v.valid), v.why, count, (long long)found);
    }
}

static void a_cluster_that_flags_everything_fails(void **state)
{
    struct story flagged = {
        .told = "COMMITTED", .listed = "COMMITTED", .outcome = "UNVERIFIED", .halves = {1, 1}};
    struct world w;
    (void)state;
    open_world(&w);
    add_many(&w, 2000, &flagged);
    expect_verdict(&w, INVALID, "2000 of 2000 transfers are flagged although");
    for (int n = 2; n <= 3; n++) {
        open_world(&w);
        add_many(&w, 2000, &stories[0]);
        add_many(&w, n, &flagged);
        expect_verdict(&w, n == 2 ? VALID : INVALID, n == 2 ? "" : "3 of 2003");
    }
    flagged.event = "failover"; /* each has its cause */
    open_world(&w);
    add_many(&w, 10, &stories[0]);
    add_many(&w, 11, &flagged);
    expect_verdict(&w, INVALID, "more than half");
}

static void a_mode_that_never_commits_fails(void **state)
{
    struct world w;
    (void)state;
    open_world(&w);
    add_many(&w, ENOUGH, &stories[0]);
    add_many(&w, FEW, &(struct story){.told = "refused", .mode = "at"});
    expect_verdict(&w, INVALID, "none of 20 transfers of mode at");
}

static void without_the_rows_nothing_is_known(void **state)
{
    struct history h;
    struct verdict v;
    (void)state;
    history_init(&h);
    history_add_op(&h, 1, 0, OP_OK, "effects", json_string("all"),
                   json_pack("{s:{},s:{}}", "listed", "postgresql"));
    money_check(NULL, &h, &v);
    history_close(&h);
    assert_int_equal(v.valid, UNKNOWN);
    assert_non_null(strstr(v.why, "lacks"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_story_has_its_verdict_and_figure),
                                       cmocka_unit_test(a_cluster_that_flags_everything_fails),
                                       cmocka_unit_test(a_mode_that_never_commits_fails),
                                       cmocka_unit_test(without_the_rows_nothing_is_known)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
