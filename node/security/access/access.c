/* From what a caller brings to a principal. */
#include "node/security/access/access.h"

#include <gnutls/x509.h>
#include <nettle/base64.h>
#include <nettle/memops.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/codec/bytes.h"
#include "node/base/address.h"
#include "node/replica/context.h"
#include "node/replica/restore_files.h"
#include "node/security/access/identities.h"
#include "node/security/access/key_files.h"
#include "statemachine/restore_state.h"

/* Signed tokens that were checked lately, each in a place that its hash names: checking one takes as
 * long as a hundred requests. */
#define SEEN_MAX 1024

/* Refusals are told together: whoever tries tokens must not fill the log. */
#define TELL_REFUSED_MS 10000

/* Subjects without an identity that the log has named, each in a place that its hash selects. */
#define UNKNOWN_SUBJECTS_MAX 256

/* The console recognizes the beginning of this sentence. */
#define CLOSED_AFTER_RESTORE \
    "the cluster is closed after a restore: log in with the token in a node's DATA/" RESTORE_TOKEN_FILE
#define RESTORE_TOKEN_EXPIRED "the restore token has expired, because the cluster is open"

struct refusals {
    uint64_t count, told, told_ms; /* since the start; those in the log, and when it was written */
};

struct access {
    struct node *node;
    struct identities *identities;
    struct key_files files;
    bool has_restore_token; /* restore_files.h */
    uint8_t restore_token_hash[PRINCIPAL_PROOF_BYTES];
    struct principal *seen[SEEN_MAX];
    const char *exposed; /* an address in the configuration; NULL: none */
    struct refusals logins, forbidden;
    bool subject_logged[UNKNOWN_SUBJECTS_MAX];
};

/* ---- opening and closing ---- */

/* The first address of a list that is not this machine's alone; NULL: there is none. */
static const char *public_address(const struct config_list *list)
{
    struct sockaddr_storage address;
    char why[256];
    for (uint32_t i = 0; i < list->n; i++)
        if (address_resolve(list->item[i], &address, why, sizeof why) && !address_is_loopback(&address))
            return list->item[i];
    return NULL;
}

static void look_for_exposure(struct access *a)
{
    const struct config *config = a->node->config;
    const struct config_list *const lists[] = {&config->http, &config->rpc, &config->dtm_http,
                                               &config->dtm_grpc, &config->seata};
    for (int i = 0; i < 5 && config->insecure && a->exposed == NULL; i++)
        a->exposed = public_address(lists[i]);
    if (a->exposed != NULL)
        log_write(&a->node->logger, LOG_WARNING, "everybody_let_in", "address=%s reason=%s", a->exposed,
                  "--insecure on an address that other machines reach");
}

const char *access_exposed(const struct access *a)
{
    return a->exposed;
}

int access_open(struct access **out, struct node *node, char *err, size_t err_size)
{
    struct access *a = calloc(1, sizeof *a);
    if (a == NULL)
        abort();
    a->node = node;
    a->identities = identities_open(node);
    *out = a;
    look_for_exposure(a);
    char token[RESTORE_TOKEN_BYTES];
    a->has_restore_token = restore_files_read_token(node->config->data, token);
    if (a->has_restore_token)
        identities_proof_of_token(bytes_of(token), a->restore_token_hash);
    explicit_bzero(token, sizeof token);
    if (key_files_open(&a->files, node, err, err_size))
        return ASSENT_OK;
    access_close(a);
    *out = NULL;
    return ASSENT_INVALID;
}

void access_watch(struct access *a)
{
    key_files_watch(&a->files);
}

void access_stop(struct access *a)
{
    if (a != NULL)
        key_files_stop(&a->files);
}

void access_close(struct access *a)
{
    if (a == NULL)
        return;
    for (int i = 0; i < SEEN_MAX; i++)
        free(a->seen[i]);
    key_files_close(&a->files);
    identities_close(a->identities);
    free(a);
}

void access_reload(struct access *a)
{
    key_files_reload(&a->files);
}

