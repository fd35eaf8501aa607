/* Back-ups: their cover, and the way from one to the data directory of a new cluster.
 *
 * The happy path of a restore: the cover says what the image is, the image proves it (CRC and
 * digest), the options say who the members are, raftlog_restore() builds the directory.  The
 * failures leave a directory that is not empty, and say so. */
#include "node/replica/backup.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/text.h"
#include "common/directory.h"
#include "node/config/members.h"
#include "node/replica/restore_files.h"
#include "node/replica/restore_report.h"
#include "raftlog/format/entry.h"
#include "raftlog/format/wire.h"
#include "statemachine/statemachine.h"
#include "statemachine/summary.h"

#define BACKUP_FORMAT   1
#define EXIT_USAGE      64 /* sysexits: EX_USAGE */
#define ARGUMENTS_MAX   64
#define SNAP_NAME_BYTES 38 /* <16 hex>-<16 hex>.snap */

static const char magic[8] = {'A', 'S', 'S', 'E', 'N', 'T', 'B', 'K'};

void backup_cover_encode(const struct raftlog_snapshot *s, uint64_t cluster_id,
                         uint8_t out[BACKUP_COVER_BYTES])
{
    struct wire_writer w = {out};
    wire_put_bytes(&w, (struct assent_bytes){(const uint8_t *)magic, sizeof magic});
    wire_put(&w, BACKUP_FORMAT, 4);
    wire_put(&w, s->crc, 4);
    wire_put(&w, s->index, 8);
    wire_put(&w, s->term, 8);
    wire_put(&w, s->size, 8);
    wire_put(&w, s->digest, 8);
    wire_put(&w, cluster_id, 8);
    wire_put(&w, 0, 4);
    wire_put(&w, crc32c(0, out, BACKUP_COVER_BYTES - 4), 4);
    assert(w.p == out + BACKUP_COVER_BYTES);
}

bool backup_cover_decode(const uint8_t cover[BACKUP_COVER_BYTES], struct raftlog_snapshot *out,
                         uint64_t *cluster_id)
{
    struct wire_reader r = {cover + sizeof magic, BACKUP_COVER_BYTES - sizeof magic, true};
    *out = (struct raftlog_snapshot){0};
    uint64_t format = wire_get(&r, 4);
    out->crc = (uint32_t)wire_get(&r, 4);
    out->index = wire_get(&r, 8);
    out->term = wire_get(&r, 8);
    out->size = wire_get(&r, 8);
    out->digest = wire_get(&r, 8);
    *cluster_id = wire_get(&r, 8);
    uint64_t zero = wire_get(&r, 4);
    uint64_t crc = wire_get(&r, 4);
    return memcmp(cover, magic, sizeof magic) == 0 && format == BACKUP_FORMAT && zero == 0 &&
           crc == crc32c(0, cover, BACKUP_COVER_BYTES - 4) && out->index > 0 && out->term > 0;
}

/* ---- assentd restore ---- */

static void help(FILE *out)
{
    fputs("assentd restore: create a data directory of a NEW cluster from a backup\n\n"
          "  assentd restore FILE --config FILE --backup-members [OPTION...]\n"
          "  assentd restore FILE --id ID --data DIR --cluster 1=HOST:PORT,... [OPTION...]\n\n"
          "Run it for each member, on an empty directory, with the same FILE, members and\n"
          "options. Then start the nodes. FILE comes from 'assentctl snapshot save' or from\n"
          "a lost node's DATA/snapshots. The cluster gets a new id, so its nodes and those\n"
          "of the old cluster reject each other. It reads the options of a node, and checks\n"
          "that --seal-key-file has the backup's keys.\n\n"
          "--backup-members takes the voters that the backup records, instead of --cluster.\n\n"
          "The cluster starts closed: it issues no number, serves no client, calls no\n"
          "participant and lets no identity of the backup log in. Log in with the token in\n"
          "DATA/restore.token, and follow 'assentctl restore verify'. --hold-counters and\n"
          "--hold-namespaces are ignored.\n\n"
          "With --isolated the cluster is a practice copy for good: it contacts no\n"
          "participant, database, archive, registry or receiver of alerts, and refuses\n"
          "Seata's clients.\n",
          out);
}

/* The term of a node's own snapshot file, which its name tells; 0: it has another name. */
static uint64_t term_of_name(const char *path)
{
    const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    if (strlen(name) != SNAP_NAME_BYTES || strspn(name, "0123456789abcdef") != 16 || name[16] != '-' ||
        strspn(name + 17, "0123456789abcdef") != 16 || strcmp(name + 33, ".snap") != 0)
        return 0;
    return strtoull(name + 17, NULL, 16);
}

