/* What all connections need: the password, and errors as one line. */
#include "node/databases/conn.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Anybody who may register a resource names the file, and the server he names gets what is
 * in it.  So it has to look like a password: a regular file with one short line. */
static const char *password_read(const char *path, char *out, size_t size)
{
    struct stat about;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return strerror(errno);
    bool file = fstat(fd, &about) == 0 && S_ISREG(about.st_mode);
    ssize_t n = file ? read(fd, out, size) : 0;
    const char *error = !file ? "it is no regular file" : n < 0 ? strerror(errno) : NULL;
    close(fd);
    if (error != NULL)
        return error;
    size_t line = 0;
    while (line < (size_t)n && out[line] != '\n' && out[line] != '\r' && out[line] != 0)
        line++;
    size_t end = line;
    while (end < (size_t)n && (out[end] == '\n' || out[end] == '\r'))
        end++;
    if (end < (size_t)n || line == size)
        return "it has more than one line, or a long one";
    out[line] = 0;
    return NULL;
}

bool conn_password(const struct conn_target *target, char *out, size_t size, char error[CONN_ERROR_BYTES_MAX])
{
    *out = 0;
    if (*target->password_file != 0) {
        const char *why = password_read(target->password_file, out, size);
        if (why != NULL)
            snprintf(error, CONN_ERROR_BYTES_MAX, "the password cannot be read from %.128s: %s",
                     target->password_file, why);
        return why == NULL;
    }
    if (*target->password_variable == 0)
        return true;
    const char *value = getenv(target->password_variable);
    if (value == NULL || strlen(value) >= size) {
        snprintf(error, CONN_ERROR_BYTES_MAX, "the variable of the password, %.128s, is %s on this node",
                 target->password_variable, value == NULL ? "not set" : "too long");
        return false;
    }
    snprintf(out, size, "%s", value);
    return true;
}

void conn_line(char *out, size_t size, const char *text)
{
    size_t n = 0;
    while (*text != 0 && n + 1 < size) {
        unsigned char c = (unsigned char)*text++;
        if (c >= 0x20 && c != 0x7f)
            out[n++] = (char)c;
        else if (n > 0 && out[n - 1] != ' ')
            out[n++] = ' ';
    }
    while (n > 0 && out[n - 1] == ' ')
        n--;
    while (n > 0 && *text != 0 && (unsigned char)out[n - 1] >= 0x80) /* perhaps a part of a character */
        n--;
    out[n] = 0;
}
