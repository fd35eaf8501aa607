/* The calls and rows of tests/golden/identity.tsv. */
#include "guard_vectors.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "identity_vectors.h"

enum { CALLER = 1, NAMESPACE, XID, INCARNATION, OP, TOKEN, VERDICT };

static const char *get_header(void *data, const char *header)
{
    static const char *const names[VECTOR_COLUMNS_MAX] = {[NAMESPACE] = "Assent-Namespace",
                                                          [XID] = "Assent-Xid",
                                                          [INCARNATION] = "Assent-Incarnation",
                                                          [OP] = "Assent-Op",
                                                          [TOKEN] = "Assent-Token"};
    const struct vectors *v = data;
    for (int i = NAMESPACE; i <= TOKEN; i++)
        if (strcmp(header, names[i]) == 0 && v->column[i][0] != '\0')
            return v->column[i];
    return strcmp(header, "Assent-Branch") == 0 ? "b" : NULL;
}

static const char *make_call(const struct guard_vectors *db, struct vectors *v)
{
    struct assent_guard_call call;
    if (strcmp(v->column[CALLER], "headers") == 0) {
        assert_int_equal(assent_guard_call_headers(&call, get_header, v), ASSENT_OK);
    } else {
        assert_int_equal(assent_guard_call_init(&call, "tcc", v->column[XID], "b", v->column[OP]), ASSENT_OK);
        assert_int_equal(assent_guard_call_identify(&call, v->column[INCARNATION]), ASSENT_OK);
        call.token = strtoull(v->column[TOKEN], NULL, 10);
    }
    assert_string_equal(call.gid, v->column[XID]);
    if (strcmp(call.op, "outcome") != 0)
        return assent_guard_verdict_name(db->branch(&call));
    const enum assent_guard_outcome outcome = db->outcome(&call);
    return outcome == ASSENT_GUARD_COMMITTED ? "COMMITTED"
           : outcome == ASSENT_GUARD_ABORTED ? "ABORTED"
                                             : "?";
}

void guard_vectors_replay(const struct guard_vectors *db)
{
    struct vectors v = {.file = NULL};
    int calls = 0, rows = 0;
    while (vectors_next(&v)) {
        if (vectors_is(&v, "call")) {
            const char *verdict = make_call(db, &v);
            if (strcmp(verdict, v.column[VERDICT]) != 0)
                fail_msg("line %d: %s", v.line, verdict);
            calls++;
        } else if (vectors_is(&v, "row")) {
            const long state = db->read(v.column[1], "state"), token = db->read(v.column[1], "token");
            if (state != strtol(v.column[2], NULL, 10) || token != strtol(v.column[3], NULL, 10))
                fail_msg("line %d: state %ld, token %ld", v.line, state, token);
            rows++;
        }
    }
    assert_true(calls > 50 && rows > 10);
}
