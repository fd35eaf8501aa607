/* `key new`: a further key for sealed texts.  `key status`: which of them are still needed. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <nettle/base16.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/ctl/arguments.h"
#include "client/ctl/ctl.h"
#include "common/codec/command.h"
#include "common/image.h"
#include "common/secret_file.h"
#include "common/temp_folder.h"

#define KEY_BYTES   64
#define FILE_MAX    (64 * 1024)
#define KEYS_MAX    64
#define PIECE_BYTES (1024 * 1024)
#define MARK_SIZE   (sizeof SEALED_MARK - 1)
#define OVERLAP     (MARK_SIZE + 12) /* a mark and its number */

/* ---- key new ---- */

/* The largest number of a key in the text of a file; 0: none. */
static uint64_t largest(const char *text)
{
    uint64_t most = 0;
    for (const char *line = text; line != NULL && *line != '\0';
         line = strpbrk(line, "\r\n"), line += line != NULL) {
        uint64_t n = *line >= '0' && *line <= '9' ? strtoull(line, NULL, 10) : 0;
        most = n > most ? n : most;
    }
    return most;
}

/* What the file holds, with a newline at its end; empty when there is none.  False: an errno says why not. */
static bool file_read(const char *path, char text[FILE_MAX + 2])
{
    struct secret_file file;
    text[0] = '\0';
    if (secret_file_read(&file, path, FILE_MAX, SECRET_FILE_ANY) != NULL) {
        errno = file.error;
        return errno == ENOENT;
    }
    assert(file.text != NULL);
    const bool binary = strlen(file.text) < file.size; /* rewriting it would drop what follows the NUL */
    if (file.size > 0)
        (void)snprintf(text, FILE_MAX + 2, "%.*s\n", (int)FILE_MAX, file.text);
    secret_file_close(&file);
    errno = EILSEQ;
    return !binary;
}

/* In one step: a node that looks meanwhile sees the old file or the new one.  Who could read the old one
 * can read this one. */
