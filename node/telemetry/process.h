/* What the kernel reports about this process: its standard metrics, and the CPU time that it could get. */
#ifndef NODE_TELEMETRY_PROCESS_H
#define NODE_TELEMETRY_PROCESS_H

#include "node/base/json.h"

/* The times are cumulative. */
struct process_cpu {
    double used_s;
    double spare_s;     /* of the CPUs that the calling thread may run on; NAN: unknown */
    double quota;       /* CPUs that the control group allows; 0: no limit */
    double throttled_s; /* the periods in which that group used up its quota, with all its processes */
};

/* `root` is put before the paths in /proc and /sys; it is "" except in tests. */
struct process_cpu process_read_cpu(const char *root);

/* Append the metrics process_* as Prometheus' client libraries define them, and assent_process_*_bytes. */
void process_write_metrics(struct text *out);

#endif /* NODE_TELEMETRY_PROCESS_H */
