/* The open TLS connections of clients, verified again when the client CAs change. */
#include "node/security/tls_sessions.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/tls/tls_identity.h"
#include "node/replica/context.h"
#include "node/security/certificates.h"

/* A verification costs up to a millisecond of the loop, so thousands are spread out. */
#define BATCH        32
#define BATCH_MS     5
#define LOG_EVERY_MS 10000

LIST_HEAD(entry_list, tls_sessions_entry);

struct tls_sessions {
    struct node *node;
    struct tls_identity *identity;
    struct entry_list current, outdated; /* by the CAs that they were verified against */
    uv_timer_t timer;
    struct tls_sessions *first; /* all sets use its two counters */
    _Atomic uint64_t unlogged, next_log_ms;
};

void tls_sessions_log_refusal(struct tls_sessions *all, const char *peer, const char *why)
{
    struct tls_sessions *first = all->first;
    const uint64_t now_ms = uv_now(all->timer.loop);
    uint64_t next_ms = first->next_log_ms;
    first->unlogged++;
    if (now_ms >= next_ms &&
        atomic_compare_exchange_strong(&first->next_log_ms, &next_ms, now_ms + LOG_EVERY_MS))
        log_write(&all->node->logger, LOG_WARNING, "client_certificates_refused",
                  "count=%llu peer=%s last=%s", (unsigned long long)atomic_exchange(&first->unlogged, 0),
                  peer, why);
}

/* A connection that has not shown its certificate yet stays outdated until it has, or times out. */
static void verify_batch(uv_timer_t *timer)
{
    struct tls_sessions *all = timer->data;
    struct tls_sessions_entry *next = LIST_FIRST(&all->outdated);
    for (int verified = 0; next != NULL && verified < BATCH;) {
        struct tls_sessions_entry *entry = next;
        next = LIST_NEXT(entry, link);
        const enum tls_trust trust = tls_identity_verify(all->identity, entry->session);
        if (trust == TLS_NO_CERTIFICATE)
            continue;
        verified++;
        LIST_REMOVE(entry, link);
        LIST_INSERT_HEAD(&all->current, entry, link);
        if (trust == TLS_UNTRUSTED) {
            (void)shutdown(entry->fd, SHUT_RDWR);
            tls_sessions_log_refusal(all, entry->peer, "its CA was removed from --tls-client-ca-file");
        }
    }
    if (LIST_EMPTY(&all->outdated))
        uv_timer_stop(timer);
}

static void mark_outdated(struct tls_sessions *all, struct tls_sessions_entry *entry)
{
    LIST_INSERT_HEAD(&all->outdated, entry, link);
    if (!uv_is_active((uv_handle_t *)&all->timer))
        uv_timer_start(&all->timer, verify_batch, 0, BATCH_MS);
}

void tls_sessions_set_identity(struct tls_sessions *all, struct tls_identity *identity)
{
    const bool changed = !tls_identity_same_authorities(all->identity, identity);
    all->identity = identity;
    while (changed && !LIST_EMPTY(&all->current)) {
        struct tls_sessions_entry *entry = LIST_FIRST(&all->current);
        LIST_REMOVE(entry, link);
        mark_outdated(all, entry);
    }
}

void tls_sessions_add(struct node *node, struct tls_sessions_entry *entry,
                      const struct tls_identity *identity, struct gnutls_session_int *session, int fd,
                      const char *peer)
{
    if (node->certificates != NULL)
        tls_sessions_insert(certificates_sessions(node->certificates), entry, identity, session, fd, peer);
}

void tls_sessions_insert(struct tls_sessions *all, struct tls_sessions_entry *entry,
                         const struct tls_identity *identity, struct gnutls_session_int *session, int fd,
                         const char *peer)
{
    *entry = (struct tls_sessions_entry){.session = session, .peer = peer, .fd = fd};
    if (tls_identity_same_authorities(all->identity, identity))
        LIST_INSERT_HEAD(&all->current, entry, link);
    else
        mark_outdated(all, entry);
}

void tls_sessions_remove(struct tls_sessions_entry *entry)
{
    if (entry->session != NULL)
        LIST_REMOVE(entry, link);
    entry->session = NULL;
}

struct tls_sessions *tls_sessions_open(struct node *node, uv_loop_t *loop, struct tls_identity *identity)
{
    struct tls_sessions *all = calloc(1, sizeof *all);
    if (all == NULL)
        abort();
    all->node = node;
    all->identity = identity;
    all->first = node->certificates != NULL ? certificates_sessions(node->certificates) : all;
    uv_timer_init(loop, &all->timer);
    all->timer.data = all;
    return all;
}

static void on_timer_closed(uv_handle_t *timer)
{
    free(timer->data);
}

void tls_sessions_close(struct tls_sessions *all)
{
    while (!LIST_EMPTY(&all->current))
        tls_sessions_remove(LIST_FIRST(&all->current));
    while (!LIST_EMPTY(&all->outdated))
        tls_sessions_remove(LIST_FIRST(&all->outdated));
    uv_close((uv_handle_t *)&all->timer, on_timer_closed);
}
