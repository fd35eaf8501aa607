/* A library loaded before libc in a node under test: fsync() and fdatasync() hang while the file
 * named by SYNC_STALL_FILE exists.  If that file holds a text, only paths that contain it are affected. */
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_stalled(const char *control, int fd)
{
    char part[64] = "", link[32], path[PATH_MAX] = "";
    const int file = open(control, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return false;
    const ssize_t size = read(file, part, sizeof part - 1);
    close(file);
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return size <= 0 || (readlink(link, path, sizeof path - 1) > 0 && strstr(path, part) != NULL);
}

static int sync_later(long call, int fd)
{
    const char *control = getenv("SYNC_STALL_FILE");
    while (control != NULL && is_stalled(control, fd))
        usleep(10000);
    return (int)syscall(call, fd);
}

int fsync(int fd)
{
    return sync_later(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return sync_later(SYS_fdatasync, fd);
}
