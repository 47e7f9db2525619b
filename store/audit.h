/* Audit records as part of the replicated state machine (ADR 0394).
 * From feature level 3, applying a transaction yields one record for each of its audit events and
 * for each other object that it changes. Every member derives the same records and folds them into
 * SHA-256 chains, whose heads are replicated state. audit/log.h keeps the records on disk.
 * A transaction with events and no operations is an audit-only command: it consumes no revision. A
 * transaction whose compares fail, and an exactly-once retry, yield no records.
 * The encoding and the derivation are fixed by the feature level, because members must agree.
 *
 * Ownership: decoded strings borrow the input.
 * Thread: any, except tt_store_audit_to and the sink, which run on the writer's.
 * Errors: a false return value. */
#ifndef STORE_AUDIT_H
#define STORE_AUDIT_H

#include "store/txn.h"

enum {
    TT_AUDIT_TEXT_SIZE_MAX = 2048,     /* bytes of each string but the diff; the rest is cut off */
    TT_AUDIT_DIFF_SIZE_MAX = 16 << 10, /* a longer diff is omitted */
    TT_AUDIT_RECORD_SIZE_MAX = 48 << 10,
    TT_AUDIT_EVENTS_MAX = 256, /* per transaction; further events are ignored */
    TT_AUDIT_HASH_SIZE = 32,
    TT_AUDIT_TENANT_SIZE = 256
};

/* Something that a client or a controller did. All members are optional, and none may contain a
 * secret value. */
struct tt_audit_event {
    struct tt_str verb;         /* empty: the transaction's */
    struct tt_str user;         /* authenticated, never merely claimed; empty: the actor */
    struct tt_str impersonator; /* empty: the transaction's */
    struct tt_str key;          /* store key of the object, or key prefix of the collection */
    struct tt_str subresource;
    struct tt_str source;       /* the client's address */
    struct tt_str binding;      /* the binding that authorized the request */
    struct tt_str on_behalf_of; /* the user for whom a controller acts */
    struct tt_str owner;        /* the object for which a controller acts */
    struct tt_str api;          /* the protocol of the request; empty: Kubernetes */
    struct tt_str detail;       /* such as a URL path, a command or the reason for a denial */
    struct tt_str diff;         /* the changed fields, with secret values redacted */
    uint32_t code;              /* HTTP status; 0: succeeded */
    uint32_t count;             /* equal events that this one stands for; 0: one */
    bool is_system;             /* by a server, node or site for itself: shorter retention */
};
/* Appends `event` to `buf`, which becomes tt_txn.audit. Silently truncates long strings and omits a
 * long diff (see the limits above). Objects that the transaction changes and that no event names
 * get a record with the identities of the first event. */
void tt_audit_event_encode(struct tt_buf *buf, const struct tt_audit_event *event);
/* Reports whether the cluster's feature level allows tt_txn.audit. A committed transaction that
 * sets it earlier stops every member. */
bool tt_audit_is_enabled(const struct tt_version *version);

struct tt_audit_record {
    uint64_t id;       /* consecutive over all chains, from 1 */
    uint64_t time_ms;  /* the store's clock, in Unix milliseconds; never decreases */
    uint64_t revision; /* of the change; 0: nothing changed */
    struct tt_audit_event event;
};
/* Encodes `record` into `out` and returns its size. Silently truncates long strings and omits a
 * long diff. */
size_t tt_audit_record_encode(const struct tt_audit_record *record,
                              uint8_t out[TT_AUDIT_RECORD_SIZE_MAX]);
bool tt_audit_record_decode(struct tt_str bytes, struct tt_audit_record *ret_record) TT_MUST_USE;

/* Each chain has its own retention. A record goes to the overflow chain while the store has the
 * row TT_AUDIT_OVERFLOW_PREFIX + its tenant (ADR 0395). */
enum tt_audit_chain { TT_AUDIT_USERS, TT_AUDIT_SYSTEM, TT_AUDIT_OVERFLOW, TT_AUDIT_CHAIN_COUNT };
#define TT_AUDIT_OVERFLOW_PREFIX "t/audit-overflow/"
/* Returns the tenant that `event` is charged to, written to `out` without a NUL and truncated to
 * fit: "namespace/NAME" for a service account and for a system event about a namespaced object,
 * otherwise "user/NAME". The identity is the first of `impersonator`, `on_behalf_of` and `user`
 * that is set. */
struct tt_str tt_audit_tenant(const struct tt_audit_event *event, char out[TT_AUDIT_TENANT_SIZE]);
/* Reports whether the actor of a transaction is a server, a node or a site. */
bool tt_audit_is_system_actor(struct tt_str actor);

/* The state of a chain after `count` records. The empty chain is all zeros. */
struct tt_audit_head {
    uint64_t count;
    uint8_t hash[TT_AUDIT_HASH_SIZE]; /* SHA-256 of the previous hash and the encoded record */
};
void tt_audit_head_advance(struct tt_audit_head *head, struct tt_str record);
struct tt_audit_head tt_version_audit_head(const struct tt_version *version,
                                           enum tt_audit_chain chain);

struct tt_audit_sink {
    /* Receives an encoded record, which is borrowed, and the head of its chain before it. */
    void (*append)(struct tt_audit_sink *sink, enum tt_audit_chain chain,
                   const struct tt_audit_head *before, struct tt_str record);
};
/* Makes the store pass each audit record that it creates from now on to `sink`, during the apply.
 * Borrows `sink` and replaces any previous one; NULL removes it. */
void tt_store_audit_to(struct tt_store *store, struct tt_audit_sink *sink);

#endif