/* ---- proofs ---- */

static int64_t now_s(void)
{
    return node_now_us() / 1000000;
}

/* `p` has proved to be that identity.  Its credential and the end of its login stay. */
static void become(struct principal *p, const struct principal *known)
{
    p->stored = true;
    p->known = known->grants > 0;
    p->refusal = p->known ? NULL : CLOSED_AFTER_RESTORE;
    p->version = known->version;
    p->grants = known->grants;
    memcpy(p->name, known->name, sizeof p->name);
    memcpy(p->grant, known->grant, known->grants * sizeof p->grant[0]);
}

/* A JWT.  If an identity is bound to its subject, that identity's name and roles replace the token's. */
static void login_by_signature(struct access *a, struct assent_bytes token, struct principal *out)
{
    struct principal **seen = &a->seen[(out->proof[0] << 8 | out->proof[1]) % SEEN_MAX];
    if (*seen != NULL && memeql_sec((*seen)->proof, out->proof, sizeof out->proof)) {
        *out = **seen;
        access_renew(a, out);
    } else {
        signed_login(a->files.jwt_keys, a->node->config, token, now_s(), out);
        if (out->known && *seen == NULL && (*seen = malloc(sizeof **seen)) == NULL)
            abort();
        if (out->known)
            **seen = *out;
    }
    if (!out->known)
        return;
    uint8_t subject[PRINCIPAL_PROOF_BYTES];
    identities_proof_of_subject(bytes_of(out->name), subject);
    const struct principal *bound = identities_find(a->identities, subject);
    if (bound != NULL) {
        memcpy(out->proof, subject, sizeof subject);
        become(out, bound);
    }
}

static bool is_admin_token(const struct access *a, const uint8_t hash[PRINCIPAL_PROOF_BYTES])
{
    return a->files.has_admin_token && memeql_sec(hash, a->files.admin_token_hash, PRINCIPAL_PROOF_BYTES);
}

static bool is_closed(struct node *node)
{
    if (node->sm == NULL || node->log == NULL || !node_sm_enter(node))
        return false;
    const bool closed = upgrade_awaits_restore(node) || sm_is_closed(node->sm);
    node_sm_leave(node);
    return closed;
}

static bool is_restore_token(const struct access *a, const uint8_t hash[PRINCIPAL_PROOF_BYTES])
{
    return a->has_restore_token && memeql_sec(hash, a->restore_token_hash, PRINCIPAL_PROOF_BYTES);
}

static void become_admin(struct principal *p, enum principal_source source, const char *name)
{
    p->known = true;
    p->source = source;
    memcpy(p->source_hash, p->proof, sizeof p->proof);
    p->refusal = NULL;
    snprintf(p->name, sizeof p->name, "%s", name);
    principal_grant(p, ROLE_ADMIN, true, (struct assent_bytes){NULL, 0});
}

static void login_by_token(struct access *a, struct assent_bytes token, struct principal *out)
{
    out->refusal = "the token is not known here";
    if (token.size > SIGNED_BYTES_MAX || memchr(token.base, 0, token.size) != NULL)
        return;
    identities_proof_of_token(token, out->proof);
    identities_look(a->identities);
    const struct principal *known = identities_find(a->identities, out->proof);
    if (known != NULL) {
        become(out, known);
    } else if (is_admin_token(a, out->proof)) {
        become_admin(out, SOURCE_ADMIN_TOKEN, "admin-token-file");
    } else if (is_restore_token(a, out->proof)) {
        out->refusal = RESTORE_TOKEN_EXPIRED;
        if (is_closed(a->node))
            become_admin(out, SOURCE_RESTORE_TOKEN, "restore-token");
    } else if (a->files.jwt_keys != NULL && signed_is(token)) {
        login_by_signature(a, token, out);
    } else if (a->has_restore_token && is_closed(a->node)) { /* it may be newer than the backup */
        out->refusal = CLOSED_AFTER_RESTORE "; this one is not known here";
    }
}

