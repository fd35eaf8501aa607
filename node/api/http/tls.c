/* TLS of connections that libmicrohttpd drives. */
#include "node/api/http/tls.h"

#include <errno.h>
#include <gnutls/x509.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/tls/tls_identity.h"

struct tls_session {
    struct tls *tls;
    struct tls_identity *identity;
    int fd;
    bool shaken; /* the client's last message of the handshake is here */
};

/* GnuTLS reads and writes by these, so that http.c can tell whether anything moves. */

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

static int on_finished(gnutls_session_t gnutls, unsigned int type, unsigned int when, unsigned int incoming,
                       const gnutls_datum_t *message)
{
    (void)type;
    (void)when;
    (void)message;
    if (incoming)
        end_handshake(gnutls_transport_get_ptr(gnutls));
    return 0;
}

struct tls_session *tls_admit(struct tls *tls, struct tls_identity *identity, gnutls_session_t gnutls, int fd)
{
    static char client[] = GNUTLS_KP_TLS_WWW_CLIENT;
    static gnutls_typed_vdata_st purpose = {GNUTLS_DT_KEY_PURPOSE_OID, (unsigned char *)client, 0};
    struct tls_session *session = malloc(sizeof *session);
    /* GnuTLS keeps the pointer to the credentials until the session ends. */
    if (session == NULL || gnutls_credentials_set(gnutls, GNUTLS_CRD_CERTIFICATE,
                                                  tls_identity_credentials(identity)) != GNUTLS_E_SUCCESS)
        abort();
    *session = (struct tls_session){tls, tls_identity_ref(identity), fd, false};
    tls->handshakes++;
    gnutls_handshake_set_hook_function(gnutls, GNUTLS_HANDSHAKE_FINISHED, GNUTLS_HOOK_POST, on_finished);
    gnutls_transport_set_ptr(gnutls, session);
    gnutls_transport_set_pull_function(gnutls, pull);
    gnutls_transport_set_pull_timeout_function(gnutls, pull_wait);
    gnutls_transport_set_vec_push_function(gnutls, push);
    if (tls_identity_asks(identity)) {
        gnutls_certificate_server_set_request(gnutls, GNUTLS_CERT_REQUIRE);
        gnutls_session_set_verify_cert2(gnutls, &purpose, 1, 0);
    }
    return session;
}

void tls_leave(struct tls_session *session)
{
    if (session == NULL)
        return;
    end_handshake(session);
    tls_identity_unref(session->identity);
    free(session);
}
