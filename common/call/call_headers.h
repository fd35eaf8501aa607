/* The headers that identify a call to a participant, as nodes and `assentctl participant check` send them.
 * spec/participant-protocol.md specifies them. */
#ifndef COMMON_CALL_HEADERS_H
#define COMMON_CALL_HEADERS_H

#include "assent/limits.h"
#include "common/call/signature.h"
#include "common/codec/incarnation.h"

#define CALL_HEADERS_MAX 9
/* Namespace, xid and branch together. */
#define CALL_IDS_BYTES_MAX (ASSENT_XID_BYTES_MAX + 2 * ASSENT_NAME_BYTES_MAX)

struct call_identity {
    struct assent_bytes ns, xid, branch;
    struct incarnation incarnation;
    const char *op;
    uint64_t token;
    uint32_t attempt;
    struct assent_bytes mode; /* empty: it is not sent */
};

/* The values borrow from the identity's texts and from the structure itself, which must not move. */
struct call_headers {
    uint32_t count;
    struct {
        const char *name;
        struct assent_bytes value;
    } header[CALL_HEADERS_MAX];
    /* private */
    char token[24], attempt[16], incarnation[INCARNATION_DIGITS + 1];
    char encoded[3 * CALL_IDS_BYTES_MAX];
    size_t encoded_size;
};

void call_headers_fill(struct call_headers *headers, const struct call_identity *identity);
/* Points the headers of `call` at those that a signature covers. */
void call_headers_select_signed(const struct call_headers *headers, struct signature_call *call);

#endif /* COMMON_CALL_HEADERS_H */