/* The subject as people write it (RFC 4514), and when the certificate expires. */
static bool read_certificate(struct assent_bytes der, gnutls_datum_t *subject, int64_t *until_s)
{
    gnutls_x509_crt_t certificate;
    const gnutls_datum_t datum = {(unsigned char *)(uintptr_t)der.base, (unsigned)der.size};
    if (gnutls_x509_crt_init(&certificate) != 0)
        return false;
    bool good = gnutls_x509_crt_import(certificate, &datum, GNUTLS_X509_FMT_DER) == 0 &&
                gnutls_x509_crt_get_dn3(certificate, subject, 0) == 0;
    *until_s = good ? gnutls_x509_crt_get_expiration_time(certificate) : 0;
    gnutls_x509_crt_deinit(certificate);
    return good;
}

/* Clients that also send a token need no identity for their certificate, so each subject is logged
 * only once. */
static void log_unknown_subject(struct access *a, struct assent_bytes subject, const char *from)
{
    uint8_t hash[PRINCIPAL_PROOF_BYTES];
    identities_proof_of_subject(subject, hash);
    bool *logged = &a->subject_logged[hash[0] % UNKNOWN_SUBJECTS_MAX];
    if (!*logged)
        log_write(&a->node->logger, LOG_INFO, "certificate_without_identity", "?peer=%s subject=%.*s",
                  from != NULL ? from : "", (int)subject.size, (const char *)subject.base);
    *logged = true;
}

static void login_by_certificate(struct access *a, const struct access_proof *proof, struct principal *out)
{
    gnutls_datum_t text;
    int64_t until_s;
    out->refusal = "no identity has the subject of the client's certificate";
    if (!read_certificate(proof->certificate, &text, &until_s))
        return;
    const struct assent_bytes subject = {text.data, text.size};
    identities_look(a->identities);
    const struct principal *known = identities_find_subject(a->identities, subject);
    if (known != NULL) {
        memcpy(out->proof, known->proof, sizeof out->proof);
        out->until_s = until_s;
        become(out, known);
    } else {
        log_unknown_subject(a, subject, proof->from);
    }
    gnutls_free(text.data);
}

/* "Basic" holds "name:token" in base64: what clients send whose address is https://name:token@host. */
static void login_by_password(struct access *a, const char *text, struct principal *out)
{
    struct base64_decode_ctx ctx;
    uint8_t plain[BASE64_DECODE_LENGTH(SIGNED_BYTES_MAX) + 1];
    size_t size = sizeof plain;
    const char *end = text + strlen(text);
    out->refusal = "the header Authorization cannot be read";
    base64_decode_init(&ctx);
    if ((size_t)(end - text) > SIGNED_BYTES_MAX ||
        !base64_decode_update(&ctx, &size, plain, (size_t)(end - text), text) || !base64_decode_final(&ctx))
        return;
    const uint8_t *colon = memchr(plain, ':', size);
    if (colon != NULL && colon + 1 < plain + size)
        login_by_token(a, (struct assent_bytes){colon + 1, (size_t)(plain + size - colon - 1)}, out);
    explicit_bzero(plain, sizeof plain);
}

/* Behind the word that names the scheme; NULL: it is another one. */
static const char *scheme(const char *header, const char *word)
{
    const size_t size = strlen(word);
    if (strncasecmp(header, word, size) != 0 || header[size] != ' ')
        return NULL;
    return header + size + strspn(header + size, " ");
}

static void login_by_header(struct access *a, const char *header, struct principal *out)
{
    const char *bearer = scheme(header, "Bearer"), *basic = scheme(header, "Basic");
    if (bearer != NULL)
        login_by_token(a, bytes_trimmed(bytes_of(bearer)), out);
    else if (basic != NULL)
        login_by_password(a, basic, out);
    else
        out->refusal = "the header Authorization takes 'Bearer TOKEN'";
}

/* One more; how many the log is to tell of now, 0: none. */
static uint64_t refusals_add(struct refusals *r, uint64_t now_ms)
{
    r->count++;
    if (r->told > 0 && now_ms - r->told_ms < TELL_REFUSED_MS)
        return 0;
    const uint64_t news = r->count - r->told;
    r->told = r->count;
    r->told_ms = now_ms;
    return news;
}