static bool file_write(const char *path, const char *text, const char *line)
{
    char tmp[PATH_MAX];
    struct stat old;
    if ((size_t)snprintf(tmp, sizeof tmp, "%s.new", path) >= sizeof tmp) {
        errno = ENAMETOOLONG;
        return false;
    }
    int fd = open(tmp, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    bool good = stat(path, &old) != 0 ||
                (fchown(fd, old.st_uid, old.st_gid) == 0 && fchmod(fd, old.st_mode & 0777) == 0);
    good = good && dprintf(fd, "%s%s", text, line) > 0 && fsync(fd) == 0;
    good = close(fd) == 0 && good && rename(tmp, path) == 0;
    int error = errno;
    if (!good)
        (void)unlink(tmp);
    errno = error;
    return good;
}

static enum exit_code new_key(const char *path, bool quiet)
{
    static char text[FILE_MAX + 2];
    char line[2 * KEY_BYTES + 32];
    uint8_t key[KEY_BYTES];
    if (!file_read(path, text)) {
        show_error("%s: %s", path, strerror(errno));
        return EXIT_REFUSED;
    }
    const uint64_t number = largest(text) + 1;
    if (number > UINT32_MAX || getrandom(key, sizeof key, 0) != (ssize_t)sizeof key) {
        show_error("%s: no further key can be made", path);
        return EXIT_REFUSED;
    }
    size_t n = (size_t)snprintf(line, sizeof line, "%" PRIu64 " ", number);
    base16_encode_update(line + n, sizeof key, key);
    n += BASE16_ENCODE_LENGTH(sizeof key);
    (void)snprintf(line + n, sizeof line - n, "\n");
    bool good = file_write(path, text, line);
    explicit_bzero(text, sizeof text);
    explicit_bzero(line, sizeof line);
    explicit_bzero(key, sizeof key);
    if (!good) {
        show_error("%s: %s", path, strerror(errno));
        return EXIT_REFUSED;
    }
    if (!quiet)
        show_line("key %" PRIu64 " is in %s: give every node this file", number, path);
    return EXIT_DONE;
}

enum exit_code key_ensure(const char *path)
{
    return access(path, F_OK) == 0 ? EXIT_DONE : new_key(path, true);
}

/* ---- key status ---- */

struct counts {
    uint32_t n;
    bool with_archive;
    struct {
        uint64_t key, texts;
        uint64_t archived; /* those of `texts` that are in the archive */
    } of[KEYS_MAX];
};

/* In order of the keys. */
static void count(struct counts *c, uint64_t key, uint64_t texts, bool archived)
{
    uint32_t i = 0;
    while (i < c->n && c->of[i].key < key)
        i++;
    if (i == c->n || c->of[i].key != key) {
        if (c->n == KEYS_MAX)
            return;
        memmove(&c->of[i + 1], &c->of[i], (c->n - i) * sizeof c->of[0]);
        c->of[i].key = key;
        c->of[i].texts = c->of[i].archived = 0;
        c->n++;
    }
    c->of[i].texts += texts;
    c->of[i].archived += archived ? texts : 0;
}

/* Marks that begin before `end`. */
static void count_piece(struct counts *c, const char *piece, size_t size, size_t end)
{
    struct assent_bytes rest = {(const uint8_t *)piece, size};
    const uint8_t *mark;
    uint32_t key;
    while ((mark = command_find_seal(&rest, &key)) != NULL && (const char *)mark < piece + end)
        count(c, key, 1, false);
}

/* Of a backup or a node's snapshot file.  False: it cannot be read or is corrupt, which has been reported. */
static bool count_file(struct counts *c, const char *path)
{
    struct image_reader image;
    char *piece = malloc(PIECE_BYTES + OVERLAP);
    if (image_open_file(&image, path) == ASSENT_OK && piece == NULL)
        image_fail(&image, ASSENT_NOMEM, "out of memory");
    for (size_t n = PIECE_BYTES, kept = 0; piece != NULL && n == PIECE_BYTES;) {
        n = image_read(&image, (uint8_t *)piece + kept, PIECE_BYTES);
        size_t size = kept + n, end = n < PIECE_BYTES ? size : size - OVERLAP; /* the rest comes again */
        count_piece(c, piece, size, end);
        kept = size - end;
        memmove(piece, piece + end, kept);
    }
    if (image.code != ASSENT_OK)
        show_error("%s: %s", path, image.why);
    image_close(&image);
    free(piece);
    return image.code == ASSENT_OK;
}

/* After the cluster's values, since records only move from there to the archive. */
static enum exit_code count_archive(const struct ctl *ctl, struct counts *c)
{
    struct answer a;
    const json_t *row;
    size_t i;
    api_call(ctl, "GET", "/api/v1/archive?keys=true", NULL, false, &a);
    const enum exit_code code = a.code != EXIT_DONE ? show_failure(ctl, &a) : EXIT_DONE;
    const char *former = json_string_value(json_object_get(a.data, "former"));
    if (former != NULL)
        show_error("the disabled archive (%s) is not counted, nor any before it: keep their keys", former);
    c->with_archive = json_is_true(json_object_get(a.data, "enabled"));
    json_array_foreach(json_object_get(a.data, "keys"), i, row)
        count(c, (uint64_t)json_integer_value(json_object_get(row, "key")),
              (uint64_t)json_integer_value(json_object_get(row, "texts")), true);
    api_close(&a);
    return code;
}

/* `live`: the file is the running cluster's, whose archive counts too. */
static enum exit_code show_counts(const struct ctl *ctl, const char *path, bool live)
{
    struct counts c = {0};
    if (!count_file(&c, path))
        return EXIT_REFUSED;
    const enum exit_code code = live ? count_archive(ctl, &c) : EXIT_DONE;
    if (code != EXIT_DONE)
        return code;
    json_t *rows = json_array();
    for (uint32_t i = 0; i < c.n; i++)
        (void)json_array_append_new(rows, json_pack("{s:I, s:I}", "key", (json_int_t)c.of[i].key, "texts",
                                                    (json_int_t)c.of[i].texts));
    for (uint32_t i = 0; i < c.n && c.with_archive; i++)
        (void)json_object_set_new(json_array_get(rows, i), "archived",
                                  json_integer((json_int_t)c.of[i].archived));
    if (ctl->json)
        show_json(rows);
    else if (c.n == 0)
        show_line("no key is needed: nothing is encrypted");
    else
        show_value(rows, c.with_archive ? "key texts archived" : "key texts");
    json_decref(rows);
    return EXIT_DONE;
}

/* Of a back-up that is taken now. */
static enum exit_code status(const struct ctl *ctl)
{
    char path[PATH_MAX + 32]; /* a truncated name is still too long for mkstemp() */
    (void)snprintf(path, sizeof path, "%s/assentctl-key-XXXXXX", temp_folder_get());
    int fd = mkstemp(path);
    if (fd < 0) {
        show_error("a temporary backup cannot be written: %s; set TMPDIR to another folder than %s",
                   strerror(errno), temp_folder_get());
        return EXIT_REFUSED;
    }
    (void)close(fd);
    enum exit_code code = snapshot_save(ctl, path, true);
    if (code == EXIT_DONE)
        code = show_counts(ctl, path, true);
    (void)unlink(path);
    return code;
}

enum exit_code key_run_new(const struct ctl *ctl, const struct arguments *args)
{
    (void)ctl;
    if (args->operands_n == 0 || args->operands[0][0] == '\0')
        return usage_error("'key new' needs the file of the keys");
    return new_key(args->operands[0], false);
}

enum exit_code key_run_status(const struct ctl *ctl, const struct arguments *args)
{
    return args->operands_n > 0 ? show_counts(ctl, args->operands[0], false) : status(ctl);
}
