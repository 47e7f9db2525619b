/* What is wrong with one object, and which other object that hinges on: one link of the chain that
 * tuttictl why follows. Pure: JSON in, a sentence out.
 *
 * Ownership: the cause owns its text; names borrow from the objects. Thread: one. Errors: none. */
#ifndef CTL_OBJECTS_CAUSE_H
#define CTL_OBJECTS_CAUSE_H

#include <yyjson.h>

#include "base/buf.h"

struct ctl_object_id {
    struct tt_str api_version; /* "": whichever has this kind */
    struct tt_str kind;        /* "": there is no object */
    struct tt_str ns;          /* "" for what has none */
    struct tt_str name;        /* of the object */
};
struct ctl_cause {
    struct tt_buf text;        /* what is wrong; empty: nothing */
    struct ctl_object_id next; /* the object that it hinges on */
    size_t more;               /* others that are like that one */
};
void ctl_cause_init(struct ctl_cause *cause);
void ctl_cause_fini(struct ctl_cause *cause);
/* related: the list that ctl_describe_related names for the object; NULL: unknown. */
void ctl_cause_find(yyjson_val *object, yyjson_val *related, struct ctl_cause *cause);
/* What a stack says of an object, which may not be there; false: the stack does not list it. */
bool ctl_cause_ask_stack(yyjson_val *stack, const struct ctl_object_id *id,
                         struct ctl_cause *cause);

#endif
