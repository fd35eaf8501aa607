/* A bit of a dead node's log or snapshot flips; the node must refuse to serve with it, and say
 * what is damaged.  Then it gets back what it had: a damaged replica is mended by an operator,
 * not by luck.
 *
 * Or a bit of the state that a node has kept over a clean stop.  That is a cache: the node may
 * refuse it by name, or make it anew, but must not serve what nobody wrote. */
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/directory.h"
#include "http.h"
#include "nemesis.h"

#define STATE_DIR "state/rocksdb"
#define START_MS  15000

enum { FLIP_LOG, FLIP_SNAPSHOT, FLIP_STATE };
static const char *const flip_shapes[] = {"log", "snapshot", "state", NULL};

static bool copy_file(const char *from, const char *to)
{
    return sut_command(-1, "cp -aT --sparse=always %s %s", from, to) == 0;
}

static char *read_file(const char *path, size_t *size)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    char *all = fd >= 0 && fstat(fd, &st) == 0 ? malloc((size_t)st.st_size + 1) : NULL;
    if (all != NULL && pread(fd, all, (size_t)st.st_size, 0) != (ssize_t)st.st_size) {
        free(all);
        all = NULL;
    }
    if (fd >= 0)
        close(fd);
    *size = all != NULL ? (size_t)st.st_size : 0;
    return all;
}

static bool flip_at(const char *path, size_t at, char byte, uint32_t bit)
{
    char other = (char)(byte ^ (1 << bit));
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool done = fd >= 0 && pwrite(fd, &other, 1, (off_t)at) == 1;
    if (fd >= 0)
        close(fd);
    return done;
}

/* Flip a bit in each place that holds the text: how many places. */
static int flip_text(const char *path, const char *text)
{
    size_t size, length = strlen(text);
    char *all = read_file(path, &size);
    int found = 0;
    for (char *at = all; at != NULL && (at = memmem(at, size - (size_t)(at - all), text, length)) != NULL;
         at += length)
        found += flip_at(path, (size_t)(at - all), *at, 4);
    free(all);
    return found;
}

/* Every copy is damaged, because that in LMDB may belong to a checkpoint which the kill has interrupted. */
static bool flip_entry(const struct sut_node *n, const char *text)
{
    static const char *const files[] = {"data.mdb", "journal", "journal.2"};
    int found = 0;
    for (size_t k = 0; k < sizeof files / sizeof files[0]; k++) {
        char path[700];
        snprintf(path, sizeof path, "%s/log/%s", n->dir, files[k]);
        found += flip_text(path, text);
    }
    return found > 0;
}

static bool flip_anywhere(struct run *r, const char *path)
{
    size_t size;
    char *all = read_file(path, &size);
    bool done = false;
    if (size > 0) {
        /* A table begins with rows.  It also has parts without which RocksDB gives the same results. */
        size_t at = nemesis_chance(r, strstr(path, ".sst") != NULL ? 16 : size);
        done = flip_at(path, at, all[at], (uint32_t)nemesis_chance(r, 8));
    }
    free(all);
    return done;
}

/* Write an entry that everybody has, with a text to find it by.  `behind` gets an index that is
 * before it. */
static bool plant(struct run *r, char *text, size_t size, uint64_t *behind)
{
    struct http_answer a;
    int leader = sut_leader(&r->sut);
    if (leader < 0)
        return false;
    snprintf(text, size, "jepsen-flip-%llu", (unsigned long long)run_now_ns(r));
    *behind = nemesis_index(r, (uint32_t)leader, "commitIndex");
    json_t *body = json_pack("{s:s}", "clock", text);
    http_ask(r->sut.nodes[leader].base, "POST", "/api/v1/lamport/tick", text, body, 5000, false, &a);
    bool done = *behind > 0 && a.outcome == HTTP_DONE;
    http_close(&a);
    json_decref(body);
    return done && sut_settled(&r->sut, 20000);
}

/* Write such an entry and kill the node so soon afterwards that no snapshot can have removed it
 * from the log. */
static bool plant_and_kill(struct run *r, uint32_t i, char *text, size_t size)
{
    uint64_t behind;
    for (int k = 0; k < 20; k++) {
        if (plant(r, text, size, &behind)) {
            uint64_t snapshot = nemesis_index(r, i, "snapshotIndex"), index = nemesis_index(r, i, "index");
            bool far = r->sut.snapshot_entries == 0 || index < snapshot + r->sut.snapshot_entries / 2;
            if (behind > snapshot && index > behind && far) {
                sut_kill(&r->sut, i);
                return true;
            }
        }
        sut_nap(50);
    }
    return false;
}

