/* The console's files: by their names, and plain for clients that do not take them compressed. */
#include "node/console/console.h"

#include <stdlib.h>
#include <string.h>
#include <zlib.h>

const struct console_file *console_find(struct assent_bytes path)
{
    const size_t base = sizeof CONSOLE_BASE - 1;
    if (path.size < base || memcmp(path.base, CONSOLE_BASE, base) != 0)
        return NULL;
    struct assent_bytes name = {path.base + base, path.size - base};
    if (name.size == 0)
        name = (struct assent_bytes){(const uint8_t *)"index.html", sizeof "index.html" - 1};
    for (size_t i = 0; i < console_files_n; i++)
        if (strlen(console_files[i].name) == name.size &&
            memcmp(console_files[i].name, name.base, name.size) == 0)
            return &console_files[i];
    return NULL;
}

uint8_t *console_plain(const struct console_file *file)
{
    uint8_t *plain = malloc(file->plain_size + 1);
    z_stream z = {.next_in = (uint8_t *)(uintptr_t)file->gzip,
                  .avail_in = (uInt)file->gzip_size,
                  .next_out = plain,
                  .avail_out = (uInt)file->plain_size};
    if (plain == NULL || inflateInit2(&z, 15 + 16) != Z_OK) { /* 16: gzip */
        free(plain);
        return NULL;
    }
    const int rv = inflate(&z, Z_FINISH);
    inflateEnd(&z);
    if (rv == Z_STREAM_END && z.total_out == file->plain_size)
        return plain;
    free(plain);
    return NULL;
}
