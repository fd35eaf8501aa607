/* One TLS 1.3 connection without its socket, over GnuTLS's functions for pushing and pulling.
 *
 * The happy path: tls_channel_read() lets GnuTLS pull the input dry, first for the handshake,
 * then for records; what GnuTLS pushes is gathered in one of two blocks while the other is on its
 * way.  The failures: `error` keeps the first sentence, and the alert that tells the other side
 * is the last output. */
#include "common/tls/tls_channel.h"

#include <assert.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/tls/tls_identity.h"

/* A block that grew beyond this is given back when it has left. */
#define BLOCK_BYTES_KEPT (256u * 1024)
#define BLOCK_BYTES_MIN  (4u * 1024)
/* Messages without content (tickets, changes of keys) that one input may hold. */
#define EMPTY_MAX        64
#define RECORD_HANDSHAKE 22 /* RFC 8446, 5.1 */
#define RECORD_FIRST     20
#define RECORD_LAST      23

static const struct {
    bool answers, demands; /* a certificate of the other side */
    const char *purpose;   /* that it must be made for */
    const char *protocol;  /* ALPN, so that no door can be taken for another */
    bool also_tls12;       /* where both ends are ours, neither needs it */
} parts[TLS_PARTS] = {
    [TLS_NODE_CALLS] = {false, true, GNUTLS_KP_TLS_WWW_SERVER, "assent-node", false},
    [TLS_NODE_ANSWERS] = {true, true, GNUTLS_KP_TLS_WWW_SERVER, "assent-node", false},
    [TLS_CLIENT] = {false, true, GNUTLS_KP_TLS_WWW_SERVER, "assent", false},
    [TLS_DOOR] = {true, false, GNUTLS_KP_TLS_WWW_CLIENT, "assent", false},
    [TLS_GRPC] = {true, false, GNUTLS_KP_TLS_WWW_CLIENT, "h2", true},
};

struct block {
    uint8_t *base;
    size_t size, capacity;
};

struct tls_channel {
    gnutls_session_t session;
    struct tls_identity *identity;
    enum tls_part part;
    const uint8_t *in;
    size_t in_size;
    struct block out[2];
    unsigned gathering; /* index of the block that grows */
    bool sending;       /* the other one is out */
    bool started, ready, dry, goodbye;
    gnutls_typed_vdata_st demands[2];
    char *name;
    char error[320];
};

bool tls_channel_begins(uint8_t first)
{
    return first == RECORD_HANDSHAKE;
}

/* ---- what GnuTLS calls ---- */

static ssize_t pull(gnutls_transport_ptr_t at, void *out, size_t size)
{
    struct tls_channel *c = at;
    if (c->in_size == 0) {
        c->dry = true;
        gnutls_transport_set_errno(c->session, EAGAIN);
        return -1;
    }
    if (size > c->in_size)
        size = c->in_size;
    memcpy(out, c->in, size);
    c->in += size;
    c->in_size -= size;
    return (ssize_t)size;
}

/* GnuTLS wants it beside a function that reads; it does not wait on sessions that never block. */
static int pull_wait(gnutls_transport_ptr_t at, unsigned int ms)
{
    (void)ms;
    return ((struct tls_channel *)at)->in_size > 0;
}

static bool block_grow(struct block *b, size_t more)
{
    if (b->capacity - b->size >= more)
        return true;
    size_t capacity = b->capacity > 0 ? b->capacity : BLOCK_BYTES_MIN;
    while (capacity - b->size < more)
        capacity *= 2;
    uint8_t *grown = realloc(b->base, capacity);
    if (grown == NULL)
        return false;
    b->base = grown;
    b->capacity = capacity;
    return true;
}

static ssize_t push(gnutls_transport_ptr_t at, const giovec_t *pieces, int n)
{
    struct tls_channel *c = at;
    struct block *b = &c->out[c->gathering];
    size_t size = 0;
    for (int i = 0; i < n; i++)
        size += pieces[i].iov_len;
    if (!block_grow(b, size)) {
        gnutls_transport_set_errno(c->session, ENOMEM);
        return -1;
    }
    for (int i = 0; i < n; i++) {
        if (pieces[i].iov_len > 0)
            memcpy(b->base + b->size, pieces[i].iov_base, pieces[i].iov_len);
        b->size += pieces[i].iov_len;
    }
    return (ssize_t)size;
}

/* ---- opening ---- */

