/* The certificate of the node, read from files and exchanged while it runs.
 *
 * The happy path: on_timer() queues look_run(), which compares the files with what was read and
 * reads them when they are new; look_done() makes the result current and gives it to the links
 * between the nodes.  New files count when they have been the same for two looks, so that a pair
 * that is half written is left alone.  A failure: files that cannot be used are logged once, and
 * the old identity stays. */
#include "node/security/certificates.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/tls/tls_identity.h"
#include "node/base/file_stamp.h"
#include "node/replica/context.h"
#include "node/security/tls_sessions.h"

#define LOOK_MS 1000
#define FILES   4 /* certificate, key, authorities of clients and of nodes */

/* By what a changed file is known. */
struct stamps {
    struct file_stamp of[FILES];
};

/* One reading of the files. */
struct identities {
    struct tls_identity *doors, *links;
};

/* One look at the files.  It belongs to the thread while `busy`. */
struct look {
    uv_work_t work;
    const struct config *config;
    bool busy, forced;
    struct stamps read, last; /* of the files that were read, of the last look */
    struct identities made;   /* `doors` NULL: none */
    char err[CONFIG_ERROR_BYTES];
};

struct certificates {
    struct node *node;
    struct identities now;
    struct tls_sessions *sessions;
    struct look look;
    uv_timer_t timer;
    bool reload, closing, timer_closed, expired;
    char said[CONFIG_ERROR_BYTES]; /* of the files that are refused now */
};

/* ---- the files ---- */

static const char *links_authorities(const struct config *c)
{
    return c->peer_ca_file != NULL ? c->peer_ca_file : c->tls_client_ca_file;
}

static void stamps_take(const struct config *config, struct stamps *out)
{
    const char *const paths[FILES] = {config->tls_cert_file, config->tls_key_file, config->tls_client_ca_file,
                                      config->peer_ca_file};
    for (int i = 0; i < FILES; i++)
        out->of[i] = file_stamp_read(paths[i]);
}

static bool stamps_same(const struct stamps *a, const struct stamps *b)
{
    return memcmp(a, b, sizeof *a) == 0;
}

static void identities_drop(struct identities *of)
{
    tls_identity_unref(of->doors);
    tls_identity_unref(of->links);
    *of = (struct identities){NULL, NULL};
}

/* Read all files.  False: `err` says which cannot be used. */
static bool identities_read(struct identities *made, const struct config *c, char *err, size_t err_size)
{
    struct tls_files files = {.cert = {"--tls-cert-file", c->tls_cert_file},
                              .key = {"--tls-key-file", c->tls_key_file},
                              .authorities = {"--tls-client-ca-file", c->tls_client_ca_file},
                              .priority = c->tls_priority};
    *made = (struct identities){tls_identity_read(&files, err, err_size), NULL};
    if (made->doors != NULL && strcmp(c->peer_tls, "off") != 0) {
        files.authorities.name = c->peer_ca_file != NULL ? "--peer-ca-file" : "--tls-client-ca-file";
        files.authorities.path = links_authorities(c);
        made->links = tls_identity_read(&files, err, err_size);
        if (made->links == NULL)
            identities_drop(made);
    }
    return made->doors != NULL;
}

/* ---- looking for new files ---- */

static void look_run(uv_work_t *work)
{
    struct look *look = work->data;
    struct stamps now;
    stamps_take(look->config, &now);
    const bool settled = stamps_same(&now, &look->last), fresh = !stamps_same(&now, &look->read);
    look->last = now;
    look->err[0] = 0;
    if (!look->forced && !(fresh && settled))
        return;
    if (identities_read(&look->made, look->config, look->err, sizeof look->err))
        look->read = now; /* else the next look tries again: a certificate may begin to be valid */
}

static const struct tls_identity *first_to_expire(const struct identities *of)
{
    return of->links != NULL && tls_identity_expires_s(of->links) < tls_identity_expires_s(of->doors)
               ? of->links
               : of->doors;
}

