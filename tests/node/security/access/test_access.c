/* Claims about who gets through the doors of a node that was started without --insecure. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <gnutls/x509.h>
#include <nettle/base64.h>
#include <nettle/sha2.h>

#include "certs.h"
#include "node/api/http/routes.h"
#include "node/leader/forward.h"
#include "node/security/access/access.h"
#include "node/security/access/identities.h"
#include "nodes.h"
#include "text_file.h"

#define ADMIN_TOKEN "0123456789abcdef0123456789abcdef"
#define ADMIN       "Authorization: Bearer " ADMIN_TOKEN "\r\n"

static char token_file[64];

const struct nodes nodes = {.n = 2, .options = {"--admin-token-file", token_file}};

static int start(void **state)
{
    snprintf(token_file, sizeof token_file, "/tmp/assent-token-XXXXXX");
    text_file(token_file, ADMIN_TOKEN "\n");
    nodes_start(state);
    for (int i = 0; i < h.n; i++)
        h.config[i].insecure = false; /* without the TLS that the program asks for then */
    return 0;
}

static int stop(void **state)
{
    unlink(token_file);
    return nodes_stop(state);
}

static int ask(int node, const char *method, const char *path, const char *headers, const char *body,
               const char *part)
{
    struct reply r = http_call(&h, node, method, path, headers, body);
    if (part != NULL && strstr(r.head, part) == NULL && strstr(r.body, part) == NULL)
        fail_msg("%s %s: no '%s' in %s%s", method, path, part, r.head, r.body);
    int status = r.status;
    reply_free(&r);
    return status;
}

/* The path of a row, with something in place of its captures. */
static void path_of(const struct route *route, char *out, size_t size)
{
    size_t n = (size_t)snprintf(out, size, "%s", route->root ? "" : ROUTES_BASE);
    for (const char *at = route->pattern; *at != 0 && n < size - 1;) {
        out[n++] = *at == '{' ? '1' : *at;
        at = *at == '{' ? strchr(at, '}') + 1 : at + 1;
    }
    out[n] = 0;
}

static void every_path_but_the_open_ones_wants_a_login(void **state)
{
    (void)state;
    const uint64_t applied = h.node[0].applied_index;
    for (uint32_t i = 0; i < routes_n; i++) {
        char path[256];
        path_of(&routes[i], path, sizeof path);
        const bool open = route_needs(&routes[i]).role == ROLE_PUBLIC;
        const char *body = route_has_body(&routes[i]) ? "{}" : NULL;
        int status = ask(0, routes[i].method, path, NULL, body,
                         open ? NULL : "WWW-Authenticate: Bearer realm=\"assent\"\r\n");
        if ((status != 401) != open)
            fail_msg("%s %s without a login: %d", routes[i].method, path, status);
        status = ask(0, routes[i].method, path, "Authorization: Bearer " ADMIN_TOKEN "x\r\n", body,
                     open ? NULL : "error=\"invalid_token\"");
        if ((status != 401) != open)
            fail_msg("%s %s with a wrong token: %d", routes[i].method, path, status);
    }
    assert_int_equal(h.node[0].applied_index, applied);
}

static void the_first_admin_does_everything(void **state)
{
    (void)state;
    for (int node = 0; node < 2; node++) {
        assert_int_equal(ask(node, "POST", "/api/v1/lamport/tick", ADMIN, "{\"clock\":\"a\"}", NULL), 200);
        assert_int_equal(ask(node, "POST", "/api/v1/tso", ADMIN, "{}", NULL), 200);
        assert_int_equal(ask(node, "GET", "/api/v1/lamport/current?clock=a", ADMIN, NULL, NULL), 200);
        assert_int_equal(ask(node, "GET", "/api/v1/cluster", ADMIN, NULL, NULL), 200);
    }
    assert_int_equal(
        ask(0, "GET", "/api/v1/cluster", "authorization: bearer  " ADMIN_TOKEN " \r\n", NULL, NULL), 200);
}

