/* Ids are UTF-8, but PostgreSQL reads them in the connection's encoding. */
#ifndef GUARD_ENCODING_H
#define GUARD_ENCODING_H

#include <libpq-fe.h>

#include <stdbool.h>
#include <string.h>

static inline bool encoding_alters_text(const PGconn *conn, const char *text)
{
    while (*text != '\0' && (unsigned char)*text < 0x80)
        text++;
    return *text != '\0' && strcmp(pg_encoding_to_char(PQclientEncoding(conn)), "UTF8") != 0;
}

#endif /* GUARD_ENCODING_H */
