/* Classifies the errors and parameter types that PostgreSQL reports. */
#include "node/databases/postgresql_result.h"

#include <stdio.h>
#include <string.h>

/* By SQLSTATE; the longest prefix first. */
static const struct {
    const char *prefix;
    enum conn_class class;
} states[] = {
    {"42704", CONN_UNKNOWN},
    {"42710", CONN_EXISTS},
    {"42P01", CONN_NO_TABLE},
    {"3F000", CONN_NO_TABLE},
    {"42501", CONN_FAULT},
    {"40002", CONN_REFUSED},
    {"40", CONN_AGAIN},
    {"55P03", CONN_AGAIN},
    {"57014", CONN_AGAIN},
    {"53", CONN_AGAIN},
    {"08", CONN_LOST},
    {"57P", CONN_LOST},
    {"25P03", CONN_LOST},
    {"0A", CONN_REFUSED},
    {"21", CONN_REFUSED},
    {"22", CONN_REFUSED},
    {"23", CONN_REFUSED},
    {"27", CONN_REFUSED},
    {"42", CONN_REFUSED},
    {"44", CONN_REFUSED},
    {"54", CONN_REFUSED},
    {"P0", CONN_REFUSED},
    {POSTGRESQL_READ_ONLY_STATE, CONN_LOST},
};

enum conn_class postgresql_classify_error(const PGconn *handle, const char *sqlstate)
{
    if (PQstatus(handle) == CONNECTION_BAD)
        return CONN_LOST;
    for (size_t i = 0; sqlstate != NULL && i < sizeof states / sizeof states[0]; i++)
        if (strncmp(sqlstate, states[i].prefix, strlen(states[i].prefix)) == 0)
            return states[i].class;
    return CONN_FAULT;
}

bool postgresql_has_names_only(const PGresult *result, const char *sqlstate)
{
    static const char *const prefixes[] = {"23", "25", "40", "42501", "53", "55P03", "57"};
    const char *function = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
    if (function == NULL || strcmp(function, "exec_stmt_raise") == 0 || strncmp(function, "PLy_", 4) == 0)
        return false;
    if (strncmp(sqlstate, "42", 2) == 0 && PQresultErrorField(result, PG_DIAG_STATEMENT_POSITION) != NULL)
        return true; /* found by the parser, which has no parameters */
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (strncmp(sqlstate, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

enum { OID_BOOL = 16, OID_INT8 = 20, OID_INT2 = 21, OID_INT4 = 23, OID_NUMERIC = 1700 };
enum { OID_TEXT = 25, OID_BPCHAR = 1042, OID_VARCHAR = 1043, OID_UUID = 2950, OID_JSONB = 3802 };

void postgresql_classify_name(struct names *names, int place, const PGresult *description)
{
    names->state[place] = PQnparams(description) <= 64 ? NAME_KNOWN : NAME_UNUSED;
    for (int i = 0; i < PQnparams(description) && names->state[place] == NAME_KNOWN; i++) {
        const Oid type = PQparamtype(description, i);
        if (type == OID_BOOL || type == OID_INT2 || type == OID_INT4 || type == OID_INT8 ||
            type == OID_NUMERIC)
            names->parsing[place] |= UINT64_C(1) << i;
        else if (type != OID_TEXT && type != OID_BPCHAR && type != OID_VARCHAR && type != OID_UUID &&
                 type != OID_JSONB)
            names->state[place] = NAME_UNUSED;
    }
}

void postgresql_list_parameter_types(struct rows *rows, const PGresult *description)
{
    rows_reset(rows, 1, CONN_PARAMETERS_MAX);
    for (int i = 0; i < PQnparams(description) && rows_add(rows); i++) {
        char oid[16];
        rows_put(rows, oid, (size_t)snprintf(oid, sizeof oid, "%u", PQparamtype(description, i)));
    }
}

const Oid *postgresql_declare_types(Oid types[CONN_PARAMETERS_MAX], const struct conn_statement *st)
{
    bool has_any = false;
    for (uint32_t i = 0; i < st->n && i < CONN_PARAMETERS_MAX; i++) {
        types[i] = conn_has_parameter(&st->numeric, i) ? OID_NUMERIC : InvalidOid;
        has_any |= types[i] != InvalidOid;
    }
    return has_any ? types : NULL;
}

bool postgresql_may_use_name(const struct names *names, int place, const struct conn_statement *st)
{
    for (uint32_t i = 0; i < st->n && i < 64; i++)
        if (st->values[i].type == CONN_TEXT && (names->parsing[place] >> i & 1) != 0)
            return false;
    return names->state[place] != NAME_UNUSED;
}