static void what_is_no_bearer_token_is_refused(void **state)
{
    (void)state;
    static const char bare[] = "Authorization: " ADMIN_TOKEN "\r\n";
    const char *const headers[] = {"Authorization: Bearer\r\n", bare, "Authorization: Digest x\r\n",
                                   "Authorization: Bearer \r\n",
                                   "Authorization: Bearer 0123456789abcdef0123456789abcde\r\n"};
    const uint64_t before = access_refused(h.node[0].access);
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++)
        assert_int_equal(ask(0, "GET", "/api/v1/cluster", headers[i], NULL, "UNAUTHENTICATED"), 401);
    assert_int_equal(access_refused(h.node[0].access) - before, sizeof headers / sizeof headers[0]);
}

static void clients_of_dtm_log_in_too(void **state)
{
    (void)state;
    assert_int_equal(ask(0, "GET", "/api/ping", NULL, NULL, NULL), 200);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/newGid", NULL, NULL, NULL), 401);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/all", NULL, NULL, NULL), 401);
    assert_int_equal(ask(0, "POST", "/api/dtmsvr/submit", NULL, "{}", NULL), 401);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/newGid", ADMIN, NULL, NULL), 200);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/all", ADMIN, NULL, NULL), 200);
}

/* An address for documentation, which is only read: the node goes on listening where it does. */
static void an_open_node_that_others_reach_is_told_of(void **state)
{
    (void)state;
    struct node *node = &h.node[0];
    struct access *before = node->access, *open;
    char *address = h.config[0].http.item[0], err[256], far[] = "192.0.2.1:8080";
    h.config[0].insecure = true;
    assert_null(access_exposed(before));
    assert_int_equal(
        ask(0, "GET", "/api/v1/cluster", NULL, NULL, "\"warnings\":[],\"insecure\":true,\"exposed\":false"),
        200);
    h.config[0].http.item[0] = far;
    assert_int_equal(access_open(&open, node, err, sizeof err), ASSENT_OK);
    assert_string_equal(access_exposed(open), far);
    node->access = open;
    assert_int_equal(ask(0, "GET", "/api/v1/cluster", NULL, NULL, "\"exposed\":true"), 200);
    assert_int_equal(ask(0, "GET", "/api/v1/cluster", NULL, NULL, "no authentication: --insecure"), 200);
    node->access = before;
    access_close(open);
    h.config[0].insecure = false;
    assert_int_equal(access_open(&open, node, err, sizeof err), ASSENT_OK);
    assert_null(access_exposed(open));
    access_close(open);
    h.config[0].http.item[0] = address;
}

/* ---- identities ---- */

/* Tokens and their SHA-256. */
#define VIEWER   "Authorization: Bearer viewer-token-of-the-test\r\n"
#define CLIENT   "Authorization: Bearer client-token-of-the-test\r\n"
#define OPERATOR "Authorization: Bearer operator-token-of-the-test\r\n"
#define SHOP     "Authorization: Bearer shop-token-of-the-test\r\n"
#define IN_SHOP  "X-Assent-Namespace: shop\r\n"

static void put(const char *name, const char *fields)
{
    char path[128], body[512], token[128];
    struct sha256_ctx ctx;
    uint8_t hash[SHA256_DIGEST_SIZE];
    snprintf(path, sizeof path, "/api/v1/identities/%s", name);
    snprintf(token, sizeof token, "%s-token-of-the-test", name);
    sha256_init(&ctx);
    sha256_update(&ctx, strlen(token), (uint8_t *)token);
    sha256_digest(&ctx, sizeof hash, hash);
    int n = snprintf(body, sizeof body, "{%s,\"tokenHash\":\"", fields);
    for (size_t i = 0; i < sizeof hash; i++)
        n += snprintf(body + n, sizeof body - (size_t)n, "%02x", hash[i]);
    snprintf(body + n, sizeof body - (size_t)n, "\"}");
    assert_int_equal(ask(1, "PUT", path, ADMIN, body, "\"created\":true"), 200);
}

static int start_with_identities(void **state)
{
    start(state);
    put("viewer", "\"role\":\"viewer\"");
    put("client", "\"role\":\"client\"");
    put("operator", "\"role\":\"operator\"");
    put("shop", "\"grants\":[{\"namespace\":\"shop\",\"role\":\"client\"}]");
    return 0;
}

