/* Compares the history of an execution with one recorded from Step Functions.
 *
 * Recordings are normalized: "<uuid:1>" and certain words match any value, a string that contains
 * JSON appears as that JSON, and events of concurrent branches have ID 0 and are unordered.
 *
 * Ownership: arguments are borrowed; returned descriptions are allocated in the arena.
 * Thread: single-threaded.
 * Errors: comparisons return "" on a match and otherwise describe the first difference. */
#ifndef TESTS_UNIT_LIB_ASL_EVENTS_H
#define TESTS_UNIT_LIB_ASL_EVENTS_H

#include "lib/asl/asl.h"

enum { EVENTS_MAX = 20000 };

struct events {
    struct tt_arena *arena;     /* the case's arena */
    struct tt_asl_event *items; /* in order; NULL until the first event */
    size_t count;
};
void events_add(struct events *events, const struct tt_asl_event *items, size_t count);

/* Compares the events with the recording: their order, previous event IDs and details. */
const char *events_differ(const struct events *events, yyjson_mut_val *recorded);
/* Compares only the event types with the array `types`. */
const char *events_differ_in_type(const struct events *events, yyjson_mut_val *types);

/* Reports whether `found` equals `recorded`, whose placeholders match any value. */
bool events_same_value(struct tt_arena *arena, yyjson_mut_val *recorded, yyjson_mut_val *found);

#endif