/* CRC32C of a file from `offset` on. */
static bool checksum(int fd, uint64_t offset, uint32_t *crc)
{
    uint8_t piece[64 * 1024];
    *crc = 0;
    for (ssize_t n; (n = pread(fd, piece, sizeof piece, (off_t)offset)) != 0; offset += (uint64_t)n) {
        if (n < 0)
            return false;
        *crc = crc32c(*crc, piece, (size_t)n);
    }
    return true;
}

int backup_examine(const char *file, struct raftlog_snapshot *s, uint64_t *offset, struct sm_summary *image,
                   char *err, size_t err_size)
{
    uint8_t cover[BACKUP_COVER_BYTES];
    uint64_t cluster_id;
    uint32_t crc;
    int fd = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* a pipe must not block */
    ssize_t got = fd < 0 ? -1 : pread(fd, cover, sizeof cover, 0);
    if (got < 0) {
        snprintf(err, err_size, "%.300s cannot be read: %s", file, strerror(errno));
        if (fd >= 0)
            close(fd);
        return ASSENT_IO;
    }
    bool covered = got >= (ssize_t)sizeof magic && memcmp(cover, magic, sizeof magic) == 0;
    bool cover_good = covered && got == sizeof cover && backup_cover_decode(cover, s, &cluster_id);
    *offset = covered ? BACKUP_COVER_BYTES : 0;
    bool read = checksum(fd, *offset, &crc);
    close(fd);
    if (!read) {
        snprintf(err, err_size, "%.300s cannot be read", file);
        return ASSENT_IO;
    }
    if (covered && (!cover_good || crc != s->crc)) {
        snprintf(err, err_size,
                 "%.300s is damaged or cut off: its checksum does not match; use another backup", file);
        return ASSENT_CORRUPT;
    }
    int status = sm_summarize_image(file, *offset, image, err, err_size);
    if (status != ASSENT_OK)
        return status;
    if (!covered)
        *s = (struct raftlog_snapshot){.index = image->index,
                                       .term = term_of_name(file),
                                       .size = image->size,
                                       .digest = image->digest,
                                       .crc = crc};
    if (s->term == 0) {
        snprintf(err, err_size,
                 "%.300s holds an image without its term: give a snapshot file of a node its own name back, "
                 "<index>-<term>.snap",
                 file);
        return ASSENT_INVALID;
    }
    if (s->index != image->index || s->size != image->size || s->digest != image->digest) {
        snprintf(err, err_size, "%.300s: the cover is of another image", file);
        return ASSENT_CORRUPT;
    }
    return ASSENT_OK;
}

bool backup_check_completeness(const struct sm_summary *image, char *err, size_t err_size)
{
    if (image->transactions == image->counted_transactions)
        return true;
    snprintf(err, err_size,
             "the backup is incomplete: it holds %llu transactions, but its counters say %llu; the node that "
             "wrote it had a damaged file",
             (unsigned long long)image->transactions, (unsigned long long)image->counted_transactions);
    return false;
}

static bool is_same_file(DIR *dir, const char *name, const char *path)
{
    struct stat entry, file;
    return fstatat(dirfd(dir), name, &entry, 0) == 0 && stat(path, &file) == 0 &&
           entry.st_dev == file.st_dev && entry.st_ino == file.st_ino;
}

/* True: it holds nothing, or is not there yet.  A new ext4 volume has lost+found, and a container may have no
 * other space for the backup. */
static bool directory_empty(const char *path, const char *backup)
{
    DIR *dir = opendir(path);
    if (dir == NULL)
        return errno == ENOENT;
    bool empty = true;
    for (struct dirent *d; empty && (d = readdir(dir)) != NULL;)
        empty = strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0 ||
                strcmp(d->d_name, "lost+found") == 0 || strcmp(d->d_name, RESTORE_UNFINISHED) == 0 ||
                is_same_file(dir, d->d_name, backup);
    closedir(dir);
    return empty;
}

static struct stat owner; /* nftw() passes no argument */

static int give_file(const char *path, const struct stat *file, int type, struct FTW *at)
{
    (void)type;
    if (at->level == 1 && strcmp(path + at->base, "lost+found") == 0)
        return FTW_SKIP_SUBTREE;
    /* A second link may be that of a file elsewhere. */
    const bool ours = file->st_uid == 0 && (S_ISDIR(file->st_mode) || file->st_nlink == 1);
    return ours && lchown(path, owner.st_uid, owner.st_gid) != 0 ? FTW_STOP : FTW_CONTINUE;
}