/* Each path by who lacks its role by one step: nothing happens, and the answer names the role. */
static void a_role_too_low_does_nothing(void **state)
{
    (void)state;
    static const char *const below[] = {
        [ROLE_CLIENT] = VIEWER, [ROLE_OPERATOR] = CLIENT, [ROLE_ADMIN] = OPERATOR};
    const uint64_t applied = h.node[0].applied_index;
    uint32_t tried = 0;
    for (uint32_t i = 0; i < routes_n; i++) {
        const enum role role = route_needs(&routes[i]).role;
        char path[256], lacks[64];
        path_of(&routes[i], path, sizeof path);
        snprintf(lacks, sizeof lacks, "lacks the role %s", role_name(role));
        if (role < ROLE_CLIENT)
            continue;
        for (int node = 0; node < 2; node++)
            if (ask(node, routes[i].method, path, below[role], route_has_body(&routes[i]) ? "{}" : NULL,
                    lacks) != 403)
                fail_msg("%s %s", routes[i].method, path);
        tried++;
    }
    assert_true(tried > 50);
    assert_int_equal(h.node[0].applied_index, applied);
}

static void who_has_the_role_gets_through(void **state)
{
    (void)state;
    assert_int_equal(ask(1, "POST", "/api/v1/transaction/begin", CLIENT, "{\"xid\":\"t1\"}", NULL), 200);
    assert_int_equal(ask(1, "GET", "/api/v1/transaction/t1", VIEWER, NULL, "t1"), 200);
    assert_int_equal(ask(0, "POST", "/api/v1/lamport/tick", CLIENT, "{}", NULL), 200);
    assert_int_equal(ask(1, "POST", "/api/v1/tso", CLIENT, "{}", NULL), 200);
    assert_int_equal(ask(0, "GET", "/api/v1/identities", ADMIN, NULL, "\"identity\":\"client\""), 200);
    assert_int_equal(ask(0, "GET", "/api/v1/whoami", SHOP, NULL,
                         "{\"name\":\"shop\",\"anonymous\":false,\"role\":\"\",\"grants\":"
                         "[{\"namespace\":\"shop\",\"role\":\"client\"}]}"),
                     200);
}

static void a_grant_ends_at_its_namespace(void **state)
{
    (void)state;
    static const char begin[] = "/api/v1/transaction/begin", other[] = SHOP "X-Assent-Namespace: shop2\r\n";
    for (int node = 0; node < 2; node++) {
        assert_int_equal(ask(node, "POST", begin, SHOP, "{}", "client for the default namespace"), 403);
        assert_int_equal(ask(node, "POST", begin, other, "{}", "client for namespace shop2"), 403);
        assert_int_equal(ask(node, "POST", begin, SHOP IN_SHOP, "{}", NULL), 200);
        assert_int_equal(ask(node, "GET", "/api/v1/transactions", SHOP, NULL, "viewer for the default"), 403);
        assert_int_equal(ask(node, "GET", "/api/v1/transactions", SHOP IN_SHOP, NULL, NULL), 200);
        assert_int_equal(ask(node, "GET", "/api/v1/transactions/counts", SHOP IN_SHOP, NULL, NULL), 200);
        assert_int_equal(ask(node, "GET", "/api/v1/transactions/counts?all=true", SHOP IN_SHOP, NULL,
                             "for all namespaces"),
                         403);
        assert_int_equal(ask(node, "GET", "/api/v1/events", SHOP, NULL, "viewer for the default"), 403);
        assert_int_equal(ask(node, "POST", "/api/v1/lamport/tick", SHOP IN_SHOP, "{}", NULL), 200);
        /* what all namespaces share */
        assert_int_equal(
            ask(node, "POST", "/api/v1/timestamp/event", SHOP IN_SHOP, "{}", "for all namespaces"), 403);
        assert_int_equal(ask(node, "POST", "/api/v1/tso", SHOP IN_SHOP, "{}", NULL), 200);
        assert_int_equal(ask(node, "GET", "/api/dtmsvr/all", SHOP, NULL, "viewer for the default"), 403);
        assert_int_equal(ask(node, "GET", "/api/dtmsvr/all", SHOP IN_SHOP, NULL, NULL), 200);
    }
}

