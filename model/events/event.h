/* The stored form of an event: one CloudEvent 1.0 in the JSON event format, compact and validated,
 * as a record of a stream (store/stream.h). The server sets the attributes that are named below.
 *
 * Ownership: documents live in the caller's arena.
 * Thread: any.
 * Errors: TT_EBADREQUEST for a malformed event; TT_ETOOLARGE if it exceeds a limit. */
#ifndef MODEL_EVENTS_EVENT_H
#define MODEL_EVENTS_EVENT_H

#include "lib/json/json.h"
#include "store/stream.h"

#define TT_EVENTS_GROUP "events.tutti.dev"

#define TT_EVENT_PUBLISHER "tuttipublisher" /* stored: the user who published the event */
#define TT_EVENT_HOPS      "tuttihops"      /* the number of deliveries that led to the event */
#define TT_EVENT_OFFSET    "tuttioffset"   /* in a delivery or a dead letter: offset in the Topic */
#define TT_EVENT_REPLAY    "tuttireplay"   /* in a delivery: true if replayed or redriven */
#define TT_EVENT_ERROR     "tuttierror"    /* in a dead letter: the reason */
#define TT_EVENT_ATTEMPTS  "tuttiattempts" /* in a dead letter */
/* The annotation of an Execution that has the hop count of the event that started it. */
#define TT_EVENT_HOPS_ANNOTATION TT_EVENTS_GROUP "/hops"

enum {
    TT_EVENT_SIZE_MAX = 256 << 10, /* bytes of JSON, without the server's attributes */
    TT_EVENT_ATTRIBUTES_MAX = 32,
    TT_EVENT_ATTRIBUTES_SIZE_MAX = 4096, /* names and values */
    TT_EVENT_DEPTH_MAX = 48,
    TT_EVENT_HOPS_MAX = 16, /* an event with this count becomes a dead letter */
};

/* Validates `event`, a CloudEvent in the JSON format, and appends it to `records` as a stream
 * record whose ID is a hash of `source` and `id`, so the store drops a repeated event. Omits null
 * members and attributes that start with "tutti", except TT_EVENT_HOPS, and adds `publisher`.
 * Leaves `records` unchanged if the event is invalid, and returns TT_ETOOLARGE if `records` is
 * full. */
int tt_event_encode(struct tt_buf *records, yyjson_mut_val *event, struct tt_str publisher,
                    struct tt_err *err) TT_MUST_USE;
/* Acts like tt_event_encode, but gives the record a derived ID (ADR 0627). The caller must publish
 * `source` and `id` only once, and must choose them again if it repeats that after a restore. */
int tt_event_encode_derived(struct tt_buf *records, yyjson_mut_val *event, struct tt_str publisher,
                            struct tt_err *err) TT_MUST_USE;
/* Converts a hash to a derived record ID, which is even and not 0. A client's records have odd
 * IDs, so it can neither imitate nor suppress a derived one. */
uint64_t tt_event_derived_id(uint64_t hash);
/* Parses a stored event into a document. */
int tt_event_decode(struct tt_arena *arena, const struct tt_stream_record *record,
                    yyjson_mut_doc **ret_doc, struct tt_err *err) TT_MUST_USE;
/* Returns the hop count of an event, 0 if it has none, or -1 if it is not an integer. */
int64_t tt_event_hops(yyjson_mut_val *event);
/* Returns the event in the envelope of EventBridge, in `doc`, or NULL if the arena is full.
 * `time_ms` is its Unix time if it has no `time` attribute. The account and the region are fixed
 * placeholders. */
yyjson_mut_val *tt_event_to_eventbridge(yyjson_mut_doc *doc, yyjson_mut_val *event,
                                        uint64_t time_ms);
/* Reports whether a media type, ignoring case and parameters, ends in "/json" or "+json" or is
 * empty. */
bool tt_event_is_json_type(struct tt_str media_type);
/* Reports whether a member of an event is `data` or `data_base64`, and so not an attribute. */
bool tt_event_is_data(struct tt_str name);

#endif
