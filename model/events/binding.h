/* The HTTP protocol binding of CloudEvents 1.0: converts requests to events and events to requests.
 *
 * Ownership: results live in the arena or in the caller's buffers.
 * Thread: any.
 * Errors: as in event.h, and TT_EMEDIATYPE for an unsupported event format. */
#ifndef MODEL_EVENTS_BINDING_H
#define MODEL_EVENTS_BINDING_H

#include "model/events/event.h"

/* A header whose name is in lower case. */
struct tt_event_header {
    struct tt_str name, value;
};
struct tt_event_message {
    struct tt_str content_type;
    const struct tt_event_header *headers; /* those that do not start with "ce-" are ignored */
    size_t header_count;
    struct tt_str body;
};
/* Validates the events of a request in binary, structured or batch mode, and appends them to
 * `records` as tt_event_encode does. Stores their number in *ret_count. One invalid event fails the
 * whole batch; `records` then holds the preceding events and must be discarded. */
int tt_event_read_message(struct tt_arena *arena, const struct tt_event_message *message,
                          struct tt_str publisher, struct tt_buf *records, size_t *ret_count,
                          struct tt_err *err) TT_MUST_USE;
/* Appends the attributes of a stored event to `headers` as the lines of binary mode, each "ce-NAME:
 * VALUE" and CRLF, with the value percent-encoded. Omits datacontenttype. */
void tt_event_write_headers(yyjson_mut_val *event, struct tt_buf *headers);
/* Appends the data of a stored event to `body`, decoding data_base64. Returns the borrowed
 * datacontenttype, which defaults to application/json if the event has `data` and otherwise to
 * application/octet-stream. */
struct tt_str tt_event_write_data(yyjson_mut_val *event, struct tt_buf *body);

#endif
