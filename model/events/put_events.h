/* Converts the entries of EventBridge's PutEvents to CloudEvents, for the API operation and the
 * workflow task. An event bus is a Topic. As in EventBridge, each entry succeeds or fails alone.
 *
 * Ownership: everything lives in the arena of the document.
 * Thread: the document's.
 * Errors: as documented. Messages have EventBridge's wording where it is known. */
#ifndef MODEL_EVENTS_PUT_EVENTS_H
#define MODEL_EVENTS_PUT_EVENTS_H

#include "model/events/event.h"

enum { TT_PUT_ENTRIES_MAX = 10, TT_PUT_TOPIC_SIZE = 64 };

struct tt_put_entry {
    char topic_name[TT_PUT_TOPIC_SIZE];
    struct tt_str topic;   /* in topic_name */
    yyjson_mut_val *event; /* valid for tt_event_encode, unless `code` is set */
    const char *code;      /* static; ErrorCode of a failed entry, or NULL */
    struct tt_str message; /* ErrorMessage */
    bool is_taken;         /* it belongs to the current or an earlier batch */
};
struct tt_put_events {
    struct tt_arena *arena; /* borrowed */
    yyjson_mut_doc *doc;    /* borrowed */
    uint64_t now_ms;        /* the default Time */
    uint64_t seed;          /* for the IDs; unique to the request */
    int64_t hops;
    yyjson_val *resources; /* added to the Resources of each entry; may be NULL */
    bool accepts_values;   /* Detail may be a JSON value instead of its text */
    struct tt_put_entry entries[TT_PUT_ENTRIES_MAX];
    size_t count;
    struct tt_str topic; /* of the current batch */
};
/* Returns the name of the Topic for an entry's EventBusName, a name or an ARN, in `ret_name`, or ""
 * if no Topic can have it. Letters become lower case, and '_' and '.' become '-'. An entry without
 * EventBusName yields "default". */
struct tt_str tt_put_entry_topic(yyjson_val *entry, char ret_name[TT_PUT_TOPIC_SIZE]);
/* Fills put->entries from a request, and sets `code` in each invalid entry. Returns TT_EINVALID if
 * the request has no entries, more than TT_PUT_ENTRIES_MAX, or exceeds a size limit. */
int tt_put_events_parse(struct tt_put_events *put, yyjson_val *request,
                        struct tt_err *err) TT_MUST_USE;
/* Starts the next batch, which has all valid entries for one Topic, and sets put->topic. Returns
 * false if there is none. */
bool tt_put_events_next(struct tt_put_events *put);
/* Reports whether an entry belongs to the current batch: it is for put->topic and has not
 * failed. */
bool tt_put_events_in_batch(const struct tt_put_events *put, const struct tt_put_entry *entry);
/* Fails the entries of the current batch. `code` is static, and `message` is copied. */
void tt_put_events_fail(struct tt_put_events *put, const char *code, struct tt_str message);
/* Returns the PutEvents response: FailedEntryCount, and for each entry its ErrorCode and
 * ErrorMessage if `code` is set, or else its EventId. Returns NULL if the arena is full. */
yyjson_mut_val *tt_put_events_response(const struct tt_put_events *put);

#endif
