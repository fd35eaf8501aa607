#include "assent_bench_share.h"

#include "assent_bench.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Short, so that a server whose part is used up goes on within milliseconds; and no multiple of the kernel's
 * tick, else /proc/stat would always look when nobody works. */
#define PERIOD_US 5100
/* The kernel takes no shorter part of a period. */
#define QUOTA_US_MIN 1000

/* Version 1 has a folder for processors; in version 2 there is one for everything. */
#define GROUPS_V1 "/sys/fs/cgroup/cpu"
#define GROUPS_V2 "/sys/fs/cgroup"

static bool is_v1(void)
{
    return access(GROUPS_V1 "/cpu.shares", F_OK) == 0;
}

static int put(const char *dir, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* 0, or the error's number. */
static int put(const char *dir, const char *name, const char *format, ...)
{
    char path[600];
    va_list args;
    snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    if (f == NULL)
        return errno;
    va_start(args, format);
    int rc = vfprintf(f, format, args) < 0 ? errno : 0;
    va_end(args);
    return fclose(f) == 0 ? rc : errno; /* only now the kernel has seen it */
}

/* The group of a process; "": it cannot be found. */
static void group_of(pid_t process, char *out, size_t out_size)
{
    const bool v1 = is_v1();
    char path[64], line[512];
    snprintf(path, sizeof path, "/proc/%d/cgroup", (int)process);
    FILE *f = fopen(path, "r");
    out[0] = '\0';
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        char *controllers = strchr(line, ':'),
             *group = controllers != NULL ? strchr(controllers + 1, ':') : NULL;
        if (group == NULL)
            continue;
        *group++ = '\0';
        group[strcspn(group, "\n")] = '\0';
        if (v1 ? strncmp(controllers, ":cpu", 4) == 0 && strchr(":,", controllers[4]) != NULL
               : controllers[1] == '\0')
            snprintf(out, out_size, "%s%s", v1 ? GROUPS_V1 : GROUPS_V2, group);
    }
    if (f != NULL)
        fclose(f);
}

void bench_share_begin(struct bench_share *s, const char *name, double share)
{
    const bool v1 = is_v1();
    double period = share * PERIOD_US < QUOTA_US_MIN ? QUOTA_US_MIN / share : PERIOD_US;
    int rc = 0;
    if (s->period_us > 0)
        period = s->period_us;
    snprintf(s->dir, sizeof s->dir, "%s/assent-bench-%d-%s", v1 ? GROUPS_V1 : GROUPS_V2, (int)getpid(), name);
    if (mkdir(s->dir, 0755) != 0) {
        rc = errno;
        s->dir[0] = '\0';
        bench_die("--share needs control groups, and none can be made in %s: %s", v1 ? GROUPS_V1 : GROUPS_V2,
                  strerror(rc));
    }
    if (v1) {
        rc = put(s->dir, "cpu.cfs_period_us", "%.0f", period);
        rc = rc != 0 ? rc : put(s->dir, "cpu.cfs_quota_us", "%.0f", share * period);
    } else {
        rc = put(s->dir, "cpu.max", "%.0f %.0f", share * period, period);
    }
    if (rc != 0)
        bench_die("--share cannot limit the processor in %s: %s", s->dir, strerror(rc));
}

void bench_share_take(struct bench_share *s, pid_t process)
{
    char path[64];
    int child;
    if (s->from[0] == '\0')
        group_of(process, s->from, sizeof s->from);
    int rc = put(s->dir, "cgroup.procs", "%d", (int)process);
    snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)process, (int)process);
    FILE *f = fopen(path, "r"); /* those that come later belong to the group by themselves */
    while (f != NULL && fscanf(f, "%d", &child) == 1 && (rc == 0 || rc == ESRCH))
        rc = put(s->dir, "cgroup.procs", "%d", child);
    if (f != NULL)
        fclose(f);
    if (rc != 0 && rc != ESRCH) /* that one has ended meanwhile */
        bench_die("--share cannot move a process to %s: %s", s->dir, strerror(rc));
}

static void give_back(const struct bench_share *s)
{
    char path[sizeof s->dir + 32];
    int process;
    snprintf(path, sizeof path, "%s/cgroup.procs", s->dir);
    FILE *f = fopen(path, "r");
    while (f != NULL && fscanf(f, "%d", &process) == 1)
        (void)put(s->from, "cgroup.procs", "%d", process);
    if (f != NULL)
        fclose(f);
}

/* The last processes of a server may still be on their way out. */
void bench_share_end(struct bench_share *s)
{
    if (s->dir[0] == '\0')
        return;
    give_back(s);
    int rc = rmdir(s->dir);
    for (int i = 0; i < 500 && rc != 0 && errno == EBUSY; i++) {
        usleep(10 * 1000);
        rc = rmdir(s->dir);
    }
    if (rc != 0)
        fprintf(stderr, "assent-bench: %s is left behind: %s\n", s->dir, strerror(errno));
    *s = (struct bench_share){.dir = ""};
}