static int set_up(struct tls_channel *c)
{
    const char *protocol = parts[c->part].protocol;
    const gnutls_datum_t protocols = {(unsigned char *)(uintptr_t)protocol, (unsigned int)strlen(protocol)};
    const bool answers = parts[c->part].answers;
    /* A client with a certificate shows it whatever authorities the door names: the door says
     * what is wrong with it. */
    int rc = gnutls_init(&c->session, (answers ? GNUTLS_SERVER : GNUTLS_CLIENT | GNUTLS_FORCE_CLIENT_CERT) |
                                          GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS);
    if (rc >= 0)
        rc = gnutls_priority_set_direct(c->session,
                                        tls_identity_priority(c->identity, parts[c->part].also_tls12), NULL);
    if (rc >= 0)
        rc =
            gnutls_credentials_set(c->session, GNUTLS_CRD_CERTIFICATE, tls_identity_credentials(c->identity));
    if (rc >= 0)
        rc = gnutls_alpn_set_protocols(c->session, &protocols, 1, GNUTLS_ALPN_MANDATORY);
    return rc;
}

/* What the certificate of the other side must fulfil. */
static void set_demands(struct tls_channel *c)
{
    unsigned int n = 0;
    const bool asks = parts[c->part].demands || tls_identity_asks(c->identity);
    if (asks)
        c->demands[n++] = (gnutls_typed_vdata_st){GNUTLS_DT_KEY_PURPOSE_OID,
                                                  (unsigned char *)(uintptr_t)parts[c->part].purpose, 0};
    if (asks && c->name != NULL)
        c->demands[n++] = (gnutls_typed_vdata_st){GNUTLS_DT_DNS_HOSTNAME, (unsigned char *)c->name, 0};
    if (asks)
        gnutls_session_set_verify_cert2(c->session, c->demands, n, 0);
    if (parts[c->part].answers)
        gnutls_certificate_server_set_request(c->session, asks ? GNUTLS_CERT_REQUIRE : GNUTLS_CERT_IGNORE);
    else if (c->name != NULL && strpbrk(c->name, ":") == NULL &&
             strspn(c->name, "0123456789.") != strlen(c->name)) /* RFC 6066: no addresses */
        (void)gnutls_server_name_set(c->session, GNUTLS_NAME_DNS, c->name, strlen(c->name));
}

struct tls_channel *tls_channel_new(struct tls_identity *identity, enum tls_part part, const char *name)
{
    struct tls_channel *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->identity = tls_identity_ref(identity);
    c->part = part;
    c->name = name != NULL ? strdup(name) : NULL;
    if ((name != NULL && c->name == NULL) || set_up(c) < 0) {
        tls_channel_free(c);
        return NULL;
    }
    set_demands(c);
    gnutls_transport_set_ptr(c->session, c);
    gnutls_transport_set_pull_function(c->session, pull);
    gnutls_transport_set_pull_timeout_function(c->session, pull_wait);
    gnutls_transport_set_vec_push_function(c->session, push);
    if (!parts[part].answers)
        (void)tls_channel_read(c, NULL, 0);
    return c;
}

void tls_channel_free(struct tls_channel *c)
{
    if (c == NULL)
        return;
    if (c->session != NULL)
        gnutls_deinit(c->session);
    tls_identity_unref(c->identity);
    free(c->out[0].base);
    free(c->out[1].base);
    free(c->name);
    free(c);
}

/* ---- failing ---- */

/* Keep the sentence for what GnuTLS returned, and tell the other side. */
static void explain(struct tls_channel *c, int rc)
{
    if (rc == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR) {
        const size_t n = (size_t)snprintf(c->error, sizeof c->error, "its certificate is refused%s%.128s: ",
                                          c->name != NULL ? " for " : "", c->name != NULL ? c->name : "");
        tls_identity_explain(c->session, gnutls_session_get_verify_cert_status(c->session), c->error + n,
                             sizeof c->error - n);
    } else if (rc == GNUTLS_E_CERTIFICATE_REQUIRED || rc == GNUTLS_E_NO_CERTIFICATE_FOUND) {
        (void)snprintf(c->error, sizeof c->error, "it has shown no certificate");
    } else if (rc == GNUTLS_E_NO_APPLICATION_PROTOCOL) {
        (void)snprintf(c->error, sizeof c->error, "it speaks TLS, but another protocol");
    } else if (rc == GNUTLS_E_FATAL_ALERT_RECEIVED) {
        (void)snprintf(c->error, sizeof c->error, "it ended TLS: %s",
                       gnutls_alert_get_name(gnutls_alert_get(c->session)));
    } else {
        (void)snprintf(c->error, sizeof c->error, "TLS failed: %s", gnutls_strerror(rc));
    }
    if (rc != GNUTLS_E_FATAL_ALERT_RECEIVED)
        (void)gnutls_alert_send_appropriate(c->session, rc);
}

static ssize_t over(struct tls_channel *c, const char *why)
{
    (void)snprintf(c->error, sizeof c->error, "%s", why);
    return -1;
}

const char *tls_channel_error(const struct tls_channel *c)
{
    return c->error;
}

bool tls_channel_over(const struct tls_channel *c)
{
    return c->goodbye;
}

/* ---- reading ---- */