static void the_record_names_who_logged_in(void **state)
{
    (void)state;
    static const char liar[] = "{\"url\":\"http://h/a\",\"by\":\"somebody else\"}";
    assert_int_equal(ask(1, "POST", "/api/v1/topics/t", OPERATOR, liar, NULL), 200);
    assert_int_equal(ask(0, "GET", "/api/v1/audit?limit=1", VIEWER, NULL, "\"by\":\"operator\""), 200);
    assert_int_equal(ask(0, "DELETE", "/api/v1/topics/t?by=nobody", OPERATOR, NULL, NULL), 200);
    assert_int_equal(ask(0, "GET", "/api/v1/audit?limit=1", VIEWER, NULL, "\"by\":\"operator\""), 200);
    assert_int_equal(
        ask(0, "POST", "/api/v1/settings", ADMIN, "{\"reason\":\"r\",\"retentionMs\":86400000}", NULL), 200);
    assert_int_equal(ask(1, "GET", "/api/v1/audit?limit=1", VIEWER, NULL, "\"by\":\"admin-token-file\""),
                     200);
}

/* A proxy sends the requests of everybody over one connection. */
static void a_connection_does_not_keep_a_login(void **state)
{
    (void)state;
    static const char topic[] = "/api/v1/topics/shared", url[] = "{\"url\":\"http://h/a\"}",
                      audit[] = "/api/v1/audit?limit=1", begin[] = "/api/v1/transaction/begin?waitMs=1",
                      elsewhere[] = CLIENT "Assent-Cluster: x\r\n";
    static const struct {
        const char *method, *path, *headers, *body;
        int status;
        const char *part;
    } rows[] = {
        {"GET", audit, ADMIN, NULL, 200, NULL},
        {"POST", topic, OPERATOR, url, 200, NULL},
        {"GET", audit, OPERATOR, NULL, 200, "\"by\":\"operator\""},
        {"DELETE", topic, ADMIN, NULL, 200, NULL},
        {"GET", audit, ADMIN, NULL, 200, "\"by\":\"admin-token-file\""},
        {"POST", begin, VIEWER, "{}", 403, "viewer lacks the role client"},
        {"POST", begin, CLIENT, "{}", 200, NULL},
        {"POST", begin, CLIENT, "{}", 200, NULL},
        {"POST", begin, CLIENT, "{\"unknown\":1}", 400, "unknown"},
        {"POST", begin, elsewhere, "{}", 400, "hexadecimal digits"},
        {"GET", audit, NULL, NULL, 401, NULL},
        {"GET", audit, ADMIN, NULL, 200, NULL},
        {"POST", begin, NULL, "{}", 401, NULL},
    };
    struct client c;
    client_open(&c, &h, 0, false);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct reply r;
        client_ask(&c, rows[i].method, rows[i].path, rows[i].headers, rows[i].body);
        client_wait(&c, &r);
        reply_expect(r, rows[i].status, rows[i].part);
    }
    client_close(&c);
}

/* From the moment that the removal is answered, on every node. */
static void a_removed_identity_is_out_at_once(void **state)
{
    (void)state;
    static const char query[] = "/api/v1/transaction/status/none";
    put("leaver", "\"role\":\"operator\"");
    static const char leaver[] = "Authorization: Bearer leaver-token-of-the-test\r\n";
    assert_int_equal(ask(1, "GET", query, leaver, NULL, "TXN_NOT_FOUND"), 404);
    assert_int_equal(ask(0, "PUT", "/api/v1/identities/leaver", ADMIN, "{\"role\":\"viewer\"}", NULL), 200);
    assert_int_equal(ask(1, "POST", "/api/v1/topics/t", leaver, "{\"url\":\"u\"}", "lacks the role operator"),
                     403);
    assert_int_equal(ask(0, "DELETE", "/api/v1/identities/leaver", ADMIN, NULL, NULL), 200);
    for (int node = 1; node >= 0; node--) {
        assert_int_equal(ask(node, "GET", query, leaver, NULL, "UNAUTHENTICATED"), 401);
        assert_int_equal(ask(node, "POST", "/api/v1/transaction/begin", leaver, "{}", "UNAUTHENTICATED"),
                         401);
    }
}