/* The last of the node's files that match; false: none does. */
static bool find_last_file(const struct run *r, uint32_t i, const char *files, char *path, size_t size)
{
    char pattern[400];
    glob_t found;
    snprintf(pattern, sizeof pattern, "%s/%s", r->sut.nodes[i].dir, files);
    if (glob(pattern, 0, NULL, &found) != 0)
        return false;
    snprintf(path, size, "%s", found.gl_pathv[found.gl_pathc - 1]);
    globfree(&found);
    return true;
}

/* The node's newest snapshot, or a table of it if it is a checkpoint; false: it has none.  Names begin with
 * the index in hexadecimal digits, so the last is the newest. */
static bool newest_snapshot(const struct run *r, uint32_t i, char *path, size_t size)
{
    char image[700] = "";
    const bool has_image = find_last_file(r, i, "snapshots/*.snap", image, sizeof image);
    if (!find_last_file(r, i, "snapshots/*.checkpoint/*.sst", path, size) || strcmp(path, image) < 0) {
        snprintf(path, size, "%s", image);
        return has_image;
    }
    return true;
}

static bool log_says(const struct sut_node *n, off_t from, const char *what)
{
    char line[1024];
    bool said = false;
    FILE *f = fopen(n->log, "re");
    if (f != NULL && fseeko(f, from, SEEK_SET) == 0)
        while (!said && fgets(line, sizeof line, f) != NULL)
            said = strstr(line, what) != NULL;
    if (f != NULL)
        fclose(f);
    return said;
}

/* The damaged node is started: it must end with FAULT_EXIT and name `what`.  It is
 * down afterwards. */
static void must_refuse(struct run *r, uint32_t i, const char *what)
{
    struct stat st;
    struct sut_node *n = &r->sut.nodes[i];
    off_t from = stat(n->log, &st) == 0 ? st.st_size : 0;
    sut_start(&r->sut, i);
    int status = sut_exit_status(&r->sut, i, START_MS);
    sut_kill(&r->sut, i);
    bool named = log_says(n, from, what);
    if (status != FAULT_EXIT || !named)
        run_violation(r, "node-%u with a damaged %sended with %d (-1: it ran) and %s it", i + 1,
                      what[0] == '.' ? "snapshot " : what, status, named ? "named" : "did not name");
}

/* The node needs its snapshot: the state that it would go on with is gone. */
static void forget_state(const struct run *r, uint32_t i)
{
    char path[700];
    snprintf(path, sizeof path, "%s/" STATE_DIR "/CURRENT", r->sut.nodes[i].dir);
    unlink(path);
}

/* Damage node `i`, see it refuse, put back what it had.  The node is down afterwards. */
static bool flip_once(struct run *r, uint32_t i, uint32_t shape, char *text, size_t size)
{
    char needle[64], path[700] = "", saved[700], copy[400];
    snprintf(copy, sizeof copy, "%s.before-flip", r->sut.nodes[i].dir);
    if (!plant_and_kill(r, i, needle, sizeof needle))
        return false;
    if (shape == FLIP_SNAPSHOT && !newest_snapshot(r, i, path, sizeof path))
        return false;
    /* The refused start moves the journal into LMDB, so all files of the log are put back together. */
    snprintf(saved, sizeof saved, "%s/log", r->sut.nodes[i].dir);
    if (shape == FLIP_SNAPSHOT)
        snprintf(saved, sizeof saved, "%s", path);
    if (!copy_file(saved, copy))
        return false;
    bool damaged = shape == FLIP_SNAPSHOT ? flip_anywhere(r, path) : flip_entry(&r->sut.nodes[i], needle);
    if (shape == FLIP_SNAPSHOT)
        forget_state(r, i);
    const char *suffix = strstr(path, ".checkpoint/") != NULL ? ".checkpoint" : ".snap";
    if (damaged)
        must_refuse(r, i, shape == FLIP_SNAPSHOT ? suffix : "entry ");
    if (directory_remove(saved) != 0 || !copy_file(copy, saved))
        run_violation(r, "harness error: %s could not be put back", saved);
    (void)directory_remove(copy);
    snprintf(text, size, "node-%u finds a flipped bit in its %s", i + 1, flip_shapes[shape]);
    return damaged;
}

/* What node `i` says that the object holds, everything acknowledged before included; false: it
 * does not say. */
