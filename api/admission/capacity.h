/* Decides whether a write fits within the store's limit and its namespace's share of it
 * (docs/ops/capacity.md). A write that does not add bytes always fits. Usage excludes proposals in
 * flight, which can therefore exceed a limit; their own bounds keep the excess small.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_ENOSPACE for the store's limit, and TT_EFORBIDDEN for a share, as for a quota. */
#ifndef API_ADMISSION_CAPACITY_H
#define API_ADMISSION_CAPACITY_H

#include "model/object/keys.h"
#include "model/object/object.h"
#include "store/txn.h"
#include "store/usage.h"

struct tt_admission;

/* The annotation of a Namespace that replaces its default share. */
#define TT_STORE_LIMIT_ANNOTATION "tutti.dev/store-limit"

/* Bytes; enough to suspend something, with an entry of managedFields. */
enum { TT_CAPACITY_EDIT_GROWTH_MAX = 1024 };

/* Each priority may use one more reserve, a tenth of the limit, beyond the limit. */
enum tt_write_priority {
    TT_WRITE_NEW,      /* new objects, and larger specs or data */
    TT_WRITE_PROGRESS, /* status and other small changes of existing objects */
    TT_WRITE_REPORT,   /* Events, Terraform states, and objects that a teardown creates */
};
struct tt_capacity_request {
    struct tt_str ns; /* "" checks only the store's limit */
    int64_t growth;   /* bytes of usage that the write adds */
    enum tt_write_priority priority;
};
int tt_capacity_check(const struct tt_version *version, const struct tt_capacity_request *request,
                      struct tt_err *err) TT_MUST_USE;
/* Reports whether the namespace `ns` has tenants and has used five reserves beyond its share.
 * Exempt writers then omit what they can, which leaves room for deletions (ADR 0874). */
bool tt_capacity_exceeds_hard_limit(const struct tt_version *version, struct tt_str ns);
/* Returns TT_EFORBIDDEN if the namespace `ns` has tenants and is above its ceiling, which also
 * limits the writes that are exempt from its share (ADR 0875). */
int tt_capacity_check_ceiling(const struct tt_version *version, struct tt_str ns,
                              struct tt_err *err) TT_MUST_USE;
/* Returns the usage of namespaces with tenants beyond their shares, up to a fifth of the store's
 * limit or 14 MiB, for tt_store_set_excess. It visits every namespace (ADR 0876). */
uint64_t tt_capacity_excess(const struct tt_version *version);
/* Reports whether the writer, a client or admission->deputy, may change the share of any namespace:
 * it may update resourcequotas in all namespaces. Returns false if there is no writer. */
bool tt_capacity_is_administrator(struct tt_admission *admission);
/* Calls tt_capacity_check for the write of the object `key`. Ignores the namespace's share if the
 * subject or deputy of `writer` is an administrator, and the object restricts the namespace, like a
 * ResourceQuota, or `is_edited` directly and barely grows (ADR 0561). */
int tt_capacity_check_write(struct tt_version *version, const struct tt_admission *writer,
                            struct tt_str key, bool is_edited, struct tt_capacity_request request,
                            struct tt_err *err) TT_MUST_USE;

/* Removes the messages from the container statuses of `pod` if its namespace is so far beyond its
 * share that it has no reserve left. Above the hard limit, removes a finished pod's container
 * statuses entirely. A node's status is never rejected, and the pod determines its size. */
void tt_capacity_trim_pod_status(const struct tt_version *version, const struct tt_object *pod);

/* Returns the bytes of usage that a put or delete adds to `version`; negative if it frees some. */
int64_t tt_capacity_growth(const struct tt_version *version, const struct tt_txn_op *op);
/* Charges the puts of internal rows (keys that start with "t/") among `ops` to the namespace `ns`,
 * by setting their value.key_id, which borrows `ns`. Returns the bytes of usage that all `ops` add,
 * which may be negative. Checks no limit. */
int64_t tt_capacity_charge(const struct tt_version *version, struct tt_txn_op *ops, size_t count,
                           struct tt_str ns);
/* Returns how many bytes the namespace `ns` may store: its TT_STORE_LIMIT_ANNOTATION if that is
 * valid, or else the default per namespace, which kube-system and kube-node-lease are exempt from.
 * Returns 0 if only the store's limit applies, as it does for an empty `ns`. */
uint64_t tt_capacity_share(const struct tt_version *version, struct tt_str ns);
/* Returns the annotation `name` of the Namespace `ns` without unescaping it, or "" if either is
 * missing. The result borrows from `version`. */
struct tt_str tt_namespace_annotation(const struct tt_version *version, struct tt_str ns,
                                      struct tt_str name);
/* Reports whether the Namespace `ns` exists and is annotated as having tenants. */
bool tt_capacity_has_tenants(const struct tt_version *version, struct tt_str ns);
/* Returns the rate for the writers of the namespace `ns` (store/write_rate.h), in bytes per second.
 * It grows with the namespace's share, and is 0, unlimited, if the namespace has no tenants. */
uint64_t tt_capacity_write_rate(const struct tt_version *version, struct tt_str ns);
/* Returns the same rate for the events that they publish, which also grows with the disk's size. */
uint64_t tt_capacity_event_rate(const struct tt_version *version, struct tt_str ns);
/* Parses a size such as "512Mi". Returns false unless it is a quantity of at least 1Mi. */
bool tt_capacity_parse(struct tt_str text, uint64_t *ret_bytes);
/* Reports whether the stored form `json` of an object, whose metadata begins at the offset
 * `splice`, has a deletionTimestamp. Returns false if `splice` is 0, as for a row that is not an
 * object. */
bool tt_capacity_is_deleting(struct tt_str json, uint32_t splice);
/* Checks that the object `text`, if `key` is a pod's, leaves room for the status of its containers.
 * Returns TT_ETOOLARGE if it does not and leaves less room than the pod in `version`. */
int tt_capacity_check_pod(const struct tt_version *version, struct tt_str key, struct tt_str text,
                          struct tt_err *err) TT_MUST_USE;
/* Checks that the object `text`, which a user supplies, leaves room for what the control plane
 * writes. Returns TT_ETOOLARGE if its size or its number of values exceeds both the clients' limit
 * and that of the stored object. Uses the version, the sealer and the arena of `writer`. */
int tt_capacity_check_object(const struct tt_admission *writer, struct tt_str key,
                             struct tt_str text, struct tt_err *err) TT_MUST_USE;
/* Returns the number of objects of list->resource in list->ns, or in all namespaces if that is
 * empty. Returns 0 if `list` has no valid key, because no such object can be stored. */
uint64_t tt_object_count(const struct tt_version *version, const struct tt_object_ref *list);

#endif
