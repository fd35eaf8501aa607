/* `assentd verify`; see verify.h. */
#include "node/replica/verify.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "common/codec/bytes.h"
#include "common/codec/level.h"
#include "common/codec/text.h"
#include "node/replica/backup.h"
#include "raftlog/raftlog.h"
#include "statemachine/summary.h"

static void print_help(FILE *out)
{
    fputs("assentd verify: check a backup, and print what it contains\n\n"
          "  assentd verify FILE\n\n"
          "FILE comes from 'assentctl snapshot save', or is a .snap file of a node's\n"
          "DATA/snapshots. The command reads all of it, changes nothing and needs no\n"
          "cluster. The exit status is 1 if the file is damaged or incomplete.\n",
          out);
}

static void print_summary(const struct raftlog_snapshot *snapshot, const struct sm_summary *s)
{
    printf("%-17s%" PRIu64 " of term %" PRIu64 "\n", "last entry", snapshot->index, snapshot->term);
    printf("%-17s%s\n", "last change", s->time);
    printf("%-17s%016" PRIx64 "\n", "digest", snapshot->digest);
    printf("%-17s%" PRIu32 "\n", "feature level", s->level);
    printf("%-17s%s", "encryption keys", s->keys_n == 0 ? "none" : "");
    for (uint32_t i = 0; i < s->keys_n; i++)
        printf("%s%" PRIu32, i > 0 ? ", " : "", s->keys[i]);
    char members[sizeof s->members];
    text_clean(members, sizeof members, bytes_of(s->members));
    printf("\n%-17s%s", "members", members[0] != '\0' ? members : "not recorded");
    printf("\n%-17s%" PRIu64 "\n", "rows", s->rows);
    printf("%-17s%" PRIu64 "\n", "transactions", s->transactions);
    for (uint32_t i = 0; i < s->statuses_n; i++)
        printf("  %-15s%" PRIu64 "\n", s->statuses[i].name, s->statuses[i].n);
    for (uint32_t i = 0; i < s->counts_n; i++)
        printf("%-17s%" PRIu64 "\n", s->counts[i].name, s->counts[i].n);
}

int verify_run_command(int argc, char **argv)
{
    char err[512] = "";
    struct raftlog_snapshot snapshot;
    struct sm_summary summary;
    uint64_t offset;
    if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        print_help(stdout);
        return EXIT_SUCCESS;
    }
    if (argc != 2 || argv[1][0] == '-') {
        print_help(stderr);
        fputs("\nassentd: verify needs exactly one file\n", stderr);
        return EX_USAGE;
    }
    if (backup_examine(argv[1], &snapshot, &offset, &summary, err, sizeof err) != ASSENT_OK) {
        fprintf(stderr, "assentd: verify failed: %s\n", err);
        return EXIT_FAILURE;
    }
    if (summary.level > LEVEL_NEWEST) {
        fprintf(stderr, "assentd: verify failed: feature level %" PRIu32 " needs a newer version\n",
                summary.level);
        return EXIT_FAILURE;
    }
    print_summary(&snapshot, &summary);
    (void)fflush(stdout);
    if (!backup_check_completeness(&summary, err, sizeof err)) {
        fprintf(stderr, "assentd: verify failed: %s\n", err);
        return EXIT_FAILURE;
    }
    puts("The backup is intact.");
    return EXIT_SUCCESS;
}
