/* The application and the service of a subscription. */
#include "subscription.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "assent/error.h"
#include "common/codec/bytes.h"
#include "common/codec/incarnation.h"
#include "statemachine/store/store.h"

#define KEY      "'signingKey':'0123456789abcdef0123456789abcdef'"
#define CHECKOUT 0u

enum { AT_WAIT, AT_CALL, AT_COMMIT, AT_END };
enum {
    SENT_NOTHING,
    SENT_BEGIN,
    SENT_STEP,
    SENT_DELEGATION,
    SENT_CONCLUSION,
    SENT_START,
    SENT_SIGNAL,
    SENT_CANCEL,
    SENT_READ,
    SENT_CALL,
    SENT_CALL_END,
    SENT_ENTRY, /* a wait or a commit */
    SENT_LAST
};

[[gnu::format(printf, 3, 4)]] static bool write_command(struct subscription_request *request, uint32_t type,
                                                        const char *format, ...)
{
    va_list arguments;
    *request = (struct subscription_request){.type = type};
    va_start(arguments, format);
    (void)vsnprintf(request->args, sizeof request->args, format, arguments);
    va_end(arguments);
    return true;
}

static const char *name_signal(uint32_t signal)
{
    return signal % 2 == 0 ? "paid" : "gift";
}

static bool write_step(const struct subscription *s, struct subscriber *who,
                       struct subscription_request *request)
{
    who->sent = SENT_STEP;
    return write_command(request, COMMAND_TXN_STEP,
                         "{'xid':'plan%u.%u','branch':'s','step':'s','confirmUrl':'" SUBSCRIPTION_URL
                         "','cancelUrl':'" SUBSCRIPTION_URL "'," KEY "}",
                         s->number, who->charge);
}

/* The step's work and the caller's commit, each behind its guard. */
static bool commit_locally(struct charge *charge)
{
    charge->has_row = charge->has_acted && !charge->is_barred;
    return charge->has_row;
}

/* ---- the customer ---- */

static bool write_start(const struct subscription *s, bool may_have_run, struct subscription_request *request)
{
    return write_command(request, COMMAND_PROCESS_START,
                         "{'xid':'plan%u','name':'plan','url':'" SUBSCRIPTION_URL "'," KEY
                         ",'input':0,'hasUndo':true,'ofRow':'db','rowCreatedUs':%u,'takes':'plan%u.0'%s}",
                         s->number, s->number + 1, s->number, may_have_run ? ",'mayHaveRun':true" : "");
}

void subscription_repeat_start(const struct subscription *s, struct subscription_request *request)
{
    (void)write_start(s, true, request);
}

static bool write_news(const struct subscription *s, struct subscriber *who, uint32_t chance,
                       struct subscription_request *request)
{
    if (who->requests++ == 2 * SUBSCRIPTION_SIGNALS)
        return false;
    who->sent = chance % 25 == 0 ? SENT_CANCEL : SENT_SIGNAL;
    who->signal = chance / 25 % SUBSCRIPTION_SIGNALS;
    if (who->sent == SENT_CANCEL)
        return write_command(request, COMMAND_PROCESS_CANCEL, "{'xid':'plan%u'}", s->number);
    return write_command(request, COMMAND_PROCESS_SIGNAL,
                         "{'xid':'plan%u','name':'%s','id':'%u','value':%u,'hasUndo':true}", s->number,
                         name_signal(who->signal), who->signal, who->signal);
}

/* The conclusion, or else the query, may overtake the start's row. */
static bool write_order(struct subscription *s, struct subscriber *who, uint32_t chance,
                        struct subscription_request *request)
{
    switch (who->sent) {
    case SENT_NOTHING:
        who->sent = SENT_BEGIN;
        s->charge_count = CHECKOUT + 1;
        s->throws = chance % 3 == 0;
        s->is_irrevocable = !s->throws && chance % 2 == 0;
        return write_command(request, COMMAND_TXN_BEGIN, "{'xid':'plan%u.0','timeoutMs':2000}", s->number);
    case SENT_BEGIN:
        return write_step(s, who, request);
    case SENT_STEP:
        who->sent = SENT_DELEGATION;
        return write_command(request, COMMAND_TXN_DELEGATE,
                             "{'xid':'plan%u.0','branch':'row','queryUrl':'" SUBSCRIPTION_URL "'," KEY
                             ",'timeoutMs':%u,'handOver':true}",
                             s->number, chance % 1000);
    case SENT_DELEGATION:
        if (chance % 10 == 0 || !commit_locally(&s->charges[CHECKOUT]))
            return false;
        who->sent = SENT_CONCLUSION;
        if (chance % 3 == 0)
            return write_command(request, COMMAND_TXN_CONCLUDE,
                                 "{'xid':'plan%u.0','branch':'row','committed':true}", s->number);
        [[fallthrough]];
    case SENT_CONCLUSION:
        who->sent = SENT_START;
        return write_start(s, false, request);
    default:
        return write_news(s, who, chance, request);
    }
}

