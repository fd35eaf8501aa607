/* Recognizes that a file has been changed or replaced, without reading it. */
#ifndef NODE_FILE_STAMP_H
#define NODE_FILE_STAMP_H

#include <stdint.h>
#include <sys/stat.h>

/* It has no padding, so memcmp() compares stamps and arrays of them. */
struct file_stamp {
    uint64_t device, inode;
    int64_t size, changed_s, changed_ns;
};

/* All zeros if `path` is NULL or names no file. */
static inline struct file_stamp file_stamp_read(const char *path)
{
    struct stat status;
    if (path == NULL || stat(path, &status) != 0)
        return (struct file_stamp){};
    return (struct file_stamp){status.st_dev, status.st_ino, status.st_size, status.st_ctim.tv_sec,
                               status.st_ctim.tv_nsec};
}

#endif /* NODE_FILE_STAMP_H */
