/* The mark of a development node's directory; see development_files.h. */
#include "node/replica/development_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <nettle/base16.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "assent/error.h"

static constexpr size_t KEY_DIGITS = DEVELOPMENT_KEY_BYTES - 1;

static const char *join_path(char path[PATH_MAX], const char *dir)
{
    (void)snprintf(path, PATH_MAX, "%s/development", dir);
    return path;
}

/* Returns an errno, which is ENOTEMPTY if the directory has files. */
static int create_directory(const char *dir)
{
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return errno;
    DIR *entries = opendir(dir);
    if (entries == nullptr)
        return errno;
    int error = 0;
    for (const struct dirent *d; error == 0 && (d = readdir(entries)) != nullptr;)
        if (d->d_name[0] != '.' && strcmp(d->d_name, "lost+found") != 0)
            error = ENOTEMPTY;
    closedir(entries);
    return error;
}

static int write_key(const char *path, char key[DEVELOPMENT_KEY_BYTES])
{
    uint8_t random[KEY_DIGITS / 2];
    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
        return errno;
    base16_encode_update(key, sizeof random, random);
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    const int error = write(fd, key, KEY_DIGITS) == (ssize_t)KEY_DIGITS ? 0 : ENOSPC;
    close(fd);
    if (error != 0)
        (void)unlink(path);
    return error;
}

static int read_key(const char *path, char key[DEVELOPMENT_KEY_BYTES])
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    const bool is_complete = read(fd, key, KEY_DIGITS) == (ssize_t)KEY_DIGITS;
    close(fd);
    return is_complete && strspn(key, "0123456789abcdef") == KEY_DIGITS ? 0 : ENOTEMPTY;
}

int development_files_open(const char *dir, char key[DEVELOPMENT_KEY_BYTES], char *err, size_t err_size)
{
    char path[PATH_MAX];
    key[KEY_DIGITS] = 0;
    int error = read_key(join_path(path, dir), key);
    if (error == ENOENT) {
        error = create_directory(dir);
        error = error != 0 ? error : write_key(path, key);
    }
    if (error == ENOTEMPTY)
        (void)snprintf(err, err_size, "%.300s is neither empty nor the directory of a development node", dir);
    else if (error != 0)
        (void)snprintf(err, err_size, "cannot use the data directory %.300s: %s", dir, strerror(error));
    return error == 0 ? ASSENT_OK : error == ENOTEMPTY ? ASSENT_CONFLICT : ASSENT_IO;
}

int development_files_check_absent(const char *dir, char *err, size_t err_size)
{
    char path[PATH_MAX];
    struct stat info;
    if (stat(join_path(path, dir), &info) != 0 || !S_ISREG(info.st_mode))
        return ASSENT_OK;
    (void)snprintf(err, err_size,
                   "%.300s belongs to a development node, whose clock may have been skipped; only "
                   "`assentd dev` opens it",
                   dir);
    return ASSENT_CONFLICT;
}