/* ---- a run ---- */

static bool write_advance(const struct subscription *s, struct subscriber *who, int sent,
                          const char *operation, struct subscription_request *request)
{
    who->sent = sent;
    return write_command(request, COMMAND_PROCESS_ADVANCE,
                         "{'xid':'plan%u','incarnation':'%s','position':%u,%s}", s->number, who->incarnation,
                         who->position, operation);
}

static bool write_call(struct subscription *s, struct subscriber *who, struct subscription_request *request)
{
    char call[300];
    if (s->charge_count == SUBSCRIPTION_CHARGES_MAX)
        return write_advance(s, who, SENT_LAST, "'end':{'failure':'too many attempts'}", request);
    who->charge = s->charge_count++;
    s->charges[who->charge].month = who->month;
    (void)snprintf(call, sizeof call,
                   "'call':{'name':'charge','xid':'plan%u.%u','branch':'row','queryUrl':'" SUBSCRIPTION_URL
                   "'," KEY ",'timeoutMs':500,'retryMs':3000}",
                   s->number, who->charge);
    return write_advance(s, who, SENT_CALL, call, request);
}

/* The run goes on after `committed`, as if it were sent with the next operation. */
static bool write_call_end(struct subscription *s, struct subscriber *who, uint32_t chance,
                           struct subscription_request *request)
{
    char end[100];
    const bool commits = chance % 12 != 0 && commit_locally(&s->charges[who->charge]);
    who->position += commits;
    (void)snprintf(end, sizeof end, "'%s':{'xid':'plan%u.%u','branch':'row'}",
                   commits ? "committed" : "failed", s->number, who->charge);
    return write_advance(s, who, commits ? SENT_CALL_END : SENT_LAST, end, request);
}

static bool write_operation(struct subscription *s, struct subscriber *who, uint32_t chance,
                            struct subscription_request *request)
{
    char restart[40];
    if (who->sent == SENT_NOTHING) {
        who->sent = SENT_READ;
        (void)write_command(request, QUERY_PROCESS, "{'xid':'plan%u'}", s->number);
        return request->is_query = true;
    }
    if (who->sent == SENT_CALL)
        return write_step(s, who, request);
    if (who->sent == SENT_STEP)
        return write_call_end(s, who, chance, request);
    if (who->has_failed || who->position == AT_END)
        return write_advance(s, who, SENT_LAST,
                             who->has_failed || s->throws ? "'end':{'failure':'no'}" : "'end':{}", request);
    if (who->position == AT_WAIT)
        return write_advance(s, who, SENT_ENTRY,
                             "'wait':{'any':[{'name':'paid'},{'name':'gift'}],'timeoutMs':100}", request);
    if (who->position == AT_CALL)
        return write_call(s, who, request);
    if (who->month == SUBSCRIPTION_MONTHS - 1)
        return write_advance(s, who, SENT_ENTRY,
                             s->is_irrevocable ? "'commit':{'cancellable':false}" : "'commit':{}", request);
    (void)snprintf(restart, sizeof restart, "'restart':{'input':%u}", who->month + 1);
    return write_advance(s, who, SENT_LAST, restart, request);
}

bool subscription_make_request(struct subscription *s, struct subscriber *who, uint32_t chance,
                               struct subscription_request *request)
{
    return (who->is_run ? write_operation : write_order)(s, who, chance, request);
}

/* ---- results ---- */

static bool has_text(const struct codec_node *map, const char *name, const char *text)
{
    return bytes_equal(codec_as_bytes(codec_get(map, name)), bytes_of(text));
}

static uint32_t read_digit(const struct codec_node *map, const char *name)
{
    return codec_as_bytes(codec_get(map, name)).base[0] - (uint32_t)'0';
}

static void take_entry(struct subscription *s, struct subscriber *who, const struct codec_node *entry)
{
    if (who->position++ == AT_WAIT)
        s->used[who->month] = has_text(entry, "outcome", "signal") ? 1 + read_digit(entry, "value") : 0;
    who->has_failed |= has_text(entry, "outcome", "failure");
}

/* The view stands for the body of a callback, which no restart in progress has. */
static bool replay(struct subscription *s, struct subscriber *who, const struct codec_node *view)
{
    const struct assent_bytes text = codec_as_bytes(codec_get(view, "incarnation"));
    const struct codec_node *journal = codec_get(view, "journal");
    struct incarnation incarnation;
    if (has_text(codec_get(view, "current"), "kind", "restart") ||
        !incarnation_read(&incarnation, (const char *)text.base, text.size))
        return false;
    incarnation.token += codec_as_uint(codec_get(view, "restarts"));
    (void)incarnation_write(who->incarnation, incarnation);
    who->month = read_digit(view, "input");
    while (who->position < codec_size(journal))
        take_entry(s, who, codec_at(journal, who->position));
    return true;
}

