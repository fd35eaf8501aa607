/* The files of a replica that has diverged; see rebuild.h. */
#include "node/replica/rebuild.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/directory.h"

#define DIVERGED "diverged"

static const char *const folders[] = {"state", "snapshots", "log"};
#define FOLDERS_NR (sizeof folders / sizeof folders[0])

static const char *join_path(char path[PATH_MAX], const char *data, const char *folder, const char *name)
{
    snprintf(path, PATH_MAX, "%s/%s/%s", data, folder, name);
    return path;
}

int rebuild_request(const char *data)
{
    char path[PATH_MAX];
    for (size_t i = 0; i < FOLDERS_NR; i++) {
        const int error = directory_remove(join_path(path, data, folders[i], DIVERGED));
        if (error != 0)
            return error;
    }
    const int fd = open(join_path(path, data, ".", DIVERGED), O_WRONLY | O_CREAT | O_CLOEXEC, 0640);
    if (fd < 0)
        return errno;
    close(fd);
    return 0;
}

/* A name that was moved already belongs to a file of an interrupted start. */
static int move_entry(const char *data, const char *folder, const char *name)
{
    char from[PATH_MAX], to[PATH_MAX];
    struct stat info;
    join_path(from, data, folder, name);
    snprintf(to, sizeof to, "%s/%s/" DIVERGED "/%s", data, folder, name);
    if (lstat(to, &info) == 0)
        return directory_remove(from);
    return rename(from, to) == 0 ? 0 : errno;
}

static int move_folder(const char *data, const char *folder)
{
    char path[PATH_MAX];
    if (mkdir(join_path(path, data, folder, DIVERGED), 0700) != 0 && errno != EEXIST)
        return errno == ENOENT ? 0 : errno;
    DIR *entries = opendir(join_path(path, data, folder, "."));
    if (entries == NULL)
        return errno;
    int error = 0;
    for (const struct dirent *d; error == 0 && (d = readdir(entries)) != NULL;)
        if (d->d_name[0] != '.' && strcmp(d->d_name, DIVERGED) != 0 && strcmp(d->d_name, "lost+found") != 0)
            error = move_entry(data, folder, d->d_name);
    if (error == 0 && fsync(dirfd(entries)) != 0)
        error = errno;
    closedir(entries);
    return error;
}

int rebuild_begin(const char *data, bool *requested)
{
    char path[PATH_MAX];
    *requested = access(join_path(path, data, ".", DIVERGED), F_OK) == 0;
    int error = *requested || errno == ENOENT ? 0 : errno;
    for (size_t i = 0; *requested && error == 0 && i < FOLDERS_NR; i++)
        error = move_folder(data, folders[i]);
    return error;
}

/* A request that a power loss brought back would discard entries which this node has acknowledged since. */
int rebuild_finish(const char *data)
{
    const int dir = open(data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return errno;
    const int error = unlinkat(dir, DIVERGED, 0) == 0 && fsync(dir) == 0 ? 0 : errno;
    close(dir);
    return error;
}

uint64_t rebuild_claim_state(const char *data, uint64_t cluster_id, bool empty)
{
    char path[PATH_MAX];
    uint64_t owner = 0;
    const int fd = open(join_path(path, data, "state", "cluster"), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return 0;
    if (empty || pread(fd, &owner, sizeof owner, 0) != sizeof owner || owner == 0)
        owner = pwrite(fd, &cluster_id, sizeof cluster_id, 0) == sizeof cluster_id ? cluster_id : 0;
    close(fd);
    return owner;
}