static void adopt(struct certificates *all, const struct identities *made)
{
    tls_sessions_set_identity(all->sessions, made->doors);
    identities_drop(&all->now);
    all->now = *made;
    all->expired = false;
    all->said[0] = 0;
    node_wake(all->node); /* HTTP looks for a new identity in each turn */
    if (made->links != NULL && all->node->log != NULL)
        raftlog_set_tls(all->node->log, made->links);
    log_write(&all->node->logger, LOG_INFO, "http_certificate_changed", "file=\"%s\" days_left=%lld",
              all->node->config->tls_cert_file,
              (long long)(certificates_expires_s(all) - time(NULL)) / 86400);
}

/* Say why new files cannot be used; once, however often they are tried. */
static void complain(struct certificates *all, const char *why)
{
    if (!all->look.forced && strcmp(why, all->said) == 0)
        return;
    snprintf(all->said, sizeof all->said, "%s", why);
    log_write(&all->node->logger, LOG_WARNING, "http_certificate_refused",
              "reason=\"%s\" result=\"the old certificate stays\"", why);
}

static void free_when_done(struct certificates *all)
{
    if (!all->timer_closed || all->look.busy)
        return;
    identities_drop(&all->now);
    free(all);
}

static void look_begin(struct certificates *all);

static void look_done(uv_work_t *work, int status)
{
    struct look *look = work->data;
    struct certificates *all = (struct certificates *)((char *)look - offsetof(struct certificates, look));
    struct identities made = look->made;
    (void)status; /* nobody cancels it */
    look->busy = false;
    look->made = (struct identities){NULL, NULL};
    if (all->closing) {
        identities_drop(&made);
        free_when_done(all);
        return;
    }
    if (made.doors != NULL)
        adopt(all, &made);
    else if (look->err[0] != 0)
        complain(all, look->err);
    if (all->reload)
        look_begin(all);
}

static void look_begin(struct certificates *all)
{
    struct look *look = &all->look;
    if (look->busy)
        return;
    look->forced = all->reload;
    look->busy = uv_queue_work(all->node->loop, &look->work, look_run, look_done) == 0;
    all->reload = all->reload && !look->busy;
}

static void on_timer(uv_timer_t *timer)
{
    struct certificates *all = timer->data;
    if (!all->expired && time(NULL) > certificates_expires_s(all)) {
        all->expired = true;
        log_write(&all->node->logger, LOG_ERROR, "http_certificate_expired", "file=\"%s\" subject=%s",
                  all->node->config->tls_cert_file, tls_identity_expiring(first_to_expire(&all->now)));
    }
    look_begin(all);
}

void certificates_reload(struct certificates *all)
{
    all->reload = true;
    look_begin(all);
}

/* ---- opening, closing, using ---- */

bool certificates_check_files(const struct config *config, char *err, size_t err_size)
{
    struct identities read = {NULL, NULL};
    const bool is_valid = config->tls_cert_file == NULL || identities_read(&read, config, err, err_size);
    identities_drop(&read);
    return is_valid;
}

int certificates_open(struct certificates **out, struct node *node, char *err, size_t err_size)
{
    struct certificates *all = calloc(1, sizeof *all);
    if (all == NULL)
        return ASSENT_NOMEM;
    all->node = node;
    all->look.config = node->config;
    all->look.work.data = &all->look;
    stamps_take(node->config, &all->look.read);
    all->look.last = all->look.read;
    if (!identities_read(&all->now, node->config, err, err_size)) {
        free(all);
        return ASSENT_INVALID;
    }
    all->sessions = tls_sessions_open(node, node->loop, all->now.doors);
    uv_timer_init(node->loop, &all->timer);
    all->timer.data = all;
    uv_timer_start(&all->timer, on_timer, LOOK_MS, LOOK_MS);
    *out = all;
    return ASSENT_OK;
}

static void on_timer_closed(uv_handle_t *timer)
{
    struct certificates *all = timer->data;
    all->timer_closed = true;
    free_when_done(all);
}

void certificates_close(struct certificates *all)
{
    all->closing = true;
    tls_sessions_close(all->sessions);
    uv_close((uv_handle_t *)&all->timer, on_timer_closed);
}

struct tls_identity *certificates_of_doors(const struct certificates *all)
{
    return all->now.doors;
}

struct tls_identity *certificates_of_links(const struct certificates *all)
{
    return all->now.links;
}

int64_t certificates_expires_s(const struct certificates *all)
{
    return tls_identity_expires_s(first_to_expire(&all->now));
}

struct tls_sessions *certificates_sessions(const struct certificates *all)
{
    return all->sessions;
}
