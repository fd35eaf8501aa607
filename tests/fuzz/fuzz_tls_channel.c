/* What strangers send to a port with TLS: in pieces, to either end. */
#include <gnutls/gnutls.h>
#include <stdint.h>
#include <stdlib.h>

#include "certs.h"
#include "common/tls/tls_channel.h"
#include "common/tls/tls_identity.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct certs certs;
static struct tls_identity *identity;

static void end(void)
{
    tls_identity_unref(identity);
    certs_remove(&certs);
}

static void begin(void)
{
    certs_make(&certs);
    certs_issue(&certs, "node", "localhost", "ca", 24);
    identity = certs_identity(&certs, "node", "ca");
    atexit(end);
}

/* The first byte chooses the end and the size of the pieces. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t out[512];
    if (identity == NULL)
        begin();
    if (size == 0)
        return 0;
    struct tls_channel *c = tls_channel_new(identity, data[0] % TLS_PARTS, "localhost");
    const size_t piece = 1 + data[0] / TLS_PARTS * 16u;
    bool over = c == NULL;
    for (size_t at = 1; at < size && !over; at += piece) {
        ssize_t n;
        tls_channel_input(c, data + at, size - at < piece ? size - at : piece);
        do {
            n = tls_channel_read(c, out, sizeof out);
        } while (n > 0);
        over = n < 0;
        if (tls_channel_output(c).size > 0)
            tls_channel_sent(c);
        if (tls_channel_ready(c) || (over && tls_channel_error(c)[0] == '\0'))
            abort(); /* nobody gets in without a key, and each end has its sentence */
    }
    tls_channel_free(c);
    return 0;
}
