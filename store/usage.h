/* Accounts for the memory that the rows use, in total and per namespace, and holds the limits that
 * writers check before they propose (api/admission/capacity.h). The totals are derived from the
 * rows as they are applied or restored, in O(1) each. They are local to this server and never
 * influence the replicated state.
 *
 * The readers take a version only to reach its store, which must still exist. They return the
 * latest applied totals, which may be newer than that version.
 *
 * Ownership: the store owns the totals.
 * Thread: any, except for the store_usage_ functions, which are the writer's.
 * Errors: none. */
#ifndef STORE_USAGE_H
#define STORE_USAGE_H

#include "store/version.h"

/* The verb of a transaction that is accepted even when disk space is low, because deletions or
 * the liveness of nodes depend on it. */
#define TT_TXN_VERB_ESSENTIAL "essential"
/* The verb of such a transaction from a controller, if a tenant can cause it repeatedly. While disk
 * space is low, the leader limits their rate (ADR 0890). Earlier releases reject them then, so only
 * the leader itself may propose one. */
#define TT_TXN_VERB_METERED "metered"

/* In bytes; 0 is unlimited, as in a new store. */
struct tt_store_limits {
    uint64_t total;
    uint64_t per_namespace; /* the default share */
};
void tt_store_set_limits(struct tt_store *store, struct tt_store_limits limits);
struct tt_store_limits tt_usage_limits(const struct tt_version *version);
/* Sets the bytes of usage that do not count toward the total limit (tt_capacity_excess). */
void tt_store_set_excess(struct tt_store *store, uint64_t bytes);
/* Sets the size of this server's data file system in bytes; 0 is unknown, as in a new store. */
void tt_store_set_disk_size(struct tt_store *store, uint64_t bytes);
uint64_t tt_usage_disk_size(const struct tt_version *version);

/* Returns the estimated bytes of memory for a row whose value of `value_size` bytes is in memory,
 * including its entries in the store's tree and in the controllers' caches. */
uint64_t tt_usage_of_row(struct tt_str key, size_t value_size);
/* Returns the estimated bytes of memory that a stored item counts towards the limits:
 * tt_usage_of_row for its key and value, with one eighth of the value's size if that is on disk.
 * That reduces the usage of an object by at most 1 KiB (ADR 0908). */
uint64_t tt_usage_of_item(const struct tt_item *item);
/* Returns the namespace whose usage includes a row, borrowed from the arguments, or "" if none. For
 * an object ("o/...") it is the namespace in the key, and for a Delivery the part of its name
 * before the first '.'. For any other row it is value->key_id, or "" if the value is encrypted
 * (TT_CODEC_SEALED). */
struct tt_str tt_usage_namespace_of(struct tt_str key, const struct tt_value *value);

uint64_t tt_usage_total(const struct tt_version *version);
/* Returns tt_usage_total without the excess. */
uint64_t tt_usage_counted(const struct tt_version *version);
uint64_t tt_usage_in(const struct tt_version *version, struct tt_str ns);
/* Appends the name of each namespace that has rows to `names`, each followed by a newline. */
void tt_usage_namespaces(const struct tt_version *version, struct tt_buf *names);

struct store_usage;
struct store_usage *store_usage_new(void);
void store_usage_free(struct store_usage *usage);
/* Sets all totals to zero and keeps the limits. */
void store_usage_clear(struct store_usage *usage);
void store_usage_add(struct store_usage *usage, const struct tt_item *item);
void store_usage_remove(struct store_usage *usage, const struct tt_item *item);
uint64_t store_usage_limit(const struct store_usage *usage);

#endif