void access_count_refused(struct access *a, const char *from, const char *why)
{
    const uint64_t news = refusals_add(&a->logins, uv_now(a->node->loop));
    if (news > 0)
        log_write(&a->node->logger, LOG_WARNING, "logins_refused", "count=%llu ?peer=%s last=%s",
                  (unsigned long long)news, from != NULL ? from : "", why);
}

void access_forbidden(struct access *a, const struct principal *who, struct assent_bytes why)
{
    const uint64_t news = refusals_add(&a->forbidden, uv_now(a->node->loop));
    if (news > 0)
        log_write(&a->node->logger, LOG_WARNING, "requests_forbidden", "count=%llu ?peer=%s by=%s last=%.*s",
                  (unsigned long long)news, who->from, who->known ? who->name : "-", (int)why.size,
                  why.size > 0 ? (const char *)why.base : "");
}

uint64_t access_refused(const struct access *a)
{
    return a->logins.count;
}

uint64_t access_forbidden_count(const struct access *a)
{
    return a->forbidden.count;
}

static void login(struct access *a, const struct access_proof *proof, struct principal *out)
{
    out->anonymous = a->node->config->insecure;
    out->known = out->stored = false;
    out->source = SOURCE_NONE;
    out->grants = 0;
    out->refusal = NULL;
    out->until_s = INT64_MAX;
    out->name[0] = 0;
    if (out->anonymous)
        return;
    if (proof->authorization != NULL)
        login_by_header(a, proof->authorization, out);
    else if (proof->token.size > 0)
        login_by_token(a, proof->token, out);
    else if (proof->certificate.size > 0)
        login_by_certificate(a, proof, out);
    if (!out->known && a->node->config->admin_token_file == NULL && a->files.jwt_keys == NULL &&
        !a->has_restore_token && identities_empty(a->identities))
        out->refusal = "no identities exist yet: start the node with --admin-token-file";
    else if (!out->known && (proof->authorization != NULL || proof->token.size > 0))
        access_count_refused(a, proof->from, out->refusal != NULL ? out->refusal : "the token is empty");
}

void access_login(struct access *a, const struct access_proof *proof, struct principal *out)
{
    login(a, proof, out);
    const size_t size = proof->from != NULL ? strnlen(proof->from, sizeof out->from - 1) : 0;
    if (size > 0)
        memcpy(out->from, proof->from, size);
    out->from[size] = 0;
}

/* ---- logins that last ---- */

static void log_out(struct principal *p, const char *why)
{
    p->known = false;
    p->refusal = why;
}

/* Take what the state says of it now. */
static void look_up(struct access *a, struct principal *p)
{
    const struct principal *known = identities_find(a->identities, p->proof);
    if (known != NULL)
        become(p, known);
    else
        log_out(p, "the identity, or its token, was removed");
}

void access_renew(struct access *a, struct principal *p)
{
    if (!p->known)
        return;
    if (p->until_s != INT64_MAX && p->until_s <= now_s())
        log_out(p, "the token, or the certificate, has expired");
    else if (p->source == SOURCE_ADMIN_TOKEN && !is_admin_token(a, p->source_hash))
        log_out(p, "the admin token was replaced or deleted");
    else if (p->source == SOURCE_RESTORE_TOKEN && !is_closed(a->node))
        log_out(p, RESTORE_TOKEN_EXPIRED);
    else if (p->source == SOURCE_JWT_KEY && !signed_keys_contain(a->files.jwt_keys, p->source_hash))
        log_out(p, "the key that signed the token was removed");
    else if (p->stored && identities_look(a->identities) != p->version)
        look_up(a, p);
}

void access_forwarded(struct access *a, struct principal *p, uint64_t applied)
{
    if (!p->known || !p->stored || a->node->applied_index < applied)
        return;
    identities_look(a->identities);
    look_up(a, p);
}
