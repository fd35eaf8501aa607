/* Where the system keeps its certificate authorities.  A library knows only the place of the distribution
 * that built it, whereas the programs of `make dist` run on any.  The first readable one of the files below
 * is used. */
#ifndef COMMON_SYSTEM_CA_H
#define COMMON_SYSTEM_CA_H

#include <stddef.h>
#include <unistd.h>

/* A static text: the first bundle that is readable, or Debian's if none is. */
static inline const char *system_ca_find_file(void)
{
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Arch, Alpine */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Red Hat, Fedora, Amazon Linux */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* their older releases */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",                                 /* Alpine without ca-certificates */
    };
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (access(files[i], R_OK) == 0)
            return files[i];
    return files[0];
}

#endif /* COMMON_SYSTEM_CA_H */