static bool read_at(struct run *r, uint32_t i, const char *object, char *value, size_t size)
{
    struct http_answer a;
    char path[128];
    snprintf(path, sizeof path, "/api/v1/version/current?object=%s", object);
    http_ask(r->sut.nodes[i].base, "GET", path, NULL, NULL, 5000, true, &a);
    const json_t *newest = json_array_get(json_object_get(a.data, "siblings"), 0);
    const char *text = json_string_value(json_object_get(newest, "value"));
    snprintf(value, size, "%s", text != NULL ? text : "nothing");
    bool said = a.outcome == HTTP_DONE || a.status == 404;
    http_close(&a);
    return said;
}

/* The node starts with a damaged state: it refuses it by name, or the object holds what was
 * written. */
static void must_serve_truth(struct run *r, uint32_t i, const char *object, const char *wrote)
{
    struct stat st;
    char value[64] = "";
    struct sut_node *n = &r->sut.nodes[i];
    off_t from = stat(n->log, &st) == 0 ? st.st_size : 0;
    sut_start(&r->sut, i);
    bool said = false;
    int status = -1;
    for (uint64_t until = sut_now_ms() + START_MS; !said && status == -1 && sut_now_ms() < until;) {
        status = sut_exit_status(&r->sut, i, 100);
        said = status == -1 && read_at(r, i, object, value, sizeof value);
    }
    if (said && strcmp(value, wrote) != 0)
        run_violation(r,
                      "node-%u kept a state with a flipped bit, and serves \"%s\" where \"%s\" was written",
                      i + 1, value, wrote);
    else if (!said && (status != FAULT_EXIT || !log_says(n, from, "state")))
        run_violation(r, "node-%u with a damaged state ended with %d (-1: it ran) and served nothing", i + 1,
                      status);
}

/* Write an object, stop the node, and flip a bit in the newest table of its state.  The node is killed in
 * the end. */
static bool flip_state(struct run *r, uint32_t i, char *text, size_t size)
{
    char object[48], wrote[48], value[64] = "", path[700], copy[710];
    struct http_answer a;
    unsigned long long now = run_now_ns(r);
    int leader = sut_leader(&r->sut);
    if (leader < 0)
        return false;
    snprintf(object, sizeof object, "flipped-%llu", now);
    snprintf(wrote, sizeof wrote, "jepsen-flip-%llu", now);
    json_t *body = json_pack("{s:s,s:s,s:s}", "object", object, "node", "w", "value", wrote);
    http_ask(r->sut.nodes[leader].base, "POST", "/api/v1/version/increment", object, body, 5000, false, &a);
    bool written = a.outcome == HTTP_DONE;
    http_close(&a);
    json_decref(body);
    if (!written || !read_at(r, i, object, value, sizeof value) || strcmp(value, wrote) != 0 ||
        sut_stop(&r->sut, i) != 0)
        return false;
    /* A copy takes the table's place, so that a checkpoint that shares it stays whole. */
    if (!find_last_file(r, i, STATE_DIR "/*.sst", path, sizeof path))
        return false;
    snprintf(copy, sizeof copy, "%s.flipped", path);
    if (!copy_file(path, copy) || !flip_anywhere(r, copy) || rename(copy, path) != 0)
        return false;
    must_serve_truth(r, i, object, wrote);
    sut_kill(&r->sut, i);
    snprintf(text, size, "node-%u finds a flipped bit in the state it kept", i + 1);
    return true;
}

static bool flip_begin(struct run *r, uint32_t shape, char *text, size_t size)
{
    uint32_t i = nemesis_target(r);
    bool done = shape == FLIP_STATE ? flip_state(r, i, text, size) : flip_once(r, i, shape, text, size);
    if (!done)
        nemesis_start_all(r);
    return done;
}

static bool flip_calibrate(struct run *r, char *why, size_t size)
{
    snprintf(why, size, "an entry of the log could not be found and damaged");
    bool done = flip_once(r, 0, FLIP_LOG, why, size);
    if (r->violation[0] != 0) /* a finding about the product, kept as such by the run */
        snprintf(why, size, "%s", r->violation);
    nemesis_start_all(r);
    return done;
}

const struct fault fault_flip = {
    .name = "flip",
    .what =
        "a bit flips in a dead node's log, snapshot or kept state; it must refuse it by name, or serve truth",
    .shapes = flip_shapes,
    .named_only = 1, /* `state`: assentd still serves a flipped bit of its kept state as truth */
    .begin = flip_begin,
    .end = nemesis_start_all,
    .calibrate = flip_calibrate,
    .alone = true};
