/* The words, characters and bounds that fields accept.  The field tables, the checks of the state machine and
 * OpenAPI all take them from here.
 *
 * A field's `max` only bounds what can be decoded, and stays wide enough for old log entries.  The bounds
 * below are checked when a command is applied, so changing anything here needs a feature level. */
#ifndef CODEC_VALUES_H
#define CODEC_VALUES_H

#include "common/codec/bytes.h"

/* ---- closed lists, separated by spaces; some are in the order of a stored enum ---- */

#define WORDS_STATUS                                                                                         \
    "ACTIVE PREPARING COMMITTING COMMITTED ROLLING_BACK ROLLED_BACK SUSPENDED RUNNING STOPPED"
#define WORDS_MODE       "TCC XA AT SAGA MESSAGE WORKFLOW"
#define WORDS_OUTCOME    "IN_DOUBT HEURISTIC UNVERIFIED"
#define WORDS_PROTOCOL   "http json-rpc"
#define WORDS_CALL_ORDER "parallel forward reverse"
/* In the order of enum sm_wait_reason, from SM_WAIT_APPLICATION on. */
#define WORDS_KIND WORDS_MODE " PROCESS CALL"
#define WORDS_WAITING_FOR                                                                                    \
    "APPLICATION OPERATOR LOCK CHILD PARENT ORDERING_KEY ACKNOWLEDGEMENT SIGNAL SLEEP DELAY CALL"
#define WORDS_ON_FAILURE    "compensate retry suspend"
#define WORDS_FREEZE_MODE   "exclusive shared"
#define WORDS_EVENT_ORDER   "EQUAL BEFORE AFTER CONCURRENT"
#define WORDS_WRITE_ORDER   "EQUAL OLDER NEWER CONCURRENT"
#define WORDS_RESOLUTION    "siblings last_write largest"
#define WORDS_DATABASE_KIND "postgresql mariadb mysql application kafka rabbitmq"
#define WORDS_DATABASE_TLS  "prefer disable require verify"
#define WORDS_FENCING       "require disable"
#define WORDS_SASL          "plain scram-sha-256 scram-sha-512"
#define WORDS_ISOLATION     "READ_COMMITTED REPEATABLE_READ SERIALIZABLE"
#define WORDS_CLOCK_KIND    "lamport vector version sequence"
#define WORDS_ROLE          "viewer client operator admin"

/* Find the position of `word` in a list.  An empty word stands for the first.  False: it is not listed. */
static inline bool values_find_word(const char *words, struct assent_bytes word, uint32_t *position)
{
    *position = 0;
    for (struct assent_bytes rest = bytes_of(words); word.size > 0 && rest.size > 0; ++*position)
        if (bytes_equal(bytes_take_to(&rest, ' '), word))
            return true;
    return word.size == 0;
}

/* ---- what names may hold besides ASCII letters and digits; each ends a character class in OpenAPI ---- */

#define PUNCTUATION_RESOURCE "._-"
#define PUNCTUATION_IDENTITY "._@-"
#define PUNCTUATION_VARIABLE "_"
#define PUNCTUATION_HOST     "._-"
#define PUNCTUATION_IPV6     ":.%-"

/* Is it one or more letters, digits and characters of `punctuation`? */
static inline bool values_check_characters(struct assent_bytes text, const char *punctuation)
{
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.base[i];
        const bool alphanumeric = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!alphanumeric && (c == 0 || strchr(punctuation, c) == NULL))
            return false;
    }
    return text.size > 0;
}

/* ---- bounds ---- */

#define TXN_TIMEOUT_MS_MAX (30ull * 24 * 3600 * 1000) /* 30 days; a longer one wants 0: never */
#define RETRY_MS_MAX       (24ull * 3600 * 1000)      /* a call is retried at least once a day */
/* In percent. */
#define RETRY_FACTOR_MIN 100
#define RETRY_FACTOR_MAX 1000
#define RETRY_JITTER_MAX 100
/* Longest wait for a lock; whoever wants to wait longer asks again. */
#define FREEZE_WAIT_MS_MAX 3600000
/* A late retry of a client still finds what it asked for. */
#define RETENTION_MS_MIN       60000u
#define AUDIT_RETENTION_MS_MIN (24ull * 3600 * 1000)

#endif /* CODEC_VALUES_H */
