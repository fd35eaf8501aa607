/* With --tls: certificates for the local cluster, and connections that speak TLS behind the same
 * descriptors. */
#include "assent_bench.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "certs.h"
#include "common/tls/tls_identity.h"

#define FDS_MAX 16384

static struct certs certs;
static struct tls_identity *identity; /* NULL: plain text */
static const char token[] = "a token that the local cluster of a bench knows",
                  header[] = "Authorization: Bearer ";
static char login[sizeof header + sizeof token + 2], login_file[96]; /* empty: there are no logins */
static struct {
    gnutls_session_t session; /* of the last connection with this descriptor */
    bool unsent;              /* a record waits for the socket */
} links[FDS_MAX];

static void remove_certs(void)
{
    if (login_file[0] != '\0')
        unlink(login_file);
    certs_remove(&certs);
}

void bench_tls_begin(void)
{
    certs_make(&certs);
    atexit(remove_certs);
    signal(SIGPIPE, SIG_IGN);
    certs_issue(&certs, "node", "localhost,127.0.0.1", "ca", 24);
    identity = certs_identity(&certs, NULL, "ca");
    setenv("ASSENT_CA_FILE", certs_cert(&certs, "ca"), 1); /* for the requests of cluster.h */
}

bool bench_has_tls(void)
{
    return identity != NULL;
}

void bench_login_begin(void)
{
    if (identity == NULL)
        bench_die("--login needs --tls before it");
    snprintf(login, sizeof login, "%s%s\r\n", header, token);
    setenv("ASSENT_TOKEN", token, 1);
    snprintf(login_file, sizeof login_file, "%s/token", certs.dir);
    FILE *out = fopen(login_file, "we");
    if (out == NULL || fputs(token, out) < 0 || fclose(out) != 0)
        bench_die("%s cannot be written", login_file);
}

const char *bench_login_header(void)
{
    return login;
}

const char *bench_login_token(void)
{
    return login[0] != '\0' ? token : "";
}

uint32_t bench_tls_flags(const char **flags)
{
    uint32_t n = 0;
    if (login[0] != '\0')
        flags[n++] = "--admin-token-file", flags[n++] = login_file;
    else
        flags[n++] = "--insecure";
    if (identity == NULL)
        return n;
    flags[n++] = "--tls-cert-file", flags[n++] = certs_cert(&certs, "node");
    flags[n++] = "--tls-key-file", flags[n++] = certs_key(&certs, "node");
    flags[n++] = "--peer-ca-file", flags[n++] = certs_cert(&certs, "ca");
    flags[n++] = "--peer-tls", flags[n++] = "required";
    return n;
}

bool bench_tls_connect(int fd)
{
    if (fd >= FDS_MAX)
        bench_die("too many connections");
    if (links[fd].session != NULL)
        gnutls_deinit(links[fd].session);
    links[fd].session = NULL;
    links[fd].unsent = false;
    if (identity == NULL)
        return true;
    gnutls_session_t s;
    if (gnutls_init(&s, GNUTLS_CLIENT) < 0 || gnutls_set_default_priority(s) < 0 ||
        gnutls_credentials_set(s, GNUTLS_CRD_CERTIFICATE, tls_identity_credentials(identity)) < 0)
        bench_die("GnuTLS: no session");
    gnutls_session_set_verify_cert(s, "localhost", 0);
    gnutls_transport_set_int(s, fd);
    links[fd].session = s;
    int rc;
    do {
        rc = gnutls_handshake(s);
    } while (rc < 0 && !gnutls_error_is_fatal(rc));
    return rc == 0;
}

static ssize_t result(ssize_t n)
{
    if (n >= 0)
        return n;
    errno = gnutls_error_is_fatal((int)n) ? EPROTO : EAGAIN;
    return -1;
}

ssize_t bench_send(int fd, const void *bytes, size_t size)
{
    gnutls_session_t s = links[fd].session;
    if (s == NULL)
        return send(fd, bytes, size, MSG_NOSIGNAL);
    /* What GnuTLS has kept is sent first, and counts as this call's. */
    ssize_t n = links[fd].unsent ? gnutls_record_send(s, NULL, 0) : gnutls_record_send(s, bytes, size);
    links[fd].unsent = n == GNUTLS_E_AGAIN || n == GNUTLS_E_INTERRUPTED;
    return result(n);
}

ssize_t bench_recv(int fd, void *bytes, size_t size)
{
    gnutls_session_t s = links[fd].session;
    return s == NULL ? recv(fd, bytes, size, 0) : result(gnutls_record_recv(s, bytes, size));
}
