/* Has the system held the file of a state ever since its last process wrote to it?
 *
 * LMDB writes all pages of a commit before the one that names them, and writes over none that the commit
 * before it needs.  So a process that is killed at any moment leaves a whole state, and the system gives
 * back what it was given, whether the disk has it or not.  Only what the system loses with its memory
 * can leave a mixture of old and new pages.
 *
 * The mark "held" beside the file says who has held it since: this start of the system, this mount of the
 * file system, which may go away alone, and this file.  Whoever copies a whole directory back in place
 * writes to the mark too, so it also says when it was written.  It needs no sync: when it would, it is
 * worth nothing.
 *
 * What cannot be told is not held, and costs a look at every page: store_whole.c. */
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "statemachine/store/store_private.h"

#define HELD_BYTES 256
/* Between the mark's text and its last line; the times of files are those of the system's last tick. */
#define WRITTEN_S_MAX 1

static bool read_text(const char *path, char *text, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, text, size - 1) : -1;
    if (fd >= 0)
        close(fd);
    text[n > 0 ? n : 0] = '\0';
    return n > 0;
}

static bool write_text(int fd, const char *text)
{
    const size_t size = strlen(text);
    return write(fd, text, size) == (ssize_t)size;
}

/* A number that this mount of a file system has and none before it: that of its folder in /sys, which the
 * system counts up until it stops.  False: this kind of file system does not say. */
static bool mount_number(const char *path, unsigned major, unsigned minor, uint64_t *number)
{
    static const char *const kinds[] = {"ext4", "xfs"};
    char link[64], device[512], folder[600];
    struct statfs fs;
    struct stat info;
    *number = 0;
    if (statfs(path, &fs) == 0 && fs.f_type == TMPFS_MAGIC)
        return true; /* its files end with it */
    snprintf(link, sizeof link, "/sys/dev/block/%u:%u", major, minor);
    ssize_t n = readlink(link, device, sizeof device - 1);
    device[n > 0 ? n : 0] = '\0';
    const char *name = strrchr(device, '/');
    for (size_t i = 0; name != NULL && i < sizeof kinds / sizeof kinds[0]; i++) {
        snprintf(folder, sizeof folder, "/sys/fs/%s%s", kinds[i], name);
        if (stat(folder, &info) == 0) {
            *number = info.st_ino;
            return true;
        }
    }
    return false;
}

/* Who holds data.mdb now.  False: it cannot be told. */
static bool describe(const char *dir, char text[HELD_BYTES])
{
    char path[4096], boot[64];
    struct statx file;
    uint64_t mount;
    if (!store_in_dir(path, sizeof path, dir, "data.mdb") ||
        !read_text("/proc/sys/kernel/random/boot_id", boot, sizeof boot) ||
        statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &file) != 0 || (file.stx_mask & STATX_BTIME) == 0 ||
        !mount_number(path, file.stx_dev_major, file.stx_dev_minor, &mount))
        return false;
    int n = snprintf(text, HELD_BYTES,
                     "assent state held 1\nsystem %.36s\ndevice %u:%u mount %" PRIu64 "\nfile %" PRIu64
                     " of %lld.%09u\n",
                     boot, file.stx_dev_major, file.stx_dev_minor, mount, (uint64_t)file.stx_ino,
                     (long long)file.stx_btime.tv_sec, file.stx_btime.tv_nsec);
    return n > 0 && n < HELD_BYTES;
}

void store_held_drop(const char *dir)
{
    char path[4096];
    if (store_in_dir(path, sizeof path, dir, STORE_HELD))
        (void)unlink(path);
}

void store_held_write(const char *dir)
{
    char path[4096], text[HELD_BYTES];
    struct stat info;
    store_held_drop(dir);
    if (!store_in_dir(path, sizeof path, dir, STORE_HELD) || !describe(dir, text))
        return;
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    bool written = write_text(fd, text) && fstat(fd, &info) == 0;
    if (written) {
        snprintf(text, sizeof text, "written %lld\n", (long long)info.st_ctim.tv_sec);
        written = write_text(fd, text);
    }
    close(fd);
    if (!written)
        store_held_drop(dir);
}

bool store_held_take(const char *dir)
{
    char path[4096], now[HELD_BYTES], kept[HELD_BYTES + 64];
    struct stat info;
    long long written;
    if (!store_in_dir(path, sizeof path, dir, STORE_HELD) || stat(path, &info) != 0)
        return false;
    bool held = read_text(path, kept, sizeof kept) && describe(dir, now) &&
                strncmp(kept, now, strlen(now)) == 0 &&
                sscanf(kept + strlen(now), "written %lld\n", &written) == 1 &&
                info.st_ctim.tv_sec >= written && info.st_ctim.tv_sec - written <= WRITTEN_S_MAX;
    return unlink(path) == 0 && held;
}
