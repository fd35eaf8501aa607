/* TLS of connections that libmicrohttpd drives. */
#include "node/api/http/tls.h"

#include <errno.h>
#include <gnutls/x509.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/tls/tls_identity.h"
#include "node/security/tls_sessions.h"

/* A Certificate message with an empty list: 3 bytes in TLS 1.2, 4 in TLS 1.3. */
#define EMPTY_CERTIFICATE_BYTES 4

struct tls_session {
    struct tls *tls;
    const char *peer;
    struct tls_sessions_entry entry;
    int fd;
    bool shaken; /* the client's last message of the handshake is here */
};

/* GnuTLS reads and writes by these, so that http_thread.c can tell whether anything moves. */

static ssize_t moved(struct tls_session *session, ssize_t n)
{
    session->tls->moves += n >= 0 || errno != EAGAIN;
    return n;
}

static ssize_t pull(gnutls_transport_ptr_t session, void *data, size_t size)
{
    return moved(session, recv(((struct tls_session *)session)->fd, data, size, 0));
}

static ssize_t push(gnutls_transport_ptr_t session, const giovec_t *pieces, int n)
{
    const struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)pieces, .msg_iovlen = (size_t)n};
    return moved(session, sendmsg(((struct tls_session *)session)->fd, &message, MSG_NOSIGNAL));
}

/* GnuTLS wants it beside a function that reads; it does not wait on sessions that never block. */
static int pull_wait(gnutls_transport_ptr_t session, unsigned int ms)
{
    struct pollfd p = {.fd = ((struct tls_session *)session)->fd, .events = POLLIN};
    (void)ms;
    return poll(&p, 1, 0);
}

static void end_handshake(struct tls_session *session)
{
    session->tls->handshakes -= !session->shaken;
    session->shaken = true;
}

static int on_handshake_message(gnutls_session_t gnutls, unsigned int type, unsigned int when,
                                unsigned int incoming, const gnutls_datum_t *message)
{
    struct tls_session *session = gnutls_transport_get_ptr(gnutls);
    if (incoming && type == GNUTLS_HANDSHAKE_FINISHED && when == GNUTLS_HOOK_POST)
        end_handshake(session);
    if (incoming && type == GNUTLS_HANDSHAKE_CERTIFICATE_PKT && when == GNUTLS_HOOK_PRE &&
        message->size <= EMPTY_CERTIFICATE_BYTES)
        tls_sessions_log_refusal(session->tls->sessions, session->peer, "it has shown no certificate");
    return 0;
}

/* libmicrohttpd does not report why a handshake failed, so the reason is logged here. */
static int verify_client(gnutls_session_t gnutls)
{
    static char client[] = GNUTLS_KP_TLS_WWW_CLIENT;
    static gnutls_typed_vdata_st purpose = {GNUTLS_DT_KEY_PURPOSE_OID, (unsigned char *)client, 0};
    const struct tls_session *session = gnutls_transport_get_ptr(gnutls);
    unsigned int status = 0;
    const int rc = gnutls_certificate_verify_peers(gnutls, &purpose, 1, &status);
    if (rc == 0 && status == 0)
        return 0;
    char why[512];
    tls_identity_explain(gnutls, status, why, sizeof why);
    tls_sessions_log_refusal(session->tls->sessions, session->peer, rc < 0 ? gnutls_strerror(rc) : why);
    return GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR;
}

struct tls_session *tls_admit(struct tls *tls, struct tls_identity *identity, gnutls_session_t gnutls, int fd,
                              const char *peer)
{
    struct tls_session *session = malloc(sizeof *session);
    /* GnuTLS keeps the pointer to the credentials until the session ends. */
    if (session == NULL || gnutls_credentials_set(gnutls, GNUTLS_CRD_CERTIFICATE,
                                                  tls_identity_credentials(identity)) != GNUTLS_E_SUCCESS)
        abort();
    *session = (struct tls_session){.tls = tls, .peer = peer, .fd = fd};
    tls_sessions_insert(tls->sessions, &session->entry, identity, gnutls, fd, peer);
    tls->handshakes++;
    gnutls_handshake_set_hook_function(gnutls, GNUTLS_HANDSHAKE_ANY, GNUTLS_HOOK_BOTH, on_handshake_message);
    gnutls_transport_set_ptr(gnutls, session);
    gnutls_transport_set_pull_function(gnutls, pull);
    gnutls_transport_set_pull_timeout_function(gnutls, pull_wait);
    gnutls_transport_set_vec_push_function(gnutls, push);
    if (tls_identity_asks(identity)) {
        gnutls_certificate_server_set_request(gnutls, GNUTLS_CERT_REQUIRE);
        gnutls_session_set_verify_function(gnutls, verify_client);
    }
    return session;
}

void tls_leave(struct tls_session *session)
{
    if (session == NULL)
        return;
    end_handshake(session);
    tls_sessions_remove(&session->entry);
    free(session);
}