static void log_in_by_certificate(const char *file, struct principal *out)
{
    gnutls_datum_t pem, der;
    gnutls_x509_crt_t certificate;
    assert_int_equal(gnutls_load_file(file, &pem), 0);
    gnutls_x509_crt_init(&certificate);
    assert_int_equal(gnutls_x509_crt_import(certificate, &pem, GNUTLS_X509_FMT_PEM), 0);
    assert_int_equal(gnutls_x509_crt_export2(certificate, GNUTLS_X509_FMT_DER, &der), 0);
    const struct access_proof proof = {.certificate = {der.data, der.size}};
    access_login(h.node[0].access, &proof, out);
    gnutls_x509_crt_deinit(certificate);
    gnutls_free(pem.data);
    gnutls_free(der.data);
}

/* TLS has verified it before. */
static void a_certificate_proves_who_has_its_subject(void **state)
{
    (void)state;
    struct certs certs;
    struct principal p;
    certs_make(&certs);
    certs_issue(&certs, "payer", NULL, "ca", 1);
    log_in_by_certificate(certs_cert(&certs, "payer"), &p);
    assert_false(p.known);
    assert_non_null(strstr(p.refusal, "subject"));
    /* a token whose text is the subject proves nothing */
    assert_int_equal(ask(0, "PUT", "/api/v1/identities/payer", ADMIN,
                         "{\"role\":\"client\",\"subject\":\"CN=payer\"}", NULL),
                     200);
    assert_int_equal(ask(0, "GET", "/api/v1/whoami", "Authorization: Bearer CN=payer\r\n", NULL, NULL), 401);
    log_in_by_certificate(certs_cert(&certs, "payer"), &p);
    assert_true(p.known);
    assert_string_equal(p.name, "payer");
    assert_true(p.until_s < node_now_us() / 1000000 + 2 * 3600); /* no longer than the certificate */
    assert_int_equal(ask(0, "DELETE", "/api/v1/identities/payer", ADMIN, NULL, NULL), 200);
    access_renew(h.node[0].access, &p);
    assert_false(p.known);
    certs_remove(&certs);
}

/* ---- what a follower says of who asks ---- */

struct answered {
    int status; /* -1: not yet */
    char detail[256];
};

static void on_answer(struct forward_wait *wait, int status, struct assent_bytes result,
                      struct assent_bytes detail)
{
    struct answered *a = wait->data;
    (void)result;
    a->status = status;
    snprintf(a->detail, sizeof a->detail, "%.*s", (int)detail.size, (const char *)detail.base);
}

static struct answered forward_as(const struct principal *asker, uint32_t type)
{
    static const struct command_session none = {.kind = SESSION_NONE};
    struct answered a = {.status = -1};
    struct forward_wait wait = {.data = &a};
    struct codec_writer w;
    codec_writer_init(&w);
    command_begin(&w, type, &none, 1);
    codec_cstr(&w, "forwarded");
    assert_int_equal(forward_call(h.node[1].forward, &wait, 1, 0, codec_written(&w), asker, on_answer),
                     ASSENT_OK);
    harness_until(&h, a.status >= 0);
    codec_writer_close(&w);
    return a;
}

