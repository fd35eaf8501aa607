/* Certificates for tests, in a directory of their own. */
#include "certs.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "client/ctl/certificate.h"
#include "common/tls/tls_identity.h"

static char err[512];

static void must(bool good)
{
    if (!good) {
        (void)fprintf(stderr, "certs: %s\n", err);
        abort();
    }
}

static void write_pair(const struct certs *certs, const char *name, const char *hosts,
                       const struct certificate *by, int64_t hours)
{
    struct certificate made;
    const struct certificate_wish wish = {.name = name,
                                          .hosts = hosts,
                                          .authority = by == NULL,
                                          .from_s = time(NULL) - 3600,
                                          .until_s = time(NULL) + hours * 3600};
    must(certificate_make(&made, &wish, by, err, sizeof err));
    (void)unlink(certs_cert(certs, name));
    (void)unlink(certs_key(certs, name));
    must(certificate_write(&made, certs->dir, name, err, sizeof err));
    certificate_free(&made);
}

void certs_make(struct certs *certs)
{
    (void)snprintf(certs->dir, sizeof certs->dir, "/tmp/assent-certs-XXXXXX");
    must(mkdtemp(certs->dir) != NULL);
    write_pair(certs, "ca", NULL, NULL, 1000);
    write_pair(certs, "other", NULL, NULL, 1000);
}

void certs_issue(const struct certs *certs, const char *name, const char *hosts, const char *authority,
                 int64_t hours)
{
    struct certificate by;
    must(certificate_read(&by, certs->dir, authority, err, sizeof err));
    write_pair(certs, name, hosts, &by, hours);
    certificate_free(&by);
}

static const char *path(const struct certs *certs, const char *name, const char *end)
{
    static char texts[32][400];
    static unsigned next;
    char *text = texts[next++ % 32];
    (void)snprintf(text, sizeof texts[0], "%s/%s%s", certs->dir, name, end);
    return text;
}

const char *certs_cert(const struct certs *certs, const char *name)
{
    return path(certs, name, ".pem");
}

const char *certs_key(const struct certs *certs, const char *name)
{
    return path(certs, name, "-key.pem");
}

struct tls_identity *certs_identity(const struct certs *certs, const char *name, const char *authority)
{
    const struct tls_files files = {
        .cert = {"cert", name != NULL ? certs_cert(certs, name) : NULL},
        .key = {"key", name != NULL ? certs_key(certs, name) : NULL},
        .authorities = {"authorities", authority != NULL ? certs_cert(certs, authority) : NULL}};
    struct tls_identity *identity = tls_identity_read(&files, err, sizeof err);
    must(identity != NULL);
    return identity;
}

void certs_remove(const struct certs *certs)
{
    DIR *dir = opendir(certs->dir);
    for (struct dirent *at; dir != NULL && (at = readdir(dir)) != NULL;)
        if (at->d_name[0] != '.')
            (void)unlink(path(certs, at->d_name, ""));
    if (dir != NULL)
        (void)closedir(dir);
    (void)rmdir(certs->dir);
}
