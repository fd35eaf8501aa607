/* What `assentd restore` leaves in the data directory for the node:
 *
 *   restore.unfinished   the restore has failed or was interrupted; the node must not start an empty cluster
 *   restore.digest       the digest of the backup, by which `assentctl restore verify` recognizes it
 *   restore.keys         the encryption keys that the backup needs, with samples of their values; removed
 *                        once the node has shown that it has them all.  To end the warning about a key that
 *                        is lost for good, delete the file and restart the node
 *   restore.token        a random token, with which an operator logs in at this node while the cluster is
 *                        closed; `assentd recover` writes it too
 *
 * Functions that return an assent_error write a sentence to `err`. */
#ifndef NODE_RESTORE_FILES_H
#define NODE_RESTORE_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RESTORE_UNFINISHED   "restore.unfinished"
#define RESTORE_DIGEST_BYTES 17
#define RESTORE_TOKEN_FILE   "restore.token"
#define RESTORE_TOKEN_BYTES  65

struct seal;
struct sm_summary;

/* Creates the directory if need be. */
int restore_files_begin(const char *dir, char *err, size_t err_size);
int restore_files_finish(const char *dir, const struct sm_summary *backup, char *err, size_t err_size);
/* Replaces an earlier token. */
int restore_files_write_token(const char *dir, char *err, size_t err_size);
/* False: there is none. */
bool restore_files_read_token(const char *dir, char out[RESTORE_TOKEN_BYTES]);

/* CONFLICT if the restore of this directory is unfinished. */
int restore_files_check_finished(const char *dir, char *err, size_t err_size);
/* An empty text if the directory was not restored. */
void restore_files_read_digest(const char *dir, char out[RESTORE_DIGEST_BYTES]);

/* A key that the backup needs and that `seal` (NULL: no keys) lacks or has with another content; 0: none. */
uint32_t restore_find_missing_key(const struct sm_summary *backup, const struct seal *seal);
/* The same for the backup that `dir` was restored from. */
uint32_t restore_files_check_keys(const char *dir, const struct seal *seal);

#endif /* NODE_RESTORE_FILES_H */
