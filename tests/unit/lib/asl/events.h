/* The history of an execution beside one that was recorded from Step Functions.
 *
 * Recordings name what differs each time: "<uuid:1>" and some words stand for any value, a string
 * that holds JSON is shown as that JSON, and events of branches that ran side by side have the id 0
 * and stand in no order.
 *
 * Ownership: borrows; what is told lies in the arena. Thread: one. Errors: "" when nothing differs,
 * else the first difference. */
#ifndef TESTS_UNIT_LIB_ASL_EVENTS_H
#define TESTS_UNIT_LIB_ASL_EVENTS_H

#include "lib/asl/asl.h"

enum { EVENTS_MAX = 20000 };

struct events {
    struct tt_arena *arena;     /* of the case */
    struct tt_asl_event *items; /* in order; NULL: none yet */
    size_t count;               /* of items */
};
void events_add(struct events *events, const struct tt_asl_event *items, size_t count);

/* The whole of them: their order, what each follows from, and their details. */
const char *events_differ(const struct events *events, yyjson_mut_val *recorded);
/* Only their types. */
const char *events_differ_in_type(const struct events *events, yyjson_mut_val *types);

/* With placeholders. */
bool events_same_value(struct tt_arena *arena, yyjson_mut_val *recorded, yyjson_mut_val *found);

#endif
