/* The command `assentd verify FILE`: it checks a backup offline, and prints what it contains. */
#ifndef NODE_REPLICA_VERIFY_H
#define NODE_REPLICA_VERIFY_H

/* argv[0] is "verify".  Returns the exit status. */
int verify_run_command(int argc, char **argv);

#endif /* NODE_REPLICA_VERIFY_H */
