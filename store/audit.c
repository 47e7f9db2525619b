/* Encodes audit events and records, and derives the records of an applied transaction.
 *   event:  code, count, is_system (varints), then each of TEXTS as a length and its bytes
 *   record: id, time_ms, revision (varints), then the event
 * Failure modes: none. Every member stops reading a transaction's events at the first malformed
 * one. */
#define OPENSSL_SUPPRESS_DEPRECATED /* the EVP interface allocates for every hash */
#include "store/audit.h"

#include <openssl/sha.h>

#include "base/wire.h"
#include "store/apply.h"

enum { EVENT_NUMBERS_SIZE_MAX = 11, LENGTH_SIZE_MAX = 3 };
#define TEXT(name) offsetof(struct tt_audit_event, name)
static const size_t TEXTS[] = {TEXT(verb),         TEXT(user),   TEXT(impersonator), TEXT(key),
                               TEXT(subresource),  TEXT(source), TEXT(binding),      TEXT(api),
                               TEXT(on_behalf_of), TEXT(owner),  TEXT(detail),       TEXT(diff)};
enum { TEXT_COUNT = sizeof TEXTS / sizeof TEXTS[0] };

/* Returns the event's string number `i`, within its size limit. */
static struct tt_str text_at(const struct tt_audit_event *event, size_t i)
{
    struct tt_str text;
    memcpy(&text, (const char *)event + TEXTS[i], sizeof text);
    if (TEXTS[i] == TEXT(diff)) {
        return text.len <= TT_AUDIT_DIFF_SIZE_MAX ? text : TT_STR_NONE;
    }
    return text.len <= TT_AUDIT_TEXT_SIZE_MAX ? text : tt_str(text.ptr, TT_AUDIT_TEXT_SIZE_MAX);
}

static uint8_t *put_event(uint8_t *out, const struct tt_audit_event *event)
{
    out = tt_wire_put_varint(out, event->code);
    out = tt_wire_put_varint(out, event->count);
    *out++ = event->is_system;
    for (size_t i = 0; i < TEXT_COUNT; i++) {
        struct tt_str text = text_at(event, i);
        out = tt_wire_put_varint(out, text.len);
        if (text.len > 0) {
            out = (uint8_t *)memcpy(out, text.ptr, text.len) + text.len;
        }
    }
    return out;
}

static bool read_event(struct tt_wire *in, struct tt_audit_event *ret)
{
    uint64_t code, count, is_system;
    if (!tt_wire_varint(in, &code) || !tt_wire_varint(in, &count) ||
        !tt_wire_varint(in, &is_system)) {
        return false;
    }
    ret->code = (uint32_t)code;
    ret->count = (uint32_t)count;
    ret->is_system = is_system != 0;
    for (size_t i = 0; i < TEXT_COUNT; i++) {
        struct tt_str text;
        if (!tt_wire_bytes(in, &text)) {
            return false;
        }
        memcpy((char *)ret + TEXTS[i], &text, sizeof text);
    }
    return true;
}

void tt_audit_event_encode(struct tt_buf *buf, const struct tt_audit_event *event)
{
    size_t size = EVENT_NUMBERS_SIZE_MAX;
    for (size_t i = 0; i < TEXT_COUNT; i++) {
        size += LENGTH_SIZE_MAX + text_at(event, i).len;
    }
    uint8_t *out = (uint8_t *)tt_buf_reserve(buf, size);
    if (out != NULL) {
        buf->len += (size_t)(put_event(out, event) - out);
    }
}

size_t tt_audit_record_encode(const struct tt_audit_record *record,
                              uint8_t out[TT_AUDIT_RECORD_SIZE_MAX])
{
    _Static_assert(TEXT_COUNT * TT_AUDIT_TEXT_SIZE_MAX + TT_AUDIT_DIFF_SIZE_MAX <
                       TT_AUDIT_RECORD_SIZE_MAX,
                   "the largest record fits");
    uint8_t *at = tt_wire_put_varint(out, record->id);
    at = tt_wire_put_varint(at, record->time_ms);
    at = tt_wire_put_varint(at, record->revision);
    return (size_t)(put_event(at, &record->event) - out);
}

bool tt_audit_record_decode(struct tt_str bytes, struct tt_audit_record *ret_record)
{
    struct tt_wire in = tt_wire_of(bytes);
    return tt_wire_varint(&in, &ret_record->id) && tt_wire_varint(&in, &ret_record->time_ms) &&
           tt_wire_varint(&in, &ret_record->revision) && read_event(&in, &ret_record->event) &&
           tt_wire_done(&in);
}

void tt_audit_head_advance(struct tt_audit_head *head, struct tt_str record)
{
    SHA256_CTX sha;
    (void)SHA256_Init(&sha); /* these functions cannot fail */
    (void)SHA256_Update(&sha, head->hash, sizeof head->hash);
    (void)SHA256_Update(&sha, record.ptr, record.len);
    (void)SHA256_Final(head->hash, &sha);
    head->count++;
}

/* Returns part number `index` of `text`, or an empty string if there are fewer parts. */
static struct tt_str part_at(struct tt_str text, char separator, size_t index)
{
    struct tt_str part = TT_STR_NONE;
    for (size_t i = 0; i <= index; i++) {
        if (text.len == 0 || !tt_str_cut(&text, separator, &part)) {
            return TT_STR_NONE;
        }
    }
    return part;
}

