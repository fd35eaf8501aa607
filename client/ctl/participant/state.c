/* Reads and compares the business state of the participant under test. */
#include "client/ctl/participant/state.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/codec/bytes.h"
#include "common/codec/text.h"

static bool read_url(const struct participant *participant, struct body *body, char *error, size_t error_size)
{
    CURL *curl = calls_open_transfer(participant, participant->state_url, body);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, participant->headers);
    const CURLcode rc = curl_easy_perform(curl);
    long status = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(curl);
    if (rc != CURLE_OK)
        (void)snprintf(error, error_size, "%s", curl_easy_strerror(rc));
    else if (status != 200)
        (void)snprintf(error, error_size, "HTTP %ld", status);
    return rc == CURLE_OK && status == 200;
}

/* Starts a shell in a process group of its own, which writes to `output`.  Returns an errno value. */
static int spawn_shell(const char *command, int output, pid_t *pid)
{
    char shell[] = "sh", option[] = "-c", *copy = strdup(command);
    char *const argv[] = {shell, option, copy, NULL};
    if (copy == NULL)
        return ENOMEM;
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    (void)posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
    const int rc = posix_spawn(pid, "/bin/sh", &actions, &attributes, argv, environ);
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&actions);
    free(copy);
    return rc;
}

/* Reads the output and reaps the shell.  False: the deadline came first. */
static bool await_shell(pid_t pid, int output, int64_t deadline_ms, struct body *body, int *status)
{
    struct pollfd readable = {.fd = output, .events = POLLIN};
    for (int64_t left_ms; (left_ms = deadline_ms - ctl_now_ms()) > 0;) {
        char bytes[4096];
        if (readable.fd < 0 && waitpid(pid, status, WNOHANG) == pid)
            return true;
        if (poll(&readable, 1, readable.fd < 0 ? 1 : (int)left_ms) <= 0)
            continue;
        const ssize_t size = read(output, bytes, sizeof bytes);
        if (size > 0)
            calls_append_body(body, bytes, (size_t)size);
        else
            readable.fd = -1;
    }
    (void)kill(-pid, SIGKILL);
    (void)waitpid(pid, status, 0);
    return false;
}

static bool read_command(const struct participant *participant, struct body *body, char *error,
                         size_t error_size)
{
    int ends[2], status = 0;
    pid_t pid = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        (void)snprintf(error, error_size, "%s", strerror(errno));
        return false;
    }
    const int rc = spawn_shell(participant->state_command, ends[1], &pid);
    (void)close(ends[1]);
    calls_append_body(body, "", 0);
    const bool ended =
        rc == 0 && await_shell(pid, ends[0], ctl_now_ms() + participant->ctl->timeout_ms, body, &status);
    (void)close(ends[0]);
    if (!ended)
        (void)snprintf(error, error_size, "%s", rc != 0 ? strerror(rc) : "the command timed out");
    else if (WIFSIGNALED(status))
        (void)snprintf(error, error_size, "the command was killed by signal %d", WTERMSIG(status));
    else if (status != 0)
        (void)snprintf(error, error_size, "the command exited with status %d", WEXITSTATUS(status));
    return ended && status == 0;
}

char *state_read(const struct participant *participant, char *error, size_t error_size)
{
    struct body body = {0};
    if ((participant->state_url != NULL ? read_url : read_command)(participant, &body, error, error_size)) {
        if (!body.truncated && strlen(body.text) == body.size)
            return body.text;
        (void)snprintf(error, error_size, "it is not a text of at most 1 MiB");
    }
    free(body.text);
    return NULL;
}

void state_write_excerpt(char out[STATE_EXCERPT_BYTES], const char *state, const char *other)
{
    const size_t ellipsis = strlen("..."), text_max = STATE_EXCERPT_BYTES - 1 - 2 * ellipsis;
    size_t start = 0;
    while (state[start] != '\0' && state[start] == other[start])
        start++;
    start = start > text_max * 2 / 3 ? start - text_max * 2 / 3 : 0;
    while (start > 0 && (state[start] & 0xc0) == 0x80)
        start--;
    char text[STATE_EXCERPT_BYTES];
    const struct assent_bytes rest = bytes_trimmed(bytes_of(state + start));
    text_clean(text, text_max + 1, rest);
    for (char *at = text; (at = strpbrk(at, "\n\t")) != NULL;)
        *at = ' ';
    (void)snprintf(out, STATE_EXCERPT_BYTES, "%s%.*s%s", start > 0 ? "..." : "", (int)text_max, text,
                   rest.size > text_max ? "..." : "");
}

/* Consumes a decimal number at `*at`, with the spaces that may align it. */
static bool take_number(const char **at, long double *number)
{
    const char *start = *at + strspn(*at, " "), *digits = start + (*start == '-');
    char copy[48];
    const size_t size = (size_t)(digits - start) + strspn(digits, "0123456789.");
    if (*digits < '0' || *digits > '9' || size >= sizeof copy)
        return false;
    (void)snprintf(copy, sizeof copy, "%.*s", (int)size, start);
    char *end;
    *number = strtold(copy, &end);
    *at = start + (end - copy);
    return true;
}

enum state_steps state_compare_steps(const char *first, const char *second, const char *third)
{
    enum state_steps result = STATE_STEPS_EQUAL;
    while (*first != '\0' || *second != '\0' || *third != '\0') {
        long double a = 0, b = 0, c = 0;
        const int numbers = take_number(&first, &a) + take_number(&second, &b) + take_number(&third, &c);
        if (numbers == 3 && fabsl((c - b) - (b - a)) > fabsl(b - a) / 1000) /* fractions are rounded */
            result = STATE_STEPS_DIFFER;
        if (numbers == 3)
            continue;
        if (numbers != 0 || *first != *second || *second != *third)
            return STATE_STEPS_INCOMPARABLE;
        first++, second++, third++;
    }
    return result;
}