void tls_channel_input(struct tls_channel *c, const void *bytes, size_t size)
{
    assert(c->in_size == 0);
    c->in = bytes;
    c->in_size = size;
}

/* One step of the handshake, or one record. */
static ssize_t step(struct tls_channel *c, void *out, size_t size)
{
    if (c->ready)
        return gnutls_record_recv(c->session, out, size);
    int rc = gnutls_handshake(c->session);
    c->ready = rc == GNUTLS_E_SUCCESS;
    return rc < 0 ? rc : GNUTLS_E_AGAIN;
}

ssize_t tls_channel_read(struct tls_channel *c, void *out, size_t size)
{
    if (c->error[0] != '\0')
        return -1;
    if (!c->started && c->in_size > 0) {
        c->started = true;
        if (c->in[0] < RECORD_FIRST || c->in[0] > RECORD_LAST)
            return over(c, "it speaks plain text, not TLS");
    }
    c->dry = false;
    for (int empty = 0; empty < EMPTY_MAX; empty++) {
        if (c->ready && size == 0)
            return 0; /* the handshake of the calling side ended without a reader */
        ssize_t n = step(c, out, size);
        if (n > 0)
            return n;
        c->goodbye = n == 0;
        if (n == 0)
            return over(c, "closed by the other side");
        if (gnutls_error_is_fatal((int)n)) {
            explain(c, (int)n);
            return -1;
        }
        if (c->dry)
            return 0;
    }
    return over(c, "it sends TLS messages without content");
}

bool tls_channel_ready(const struct tls_channel *c)
{
    return c->ready;
}

/* ---- writing ---- */

static bool seal(struct tls_channel *c, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        ssize_t n = gnutls_record_send(c->session, bytes, size);
        if (n < 0) {
            explain(c, (int)n);
            return false;
        }
        bytes += n;
        size -= (size_t)n;
    }
    return true;
}

/* Small pieces share a record; large ones are not copied first. */
bool tls_channel_write(struct tls_channel *c, const struct iovec *pieces, size_t n)
{
    uint8_t record[TLS_RECORD_BYTES_MAX];
    size_t filled = 0;
    bool good = c->error[0] == '\0';
    assert(c->ready);
    for (size_t i = 0; i < n; i++) {
        const uint8_t *at = pieces[i].iov_base;
        size_t left = pieces[i].iov_len;
        while (good && left > 0) {
            size_t whole = filled == 0 ? left - left % sizeof record : 0;
            size_t part = left < sizeof record - filled ? left : sizeof record - filled;
            if (whole > 0) {
                good = seal(c, at, whole);
                part = whole;
            } else {
                memcpy(record + filled, at, part);
                filled += part;
            }
            if (filled == sizeof record) {
                good = seal(c, record, filled);
                filled = 0;
            }
            at += part;
            left -= part;
        }
    }
    return good && seal(c, record, filled);
}

struct assent_bytes tls_channel_output(struct tls_channel *c)
{
    if (!c->sending && c->out[c->gathering].size > 0) {
        c->sending = true;
        c->gathering ^= 1u;
    }
    const struct block *b = &c->out[c->gathering ^ 1u];
    return c->sending ? (struct assent_bytes){b->base, b->size} : (struct assent_bytes){NULL, 0};
}

void tls_channel_sent(struct tls_channel *c)
{
    struct block *b = &c->out[c->gathering ^ 1u];
    assert(c->sending);
    c->sending = false;
    b->size = 0;
    if (b->capacity > BLOCK_BYTES_KEPT) {
        free(b->base);
        *b = (struct block){NULL, 0, 0};
    }
}

/* ---- the certificate of the other side ---- */

struct assent_bytes tls_channel_certificate(const struct tls_channel *c)
{
    unsigned int n = 0;
    const gnutls_datum_t *list = c->ready ? gnutls_certificate_get_peers(c->session, &n) : NULL;
    return n > 0 ? (struct assent_bytes){list[0].data, list[0].size} : (struct assent_bytes){NULL, 0};
}

gnutls_session_t tls_channel_session(const struct tls_channel *c)
{
    return c->session;
}

bool tls_channel_names(const struct tls_channel *c, const char *host)
{
    const struct assent_bytes der = tls_channel_certificate(c);
    const gnutls_datum_t text = {(unsigned char *)(uintptr_t)der.base, (unsigned int)der.size};
    gnutls_x509_crt_t crt = NULL;
    if (der.size == 0)
        return !parts[c->part].demands;
    bool holds = gnutls_x509_crt_init(&crt) >= 0 &&
                 gnutls_x509_crt_import(crt, &text, GNUTLS_X509_FMT_DER) >= 0 &&
                 gnutls_x509_crt_check_hostname2(crt, host, 0) != 0;
    if (crt != NULL)
        gnutls_x509_crt_deinit(crt);
    return holds;
}
