/* An unknown field of a built-in kind comes from a later release, and must not be erased. */
#include "model/crd/prune.h"

void tt_crd_prune(struct tt_object *object)
{
    struct tt_issues ignored;
    tt_issues_init(&ignored, object->arena);
    if (object->kind->schema != NULL) {
        /* The merge can correct a value of the wrong type, and its result is checked again. */
        TT_IGNORE(tt_object_adopt(object, TT_FIELDS_IGNORE, &ignored, NULL));
    }
}
