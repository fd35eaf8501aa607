/* Addresses of branches at resource managers come from clients: what is read is written again byte by
 * byte. */
#include <stdlib.h>
#include <string.h>

#include "common/codec/seata_url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct seata_url url;
    char text[ASSENT_URL_BYTES_MAX];
    if (!seata_url_read(&url, (struct assent_bytes){data, size}))
        return 0;
    if (seata_url_write(text, &url) != size || memcmp(text, data, size) != 0)
        abort();
    return 0;
}