int backup_give_to_owner(const char *dir, char *err, size_t err_size)
{
    char path[PATH_MAX];
    if (geteuid() != 0)
        return ASSENT_OK;
    if (realpath(dir, path) != NULL && stat(path, &owner) == 0 &&
        (owner.st_uid == 0 || nftw(path, give_file, 8, FTW_PHYS | FTW_ACTIONRETVAL) == 0))
        return ASSENT_OK;
    snprintf(err, err_size, "the files in %.300s cannot be given to its owner: %s", dir, strerror(errno));
    return ASSENT_IO;
}

/* Write the state of a node's checkpoint to `image`, a file in the new directory `scratch`. */
static int export_checkpoint(const char *checkpoint, const char *scratch, char image[PATH_MAX], char *err,
                             size_t err_size)
{
    char path[PATH_MAX];
    struct sm *sm = NULL;
    uint64_t size, digest;
    const char *name = realpath(checkpoint, path) != NULL ? strrchr(path, '/') + 1 : "";
    const char *suffix = strrchr(name, '.');
    if (suffix == NULL || strcmp(suffix, ".checkpoint") != 0) {
        snprintf(err, err_size, "%.300s is a directory, but not named <index>-<term>.checkpoint", checkpoint);
        return ASSENT_INVALID;
    }
    snprintf(image, PATH_MAX, "%.2000s/%.*s.snap", scratch, (int)(suffix - name), name);
    int status = sm_open(&sm, &(struct sm_config){.dir = scratch}, err, err_size);
    if (status == ASSENT_OK)
        status = sm_restore_checkpoint(sm, checkpoint, err, err_size);
    if (status == ASSENT_OK)
        status = sm_dump(sm, sm_pin(sm), image, &size, &digest);
    sm_close(sm, false);
    return status;
}

struct restore_options {
    const char *file;
    bool isolated, backup_members;
};

static int choose_members(const struct restore_options *o, struct config *c, const struct sm_summary *backup,
                          char *err, size_t err_size)
{
    if (o->backup_members && backup->members[0] == '\0') {
        snprintf(
            err, err_size,
            "this backup is too old to record its members: replace --backup-members by --cluster with all "
            "current members");
        return ASSENT_INVALID;
    }
    if (o->backup_members && !config_replace_members(c, backup->members, err, err_size))
        return ASSENT_INVALID;
    for (uint32_t i = 0; i < c->servers_n; i++)
        if (c->servers[i].id == c->id)
            return ASSENT_OK;
    char recorded[300];
    text_clean(recorded, sizeof recorded, bytes_of(backup->members));
    if (o->backup_members)
        snprintf(
            err, err_size,
            "node %llu is not among the backup's members, %s: give every node --cluster with all current "
            "members instead of --backup-members",
            (unsigned long long)c->id, recorded);
    else
        snprintf(err, err_size, "--cluster must list all members of the new cluster, node %llu too%s%s",
                 (unsigned long long)c->id,
                 recorded[0] != '\0' ? "; or give every node --backup-members for " : "", recorded);
    return ASSENT_INVALID;
}

/* Build the data directory from a backup, an image or a checkpoint. */
static int restore_file(const struct restore_options *o, struct config *c, struct raftlog_restore *r,
                        struct sm_summary *summary, char *err, size_t err_size)
{
    char scratch[PATH_MAX], image[PATH_MAX];
    struct stat info;
    int status = ASSENT_OK;
    snprintf(scratch, sizeof scratch, "%s/export", r->dir);
    if (stat(o->file, &info) == 0 && S_ISDIR(info.st_mode)) {
        status = export_checkpoint(o->file, scratch, image, err, err_size);
        r->file = image;
    }
    if (status == ASSENT_OK)
        status = backup_examine(r->file, &r->snapshot, &r->offset, summary, err, err_size);
    if (status == ASSENT_OK && summary->is_development) {
        snprintf(err, err_size, "it is the backup of a development node, whose clock may have been skipped");
        status = ASSENT_CONFLICT;
    }
    if (status == ASSENT_OK && !backup_check_completeness(summary, err, err_size))
        fprintf(stderr, "assentd: warning: %s\n", err); /* there may be no better one */
    if (status == ASSENT_OK)
        status = choose_members(o, c, summary, err, err_size);
    r->servers_n = c->servers_n;
    if (status == ASSENT_OK)
        status = raftlog_restore(r, err, err_size);
    if (r->file != o->file)
        (void)directory_remove(scratch);
    r->file = o->file;
    return status;
}

