/* Prepared ids come from databases and clients: what is read is written again byte by byte. */
#include <stdlib.h>
#include <string.h>

#include "common/codec/prepared.h"

static struct assent_bytes bytes_from(const char *base, size_t size)
{
    return (struct assent_bytes){(const uint8_t *)base, size};
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct prepared_branch id;
    struct prepared_name name;
    char base64[PREPARED_LISTED_BYTES_MAX + 1];
    if (!prepared_read(&id, (struct assent_bytes){data, size}))
        return 0;
    if (!prepared_write(&name, id.tag, bytes_from(id.ns, id.ns_size), bytes_from(id.xid, id.xid_size),
                        id.incarnation, bytes_from(id.branch, id.branch_size)))
        abort();
    prepared_write_base64(base64, &name);
    const char *again = data[0] == 'a' ? name.gid : base64;
    if (strlen(again) != size || memcmp(again, data, size) != 0)
        abort();
    return 0;
}
