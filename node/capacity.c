/* How many calls to participants this process can have in progress. */
#include "node/capacity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uv.h>

#include "common/descriptors.h"
#include "node/base/log.h"
#include "node/config/config.h"
#include "node/executor/executor.h"

#define CALLS_MIN     64u
#define CALLS_WANTED  4096u /* fewer, for lack of descriptors, are worth a warning */
#define OWN_FILES_MAX 1024u /* store, peers and log under a high limit */
/* Calls may take a quarter of the memory.  They may also take a quarter of the descriptors if the listeners
 * could take all. */
#define SHARE_DIVISOR 4u

/* The first line of a file without its end; empty if there is none. */
static void read_line(const char *path, char *line, int size)
{
    FILE *f = fopen(path, "re");
    if (f == NULL || fgets(line, size, f) == NULL)
        line[0] = 0;
    if (f != NULL)
        fclose(f);
    line[strcspn(line, "\n")] = 0;
}

/* libuv reads version 2 of control groups only from 1.45 on.  0: no limit. */
static uint64_t read_cgroup_memory(void)
{
    char group[256], path[sizeof(group) + 32], value[32];
    read_line("/proc/self/cgroup", group, sizeof(group));
    if (strncmp(group, "0::", 3) != 0)
        return uv_get_constrained_memory();
    snprintf(path, sizeof(path), "/sys/fs/cgroup%s/memory.max", group + 3);
    read_line(path, value, sizeof(value));
    return strtoull(value, NULL, 10);
}

struct capacity_limits capacity_read_limits(void)
{
    const uint64_t machine = uv_get_total_memory(), group = read_cgroup_memory();
    return (struct capacity_limits){.files = descriptors_read_limit(),
                                    .memory = group != 0 ? MIN(group, machine) : machine};
}

uint32_t capacity_compute(const struct config *config, struct capacity_limits limits,
                          const struct log *logger)
{
    const uint64_t listeners = config->http_connections + config->rpc_connections;
    const uint64_t reserved = listeners + limits.files - descriptors_divide(limits.files).outbound_ceiling;
    const uint64_t by_files = MAX(limits.files - MIN(reserved, limits.files), limits.files / SHARE_DIVISOR);
    const uint64_t by_memory = MAX(limits.memory / SHARE_DIVISOR / EXECUTOR_CALL_BYTES, CALLS_MIN);
    const uint64_t wanted = config->branch_calls != 0 ? config->branch_calls : MIN(CALLS_WANTED, by_memory);
    if (by_files < wanted)
        log_write(logger, LOG_WARNING, "file_limit_low", "limit=%llu calls=%llu recommended=%llu",
                  (unsigned long long)limits.files, (unsigned long long)by_files,
                  (unsigned long long)listeners + OWN_FILES_MAX + MAX(wanted, EXECUTOR_CAPACITY));
    return (uint32_t)MIN(MIN(by_files, by_memory), EXECUTOR_CAPACITY);
}
