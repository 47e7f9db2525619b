/* Orders Events by time.
 *
 * Ownership: results borrow from the Events.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_VIEW_EVENT_H
#define MODEL_VIEW_EVENT_H

#include "lib/json/json.h"

/* Returns the first of series.lastObservedTime, lastTimestamp, eventTime and
 * metadata.creationTimestamp that is set, as unvalidated text, or an empty string if none is. */
struct tt_str tt_event_time(yyjson_val *event);
/* Returns the most recent Event in the JSON array `events`, or NULL if it is empty. */
yyjson_val *tt_events_last(yyjson_val *events);

#endif