static int restore(const struct restore_options *o, struct config *c, char *err, size_t err_size)
{
    static struct sm_summary summary; /* large */
    struct raftlog_restore r = {.dir = c->data,
                                .id = c->id,
                                .cluster_name = c->cluster_name,
                                .servers = c->servers,
                                .file = o->file,
                                .isolated = o->isolated};
    if (!directory_empty(c->data, o->file)) {
        snprintf(err, err_size, "%.300s is not an empty directory: a restored node starts with nothing else",
                 c->data);
        return ASSENT_CONFLICT;
    }
    int status = restore_files_begin(c->data, err, err_size);
    if (status == ASSENT_OK)
        status = restore_file(o, c, &r, &summary, err, err_size);
    if (status == ASSENT_OK)
        status = restore_files_write_token(c->data, err, err_size);
    if (status == ASSENT_OK)
        status = restore_files_finish(c->data, &summary, err, err_size);
    if (status == ASSENT_OK)
        status = backup_give_to_owner(c->data, err, err_size);
    if (status != ASSENT_OK)
        return status;
    printf("Node %llu of a new %scluster of %u begins behind entry %llu of term %llu, digest %016llx.\n\n",
           (unsigned long long)c->id, o->isolated ? "isolated " : "", c->servers_n,
           (unsigned long long)r.snapshot.index, (unsigned long long)r.snapshot.term,
           (unsigned long long)r.snapshot.digest);
    restore_print_report(&summary, c);
    printf("\n%s\nThen follow 'assentctl restore verify %016llx'.\n",
           c->servers_n > 1 ? "Restore the other members from the same file, then start all of them."
                            : "Start the node.",
           (unsigned long long)r.snapshot.digest);
    return ASSENT_OK;
}

/* The node's own options, so that a list or a name means the same here and at its start.  Nothing is served
 * here, so it needs neither authentication nor an address of its own. */
static enum config_answer load_options(struct restore_options *o, struct config *config, int argc,
                                       char **argv, char **env, char *err, size_t err_size)
{
    char *arguments[ARGUMENTS_MAX + 3], insecure[] = "--insecure", listen[] = "--raft-listen=127.0.0.1:1";
    bool has_insecure = false, has_listen = false;
    int n = 0;
    arguments[n++] = argv[0];
    for (int i = 2; i < argc; i++) {
        has_insecure = has_insecure || strcmp(argv[i], insecure) == 0;
        has_listen = has_listen || strncmp(argv[i], listen, strcspn(listen, "=")) == 0;
        if (strcmp(argv[i], "--isolated") == 0)
            o->isolated = true;
        else if (strcmp(argv[i], "--backup-members") == 0)
            o->backup_members = true;
        else if (strcmp(argv[i], "--hold-counters") != 0 &&
                 strcmp(argv[i], "--hold-namespaces") != 0) /* always done */
            arguments[n++] = argv[i];
    }
    if (!has_insecure)
        arguments[n++] = insecure;
    if (!has_listen)
        arguments[n++] = listen;
    arguments[n] = NULL;
    return config_load(config, n, arguments, env, err, err_size);
}

int backup_restore_main(int argc, char **argv, char **env)
{
    if (argc >= 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        help(stdout);
        return EXIT_SUCCESS;
    }
    if (argc < 2 || argv[1][0] == '-' || argc > ARGUMENTS_MAX) {
        help(stderr);
        fprintf(stderr, "\nassentd: restore needs the file first\n");
        return EXIT_USAGE;
    }
    struct restore_options options = {.file = argv[1]};
    struct config config;
    char err[CONFIG_ERROR_BYTES] = "";
    enum config_answer answer = load_options(&options, &config, argc, argv, env, err, sizeof err);
    int status = answer == CONFIG_HELP ? EXIT_SUCCESS : EXIT_USAGE;
    if (answer == CONFIG_HELP) {
        help(stdout);
    } else if (answer != CONFIG_RUN) {
        fprintf(stderr, "assentd: restore: %s\n", err);
    } else {
        int code = restore(&options, &config, err, sizeof err);
        status = code == ASSENT_OK ? EXIT_SUCCESS : EXIT_FAILURE;
        if (code != ASSENT_OK)
            fprintf(stderr, "assentd: restore failed: %s\n", err[0] != 0 ? err : assent_error_sentence(code));
    }
    config_close(&config);
    return status;
}