/* What a node says of an identity counts less than what the leader knows. */
static void the_leader_looks_up_who_asks(void **state)
{
    (void)state;
    static const uint8_t viewer[] = "viewer-token-of-the-test";
    struct principal p = {.known = true, .until_s = INT64_MAX, .name = "ann"};
    const uint64_t applied = h.node[0].applied_index;
    principal_grant(&p, ROLE_VIEWER, true, (struct assent_bytes){NULL, 0});
    struct answered a =
        forward_as(&p, COMMAND_LAMPORT_TICK); /* a signed token: the grants are all there is */
    assert_int_equal(a.status, ASSENT_FORBIDDEN);
    assert_non_null(strstr(a.detail, "ann lacks the role client"));
    p.grant[0].role = ROLE_ADMIN;
    p.stored = true;
    memset(p.proof, 1, sizeof p.proof);
    a = forward_as(&p, COMMAND_LAMPORT_TICK); /* an identity that is gone */
    assert_int_equal(a.status, ASSENT_UNAUTHENTICATED);
    identities_proof_of_token((struct assent_bytes){viewer, sizeof viewer - 1}, p.proof);
    a = forward_as(&p, COMMAND_LAMPORT_TICK); /* one that has another role by now */
    assert_int_equal(a.status, ASSENT_FORBIDDEN);
    assert_non_null(strstr(a.detail, "viewer lacks the role client"));
    assert_int_equal(h.node[0].applied_index, applied);
    p.stored = false;
    assert_int_equal(forward_as(&p, COMMAND_LAMPORT_TICK).status, ASSENT_OK);
}

/* Not one event is told to who is out. */
static void a_stream_ends_with_its_login(void **state)
{
    (void)state;
    struct client c;
    put("reader", "\"role\":\"viewer\"");
    client_open(&c, &h, 0, false);
    client_ask(&c, "GET", "/api/v1/events", "Authorization: Bearer reader-token-of-the-test\r\n", NULL);
    while (c.in == NULL || strstr(c.in, "retry:") == NULL)
        assert_true(client_more(&c));
    assert_int_equal(ask(0, "POST", "/api/v1/transaction/begin", CLIENT, "{\"xid\":\"seen\"}", NULL), 200);
    while (strstr(c.in, "\"seen\"") == NULL)
        assert_true(client_more(&c));
    assert_int_equal(ask(0, "DELETE", "/api/v1/identities/reader", ADMIN, NULL, NULL), 200);
    assert_int_equal(ask(0, "POST", "/api/v1/transaction/begin", CLIENT, "{\"xid\":\"unseen\"}", NULL), 200);
    while (strstr(c.in, "event: end") == NULL)
        assert_true(client_more(&c));
    assert_non_null(strstr(c.in, "the login has ended"));
    assert_null(strstr(c.in, "unseen"));
    client_close(&c);
}

static void a_password_may_be_a_token(void **state)
{
    (void)state;
    char header[256], plain[] = "dtm:client-token-of-the-test",
                      text[BASE64_ENCODE_RAW_LENGTH(sizeof plain) + 1] = "";
    base64_encode_raw(text, strlen(plain), (uint8_t *)plain);
    snprintf(header, sizeof header, "Authorization: Basic %s\r\n", text);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/newGid", header, NULL, NULL), 200);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/newGid", "Authorization: Basic ZHRtOm5v\r\n", NULL, NULL),
                     401);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/newGid", "Authorization: Basic !!!\r\n", NULL, NULL), 401);
    assert_int_equal(ask(0, "GET", "/api/dtmsvr/newGid", "Authorization: Basic ZHRt\r\n", NULL, NULL), 401);
}

#define TEST(f) cmocka_unit_test(f)

int main(void)
{
    const struct CMUnitTest first[] = {
        TEST(every_path_but_the_open_ones_wants_a_login), TEST(the_first_admin_does_everything),
        TEST(what_is_no_bearer_token_is_refused),         TEST(clients_of_dtm_log_in_too),
        TEST(an_open_node_that_others_reach_is_told_of),
    };
    const struct CMUnitTest identities[] = {
        TEST(a_role_too_low_does_nothing),       TEST(who_has_the_role_gets_through),
        TEST(a_grant_ends_at_its_namespace),     TEST(the_record_names_who_logged_in),
        TEST(a_removed_identity_is_out_at_once), TEST(a_password_may_be_a_token),
        TEST(a_stream_ends_with_its_login),      TEST(a_certificate_proves_who_has_its_subject),
        TEST(the_leader_looks_up_who_asks),      TEST(a_connection_does_not_keep_a_login),
    };
    return cmocka_run_group_tests(first, start, stop) +
           cmocka_run_group_tests(identities, start_with_identities, stop);
}
