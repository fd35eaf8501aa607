/* Removal of a directory with its content. */
#ifndef COMMON_DIRECTORY_H
#define COMMON_DIRECTORY_H

#include <errno.h>
#include <ftw.h>
#include <stdio.h>

static inline int directory_remove_entry(const char *path, const struct stat *info, int type, struct FTW *at)
{
    (void)info, (void)type, (void)at;
    return remove(path);
}

/* Also removes a plain file, and follows no symbolic link.  Returns 0 if the path is gone, else an errno. */
static inline int directory_remove(const char *path)
{
    return nftw(path, directory_remove_entry, 8, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT ? 0 : errno;
}

#endif /* COMMON_DIRECTORY_H */
