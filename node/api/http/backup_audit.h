/* Records the download of a backup in the audit log, before its first byte is sent.
 *
 * A backup is most needed when the cluster has no leader.  If the row cannot be written, the download
 * therefore proceeds, and the node logs a warning instead.
 *
 * Other changes of the cluster are recorded when they complete.  A leadership transfer and the leader's
 * own removal or demotion are recorded when they are requested, so their row may be missing if the
 * request returns UNKNOWN_OUTCOME. */
#ifndef NODE_BACKUP_AUDIT_H
#define NODE_BACKUP_AUDIT_H

struct request;

/* Takes the place of request_begin() for a request whose response holds the open backup. */
void backup_audit_begin(struct request *r);
/* Take a snapshot on this node unless one holds the entry `r->captured`, and continue as above. */
void backup_take_begin(struct request *r);

#endif /* NODE_BACKUP_AUDIT_H */
