/* The streams of Topics and of dead letters, and the limits on their sizes. A stream is named
 * NAMESPACE:RESOURCE:NAME:UID after its owner, so an object that is created again starts empty.
 *
 * Ownership: structs hold copies; operations borrow from the struct tt_topic_write.
 * Thread: any.
 * Errors: as documented. */
#ifndef MODEL_EVENTS_TOPIC_H
#define MODEL_EVENTS_TOPIC_H

#include "model/events/event.h"
#include "model/object/keys.h"

enum { TT_TOPIC_STREAM_SIZE = 192 };

/* A Topic, or the dead letters of a Subscription. */
struct tt_topic {
    const struct tt_item *item;        /* the owner; borrowed from the version */
    struct tt_object_ref ref;          /* borrowed from `item` */
    char stream[TT_TOPIC_STREAM_SIZE]; /* "" if the Topic does not exist */
    uint64_t size_max;                 /* bytes */
    uint64_t retention_ms;
    bool drops_oldest;
    bool is_forwarded_to; /* set by the caller: the events come from another Topic */
};
/* Finds the Topic `name`. Returns TT_ENOTFOUND, and zeroes *ret_topic, if it does not exist. */
int tt_topic_find(const struct tt_version *version, struct tt_str ns, struct tt_str name,
                  struct tt_topic *ret_topic, struct tt_err *err) TT_MUST_USE;
/* Returns the stream name and the limits for `item`, a stored Topic or Subscription. For a
 * Subscription, they describe its dead letters: at most 16 MiB, and the oldest are dropped. */
struct tt_topic tt_topic_of(const struct tt_item *item);
/* Splits a stream's name into its owner and the owner's UID. Returns false for another format. */
bool tt_topic_stream_parse(struct tt_str stream, struct tt_object_ref *ret_ref,
                           struct tt_str *ret_uid);
/* Reports whether the object that a stream is named after exists with the same UID. Also returns
 * true for a name in another format. */
bool tt_topic_stream_has_owner(const struct tt_version *version, struct tt_str stream);
/* Returns the size that a stream may have: its own limit, or less if its namespace is close to its
 * share of the cluster's space for events. */
uint64_t tt_topic_capacity(const struct tt_version *version, const struct tt_topic *topic);
/* Reports whether all streams together use over a quarter of the cluster's space for events, which
 * depends on the store's limit and the disk's size. Until then, no namespace has used half of its
 * share. */
bool tt_topic_space_is_scarce(const struct tt_version *version);

/* The operations that publish events. The transaction must also compare the Topic. */
struct tt_topic_write {
    struct tt_txn_op ops[2];
    size_t op_count;
    uint8_t trim[8];
};
/* Plans the append of `records`, which is borrowed, and the trim that makes room for it if the
 * Topic drops its oldest events. Returns TT_EBUSY if the Topic is full, TT_ETOOLARGE if the batch
 * exceeds half of the Topic's size_max, and TT_EFORBIDDEN before the cluster's upgrade is
 * finalized. */
int tt_topic_plan_append(const struct tt_version *version, const struct tt_topic *topic,
                         struct tt_str records, struct tt_topic_write *ret_write,
                         struct tt_err *err) TT_MUST_USE;
/* Converts a position in a stream to an offset: "earliest", "latest" (after the last event), an
 * offset, or an RFC 3339 time (the first event at or after it). Clamps the result between the
 * oldest retained event and "latest". Returns TT_EBADREQUEST for any other text. */
int tt_topic_position(const struct tt_version *version, const struct tt_topic *topic,
                      struct tt_str text, uint64_t *ret_offset, struct tt_err *err) TT_MUST_USE;

#endif
