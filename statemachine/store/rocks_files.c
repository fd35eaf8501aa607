/* The directory of a closed RocksDB database; see rocks.h.  A state that the node cannot use stays in
 * state/rocksdb.discarded until a start has succeeded.  A start verifies the live state and the sizes of the
 * other files. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/directory.h"
#include "statemachine/store/rocks.h"

/* The file that makes a directory a database.  It is written last and removed first. */
#define CURRENT    "CURRENT"
#define DISCARDED  ROCKS_DIRECTORY ".discarded"
#define COPY_BYTES 65536

/* data.mdb is last, because it stands for all of them. */
static const char *const predecessor_files[] = {"clean", "held", "lock.mdb", "data.mdb"};

static const char *join_path(char path[PATH_MAX], const char *dir, const char *name)
{
    snprintf(path, PATH_MAX, "%s/%s", dir, name);
    return path;
}

int rocks_remove(const char *dir)
{
    char path[PATH_MAX];
    if (unlink(join_path(path, dir, ROCKS_DIRECTORY "/" CURRENT)) != 0 && errno != ENOENT)
        return errno;
    return directory_remove(join_path(path, dir, ROCKS_DIRECTORY));
}

/* One that is there already is from a start that failed, so it has more than its successor. */
void rocks_set_aside(const char *dir)
{
    char from[PATH_MAX], to[PATH_MAX];
    (void)rename(join_path(from, dir, ROCKS_DIRECTORY), join_path(to, dir, DISCARDED));
}

/* A new database would overwrite leftover files, which may be links into a checkpoint. */
int rocks_prepare_directory(const char *dir)
{
    char path[PATH_MAX];
    if (strlen(dir) > PATH_MAX / 2)
        return ENAMETOOLONG;
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return errno;
    if (access(join_path(path, dir, ROCKS_DIRECTORY "/" CURRENT), F_OK) == 0)
        return 0;
    return errno == ENOENT ? rocks_remove(dir) : errno;
}

static int copy_file(int from_dir, int to_dir, const char *name)
{
    char buffer[COPY_BYTES];
    ssize_t n = -1;
    const int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
    if (from < 0)
        return errno;
    const int to = openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to >= 0)
        errno = ENOSPC; /* of a short write */
    while (to >= 0 && (n = read(from, buffer, sizeof buffer)) > 0 && write(to, buffer, (size_t)n) == n)
        continue;
    const int error = n == 0 && fsync(to) == 0 ? 0 : errno;
    if (to >= 0)
        close(to);
    close(from);
    return error;
}

static bool has_suffix(const char *name, const char *suffix)
{
    const char *dot = strrchr(name, '.');
    return dot != NULL && strcmp(dot, suffix) == 0;
}

static bool is_immutable(const char *name)
{
    return has_suffix(name, ".sst") || has_suffix(name, ".blob");
}

static int copy_directory(DIR *from, int to)
{
    int error = 0;
    for (const struct dirent *d; error == 0 && (d = readdir(from)) != NULL;) {
        if (d->d_name[0] == '.' || strcmp(d->d_name, CURRENT) == 0)
            continue;
        if (!is_immutable(d->d_name) || linkat(dirfd(from), d->d_name, to, d->d_name, 0) != 0)
            error = copy_file(dirfd(from), to, d->d_name);
    }
    if (error == 0 && fsync(to) != 0)
        error = errno;
    return error != 0 ? error : copy_file(dirfd(from), to, CURRENT);
}

int rocks_adopt_checkpoint(const char *dir, const char *checkpoint)
{
    char path[PATH_MAX];
    if (mkdir(join_path(path, dir, ROCKS_DIRECTORY), 0700) != 0)
        return errno;
    DIR *from = opendir(checkpoint);
    if (from == NULL)
        return errno;
    const int to = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int error = to >= 0 ? copy_directory(from, to) : errno;
    if (to >= 0)
        close(to);
    closedir(from);
    return error;
}

uint64_t rocks_measure_directory(const char *dir, const char *suffix)
{
    char path[PATH_MAX];
    struct stat info;
    uint64_t bytes = 0;
    DIR *files = opendir(join_path(path, dir, ROCKS_DIRECTORY));
    if (files == NULL)
        return UINT64_MAX;
    for (const struct dirent *d; (d = readdir(files)) != NULL;)
        if (has_suffix(d->d_name, suffix) && fstatat(dirfd(files), d->d_name, &info, 0) == 0)
            bytes += (uint64_t)info.st_size;
    closedir(files);
    return bytes;
}

bool rocks_has_predecessor(const char *dir)
{
    char path[PATH_MAX];
    return access(join_path(path, dir, "data.mdb"), F_OK) == 0;
}

void rocks_remove_predecessor(const char *dir)
{
    char path[PATH_MAX];
    for (size_t i = 0; i < sizeof predecessor_files / sizeof predecessor_files[0]; i++)
        (void)unlink(join_path(path, dir, predecessor_files[i]));
    (void)directory_remove(join_path(path, dir, DISCARDED));
}