bool subscription_take_result(struct subscription *s, struct subscriber *who, const struct result *r)
{
    struct charge *charge = &s->charges[who->charge];
    if (r->code != ASSENT_OK)
        return who->sent == SENT_CANCEL || who->sent == SENT_CONCLUSION;
    switch (who->sent) {
    case SENT_STEP:
        charge->has_acted = !charge->is_cancelled;
        return true;
    case SENT_DELEGATION:
        return has_text(r->data, "status", "PREPARING");
    case SENT_START:
        return s->is_started = true;
    case SENT_SIGNAL:
        return s->is_accepted[who->signal] = true;
    case SENT_READ:
        return replay(s, who, r->data);
    case SENT_ENTRY:
        if (codec_get(r->data, "entry") == nullptr)
            return false;
        take_entry(s, who, codec_get(r->data, "entry"));
        return true;
    default:
        return who->sent != SENT_LAST;
    }
}

/* ---- the service ---- */

/* The branch of an undo ends with the hash of its signal's name and id, and that of the start with zeros. */
static void undo(struct subscription *s, struct assent_bytes branch)
{
    char hash[17];
    (void)snprintf(hash, sizeof hash, "%.16s", (const char *)branch.base + branch.size - 16);
    const uint64_t identity = strtoull(hash, nullptr, 16);
    s->is_start_undone |= identity == 0;
    for (uint32_t i = 0; i < SUBSCRIPTION_SIGNALS; i++) {
        const uint8_t id = (uint8_t)('0' + i);
        s->is_refunded[i] |=
            identity == store_hash((struct assent_bytes){&id, 1}, store_hash(bytes_of(name_signal(i)), 0));
    }
}

bool subscription_serve(struct subscription *s, struct assent_bytes xid, struct assent_bytes branch,
                        struct assent_bytes op)
{
    uint32_t index = 0;
    if (bytes_equal(op, bytes_of("compensate"))) {
        undo(s, branch);
        return true;
    }
    (void)bytes_take_to(&xid, '.');
    for (size_t i = 0; i < xid.size; i++)
        index = 10 * index + xid.base[i] - '0';
    struct charge *charge = &s->charges[index];
    const bool is_query = bytes_equal(op, bytes_of("query"));
    charge->is_barred |= is_query && !charge->has_row;
    charge->is_confirmed |= bytes_equal(op, bytes_of("confirm"));
    charge->is_cancelled |= bytes_equal(op, bytes_of("cancel"));
    return !is_query || charge->has_row;
}

static bool is_undone(const struct charge *charge)
{
    return !charge->is_confirmed && (charge->is_cancelled || !charge->has_acted);
}

static bool stands(const struct charge *charge)
{
    return charge->has_row && charge->is_confirmed && !charge->is_cancelled;
}

static const char *find_fault_of_charges(const struct subscription *s, uint32_t final_months)
{
    uint32_t standing[SUBSCRIPTION_MONTHS] = {};
    for (const struct charge *c = s->charges + CHECKOUT + 1; c < s->charges + s->charge_count; c++) {
        if (!stands(c) && !is_undone(c))
            return "a charge is neither confirmed nor cancelled";
        standing[c->month] += stands(c);
    }
    for (uint32_t month = 0; month < SUBSCRIPTION_MONTHS; month++)
        if (standing[month] != (month < final_months))
            return "a month is not charged once if it is final, and otherwise never";
    return nullptr;
}

const char *subscription_find_fault(const struct subscription *s, const struct codec_node *view)
{
    const struct charge *checkout = &s->charges[CHECKOUT];
    if (view == nullptr)
        return checkout->has_row || !is_undone(checkout) ? "its checkout stands without a process" : nullptr;
    const uint32_t final_months = (uint32_t)codec_as_uint(codec_get(view, "restarts")) +
                                  (codec_as_uint(codec_get(view, "finalPositions")) > 0);
    if (final_months > 0 ? !stands(checkout) || s->is_start_undone
                         : !is_undone(checkout) || !s->is_start_undone)
        return "its checkout has not followed it";
    if (s->is_irrevocable && final_months == SUBSCRIPTION_MONTHS && !has_text(view, "status", "COMMITTED"))
        return "it has gone back after an irrevocable commit";
    for (uint32_t i = 0; i < SUBSCRIPTION_SIGNALS; i++) {
        uint32_t fates = s->is_refunded[i];
        for (uint32_t month = 0; month < final_months; month++)
            fates += s->used[month] == i + 1;
        if (fates != s->is_accepted[i])
            return "a signal is not either used once or refunded";
    }
    return find_fault_of_charges(s, final_months);
}
