/* The names of the roles. */
#include "common/codec/role.h"

#include "common/codec/bytes.h"

static const char *const names[] = {
    [ROLE_UNSET] = "none",    [ROLE_PUBLIC] = "public",     [ROLE_VIEWER] = "viewer",
    [ROLE_CLIENT] = "client", [ROLE_OPERATOR] = "operator", [ROLE_ADMIN] = "admin",
};

const char *role_name(enum role role)
{
    return role <= ROLE_ADMIN ? names[role] : names[ROLE_UNSET];
}

enum role role_by_name(struct assent_bytes name)
{
    for (int role = ROLE_VIEWER; role <= ROLE_ADMIN; role++)
        if (bytes_equal(name, bytes_of(names[role])))
            return (enum role)role;
    return ROLE_UNSET;
}
