/* A library loaded before libc in a node under test: fsync() and fdatasync() hang while the file
 * named by SYNC_STALL_FILE exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_later(long call, int fd)
{
    const char *path = getenv("SYNC_STALL_FILE");
    while (path != NULL && access(path, F_OK) == 0)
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
