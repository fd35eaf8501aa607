/* What a client of DTM asks nodes. */
#include "dtm_nodes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

uint16_t branch_port;

char *with_gid(const char *body, const char *gid)
{
    char *out = NULL;
    size_t size;
    FILE *f = open_memstream(&out, &size);
    for (; *body != 0; body++)
        if (*body == '$')
            fputs(gid, f);
        else if (*body == '@')
            fprintf(f, "http://127.0.0.1:%u", branch_port);
        else
            fputc(*body, f);
    fclose(f);
    return out;
}

struct reply post(int node, const char *path, const char *body, const char *gid)
{
    char *text = with_gid(body, gid), url[256];
    snprintf(url, sizeof url, "%s/%s", DTM, path);
    struct reply r = http_call(&h, node, "POST", url, NULL, text);
    free(text);
    return r;
}

void expect(struct reply r, const char *what, int status, const char *part)
{
    if (r.status != status || (part != NULL && strstr(r.body, part) == NULL))
        fail_msg("%s: %d %s, not %d %s", what, r.status, r.body, status, part != NULL ? part : "");
    if (status == 200)
        assert_null(strstr(r.body, "FAILURE"));
    if (status == 500 || status == 503) {
        assert_null(strstr(r.body, "FAILURE"));
        assert_null(strstr(r.body, "ONGOING"));
    }
    reply_free(&r);
}

json_t *query(const char *gid)
{
    char url[256];
    snprintf(url, sizeof url, "%s/query?gid=%s", DTM, gid);
    struct reply r = http_call(&h, 0, "GET", url, NULL, NULL);
    assert_int_equal(r.status, 200);
    json_t *root = json_loads(r.body, 0, NULL);
    assert_non_null(root);
    reply_free(&r);
    return root;
}

const char *member(const json_t *root, const char *a, const char *b)
{
    const char *text = json_string_value(json_object_get(json_object_get(root, a), b));
    return text != NULL ? text : "";
}

void statuses(const char *gid, char out[128])
{
    json_t *root = query(gid), *row;
    size_t i, n = 0;
    json_array_foreach(json_object_get(root, "branches"), i, row)
    {
        assert_int_equal(json_integer_value(json_object_get(row, "id")), i + 1);
        assert_non_null(json_string_value(json_object_get(row, "create_time")));
        assert_non_null(json_string_value(json_object_get(row, "update_time")));
        out[n++] = json_string_value(json_object_get(row, "status"))[0];
    }
    snprintf(out + n, 128 - n, "/%s", member(root, "transaction", "status"));
    json_decref(root);
}

void expect_statuses(const char *gid, const char *want)
{
    char have[128];
    statuses(gid, have);
    if (strcmp(have, want) != 0)
        fail_msg("%s: %s, not %s", gid, have, want);
}

void await_statuses(const char *gid, const char *want)
{
    char have[128] = "";
    for (int64_t end = real_time_ms() + PATIENCE_MS; real_time_ms() < end; harness_settle(&h)) {
        statuses(gid, have);
        if (strcmp(have, want) == 0)
            return;
    }
    fail_msg("%s: %s, not %s", gid, have, want);
}
