/* Reads /proc and the control groups of both versions; see process.h. */
#include "node/telemetry/process.h"

#include <ctype.h>
#include <dirent.h>
#include <limits.h>
#include <math.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/descriptors.h"

#define FILE_BYTES_MAX 4096

/* The beginning of a file; empty if it cannot be read. */
static char *read_file(const char *dir, const char *name, char text[FILE_BYTES_MAX])
{
    char path[PATH_MAX];
    FILE *f = snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX ? fopen(path, "re") : NULL;
    text[f != NULL ? fread(text, 1, FILE_BYTES_MAX - 1, f) : 0] = 0;
    if (f != NULL)
        fclose(f);
    return text;
}

/* The number that is `skipped` words after `key`; 0 if there is none. */
static double find_number(const char *text, const char *key, int skipped)
{
    const char *at = strstr(text, key);
    if (at == NULL)
        return 0;
    for (at += strlen(key); skipped > 0; skipped--) {
        at += strspn(at, " ");
        at += strcspn(at, " ");
    }
    return strtod(at, NULL);
}

static double read_clock_s(clockid_t clock)
{
    struct timespec t = {0};
    (void)clock_gettime(clock, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* ---- CPU time ---- */

/* The time of processes with a lower priority counts as spare, because they give way. */
static double read_spare_s(const char *root)
{
    enum { NICE = 2, IDLE = 4, IOWAIT = 5 };
    char line[PATH_MAX];
    cpu_set_t allowed;
    double ticks = 0;
    snprintf(line, sizeof line, "%s/proc/stat", root);
    FILE *f = sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? fopen(line, "re") : NULL;
    if (f == NULL)
        return NAN;
    const bool is_nice = getpriority(PRIO_PROCESS, 0) > 0;
    while (fgets(line, sizeof line, f) != NULL && strncmp(line, "cpu", 3) == 0)
        if (isdigit((unsigned char)line[3]) && CPU_ISSET(strtoul(line + 3, NULL, 10), &allowed))
            ticks += find_number(line, "", IDLE) + find_number(line, "", IOWAIT) +
                     (is_nice ? 0 : find_number(line, "", NICE));
    fclose(f);
    return ticks > 0 ? ticks / (double)sysconf(_SC_CLK_TCK) : (double)NAN; /* sandboxes report zeros */
}

/* Takes the quota of this group if it is the lowest so far. */
static void read_group(const char *dir, bool v1, struct process_cpu *cpu)
{
    char text[FILE_BYTES_MAX];
    const double quota_us = strtod(read_file(dir, v1 ? "cpu.cfs_quota_us" : "cpu.max", text), NULL);
    if (quota_us <= 0) /* -1 or "max" */
        return;
    const double period_us =
        v1 ? strtod(read_file(dir, "cpu.cfs_period_us", text), NULL) : find_number(text, " ", 0);
    if (period_us <= 0 || (cpu->quota > 0 && cpu->quota <= quota_us / period_us))
        return;
    cpu->quota = quota_us / period_us;
    cpu->throttled_s = find_number(read_file(dir, "cpu.stat", text), "nr_throttled", 0) * period_us / 1e6;
}

/* A quota may be set on any ancestor.  In a container, the mount's root may be the process's own group. */
static void read_quota(const char *root, struct process_cpu *cpu)
{
    char groups[FILE_BYTES_MAX], dir[FILE_BYTES_MAX + 512];
    const char *line = strstr(read_file(root, "proc/self/cgroup", groups), ":cpu:");
    line = line != NULL ? line : strstr(groups, ":cpu,");
    const bool v1 = line != NULL;
    line = v1 ? line : strstr(groups, "0::");
    const char *group = line != NULL ? strchr(line, '/') : NULL;
    if (group == NULL)
        return;
    const int mount_size = snprintf(dir, sizeof dir, "%.256s/sys/fs/cgroup%s", root, v1 ? "/cpu" : "");
    char *path = dir + mount_size;
    char *end = mempcpy(path, group, strcspn(group, "\n"));
    for (; end != NULL; end = strrchr(path, '/')) {
        *end = 0;
        read_group(dir, v1, cpu);
    }
}

struct process_cpu process_read_cpu(const char *root)
{
    struct process_cpu cpu = {.used_s = read_clock_s(CLOCK_PROCESS_CPUTIME_ID),
                              .spare_s = read_spare_s(root)};
    read_quota(root, &cpu);
    return cpu;
}

/* ---- metrics ---- */

/* Linux 6.2 and later report the number as the directory's size, which saves listing it. */
static double count_descriptors(void)
{
    struct stat info;
    if (stat("/proc/self/fd", &info) == 0 && info.st_size > 0)
        return (double)info.st_size;
    DIR *dir = opendir("/proc/self/fd");
    if (dir == NULL)
        return NAN;
    int count = -3; /* ".", ".." and the listing itself */
    while (readdir(dir) != NULL)
        count++;
    closedir(dir);
    return count;
}

/* It is computed once, because a change of the value means a restart to those who read it. */
static double find_start_time_s(void)
{
    enum { START_TIME = 20 }; /* words after the program's name */
    static double start_s;
    char text[FILE_BYTES_MAX];
    const char *name_end = start_s == 0 ? strrchr(read_file("/proc/self", "stat", text), ')') : NULL;
    if (name_end != NULL)
        start_s = read_clock_s(CLOCK_REALTIME) - read_clock_s(CLOCK_BOOTTIME) +
                  find_number(name_end, "", START_TIME) / (double)sysconf(_SC_CLK_TCK);
    return start_s;
}

void process_write_metrics(struct text *out)
{
    char status[FILE_BYTES_MAX];
    struct rlimit addresses = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_AS, &addresses);
    read_file("/proc/self", "status", status);
    const double resident = 1024 * find_number(status, "VmRSS:", 0);
    const struct {
        const char *name, *help;
        double value;
    } metrics[] = {
        {"process_cpu_seconds_total", "User and system CPU time.", read_clock_s(CLOCK_PROCESS_CPUTIME_ID)},
        {"process_open_fds", "Open file descriptors.", count_descriptors()},
        {"process_max_fds", "Limit on open file descriptors.", descriptors_read_limit()},
        {"process_virtual_memory_bytes", "Virtual memory.", 1024 * find_number(status, "VmSize:", 0)},
        {"process_virtual_memory_max_bytes", "Limit on virtual memory.", (double)addresses.rlim_cur},
        {"process_resident_memory_bytes", "Resident memory.", resident},
        {"process_start_time_seconds", "Start of the process, as Unix time.", find_start_time_s()},
        {"process_threads", "Threads of the process.", find_number(status, "Threads:", 0)},
        {"assent_process_resident_bytes", "Resident memory.", resident},
        {"assent_process_anonymous_bytes",
         "Resident memory without mapped files, which the kernel can reclaim.",
         1024 * find_number(status, "RssAnon:", 0)},
    };
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++) {
        const char *name = metrics[i].name;
        text_printf(out, "# HELP %s %s\n# TYPE %s %s\n%s %.15g\n", name, metrics[i].help, name,
                    strstr(name, "_total") != NULL ? "counter" : "gauge", name, metrics[i].value);
    }
}
