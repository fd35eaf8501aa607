/* Tells whether the code between two calls has printed a warning. */
#ifndef TESTS_CAPTURED_STDERR_H
#define TESTS_CAPTURED_STDERR_H

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct capture {
    FILE *file;
    int original;
};

static inline struct capture capture_stderr(void)
{
    const struct capture capture = {tmpfile(), dup(STDERR_FILENO)};
    if (capture.file == NULL || capture.original < 0 || dup2(fileno(capture.file), STDERR_FILENO) < 0)
        abort();
    return capture;
}

/* Returns the number of bytes that were printed. */
static inline off_t restore_stderr(struct capture capture)
{
    const off_t size = lseek(fileno(capture.file), 0, SEEK_END);
    (void)dup2(capture.original, STDERR_FILENO);
    (void)close(capture.original);
    (void)fclose(capture.file);
    return size;
}

#endif /* TESTS_CAPTURED_STDERR_H */