struct tt_str tt_audit_tenant(const struct tt_audit_event *event, char out[TT_AUDIT_TENANT_SIZE])
{
    struct tt_str user = event->impersonator.len > 0   ? event->impersonator
                         : event->on_behalf_of.len > 0 ? event->on_behalf_of
                                                       : event->user;
    struct tt_str ns = TT_STR_NONE;
    if (tt_str_starts(user, TT_STR("system:serviceaccount:"))) {
        ns = part_at(user, ':', 2);
    } else if (event->is_system && tt_str_starts(event->key, TT_STR("o/"))) {
        ns = part_at(event->key, '/', 3);
    }
    struct tt_str kind = ns.len > 0 ? TT_STR("namespace/") : TT_STR("user/");
    struct tt_str name = tt_str_head(ns.len > 0 ? ns : user, TT_AUDIT_TENANT_SIZE - kind.len);
    memcpy(out, kind.ptr, kind.len);
    if (name.len > 0) {
        memcpy(out + kind.len, name.ptr, name.len);
    }
    return tt_str(out, kind.len + name.len);
}

bool tt_audit_is_enabled(const struct tt_version *version)
{
    return version->state.feature_level >= STORE_FEATURE_LEVEL_AUDIT;
}

struct tt_audit_head tt_version_audit_head(const struct tt_version *version,
                                           enum tt_audit_chain chain)
{
    return version->state.audit[chain];
}

void tt_store_audit_to(struct tt_store *store, struct tt_audit_sink *sink)
{
    store->audit_sink = sink;
}

static enum tt_audit_chain chain_of(const struct tt_store *store,
                                    const struct tt_audit_event *event)
{
    enum { PREFIX_SIZE = sizeof TT_AUDIT_OVERFLOW_PREFIX - 1 };
    char key[PREFIX_SIZE + TT_AUDIT_TENANT_SIZE];
    memcpy(key, TT_AUDIT_OVERFLOW_PREFIX, PREFIX_SIZE);
    size_t size = PREFIX_SIZE + tt_audit_tenant(event, key + PREFIX_SIZE).len;
    if (store_tree_get(&store->state.rows, tt_str(key, size)) != NULL) {
        return TT_AUDIT_OVERFLOW;
    }
    return event->is_system ? TT_AUDIT_SYSTEM : TT_AUDIT_USERS;
}

static void add_record(struct tt_store *store, const struct tt_audit_event *event,
                       uint64_t revision)
{
    struct store_state *state = &store->state;
    struct tt_audit_record record = {
        .id = 1, .time_ms = state->time_ms, .revision = revision, .event = *event};
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        record.id += state->audit[i].count;
    }
    struct tt_str bytes = tt_str((const char *)store->audit_record,
                                 tt_audit_record_encode(&record, store->audit_record));
    enum tt_audit_chain chain = chain_of(store, event);
    if (store->audit_sink != NULL) {
        store->audit_sink->append(store->audit_sink, chain, &state->audit[chain], bytes);
    }
    tt_audit_head_advance(&state->audit[chain], bytes);
}

bool tt_audit_is_system_actor(struct tt_str actor)
{
    if (!tt_str_starts(actor, TT_STR("spiffe://"))) {
        return actor.len == 0 || tt_str_eq_c(actor, "tutti:bootstrap");
    }
    struct tt_str role = part_at(actor, '/', 3);
    return tt_str_eq_c(role, "server") || tt_str_eq_c(role, "node") || tt_str_eq_c(role, "site");
}

static struct tt_str first_of(struct tt_str preferred, struct tt_str fallback)
{
    return preferred.len > 0 ? preferred : fallback;
}

/* Adds the records of the transaction's events, and marks the changes that they name in `is_named`.
 * Stores the first event in *ret_first. Returns the number of events. */
static size_t add_events(struct tt_store *store, const struct tt_txn *txn,
                         const struct store_op_result *changes, bool *is_named,
                         struct tt_audit_event *ret_first)
{
    struct tt_wire in = tt_wire_of(txn->audit);
    struct tt_audit_event event;
    size_t count = 0;
    for (; count < TT_AUDIT_EVENTS_MAX && read_event(&in, &event); count++) {
        uint64_t revision = 0;
        for (size_t i = 0; i < txn->op_count && revision == 0; i++) {
            if (!is_named[i] && tt_str_eq(txn->ops[i].key, event.key)) {
                is_named[i] = true;
                revision = changes[i].revision;
            }
        }
        event.verb = first_of(event.verb, txn->verb);
        event.user = first_of(event.user, txn->actor);
        event.impersonator = first_of(event.impersonator, txn->impersonator);
        add_record(store, &event, revision);
        if (count == 0) {
            *ret_first = event;
        }
    }
    return count;
}

void store_audit_txn(struct tt_store *store, const struct tt_txn *txn,
                     const struct store_op_result *changes)
{
    bool is_named[TT_TXN_OPS_MAX] = {false};
    struct tt_audit_event event = {.user = txn->actor, .impersonator = txn->impersonator};
    size_t count = add_events(store, txn, changes, is_named, &event);
    if (count == 0) {
        event.is_system = tt_audit_is_system_actor(txn->actor);
    }
    event.subresource = event.detail = event.diff = TT_STR_NONE;
    event.code = event.count = 0;
    for (size_t i = 0; i < txn->op_count; i++) {
        const struct tt_txn_op *op = &txn->ops[i];
        bool is_object = tt_str_starts(op->key, TT_STR("o/"));
        /* Internal rows are recorded only if the transaction would otherwise leave no record. */
        if (is_named[i] || changes[i].revision == 0 || (!is_object && count > 0)) {
            continue;
        }
        struct tt_str verb = op->kind == TT_OP_DELETE ? TT_STR("delete")
                             : changes[i].is_create   ? TT_STR("create")
                                                      : TT_STR("update");
        event.verb = is_object ? verb : first_of(txn->verb, verb);
        event.key = op->key;
        add_record(store, &event, changes[i].revision);
        count++;
    }
}
