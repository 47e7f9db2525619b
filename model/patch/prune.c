/* An unknown field of a built-in kind comes from a later release, and must not be erased. Such a
 * release can write a status field to any object, which must stay editable after a rollback.
 *
 * Type errors are ignored: the merge can correct the value, and its result is checked again. */
#include "model/patch/prune.h"

#include "model/object/decode.h"

static void prune_status(struct tt_object *object)
{
    const struct tt_field *field = tt_type_field(object->kind->type, TT_STR("status"));
    yyjson_mut_val *status = yyjson_mut_obj_get(object->root, "status");
    struct decode ctx = {.doc = object->doc, .arena = object->arena};
    if (field != NULL && status != NULL) {
        TT_IGNORE(kinds_decode(&ctx, field->type, status));
    }
}

void tt_object_prune(struct tt_object *object)
{
    struct tt_issues ignored;
    tt_issues_init(&ignored, object->arena);
    if (object->kind->schema != NULL) {
        TT_IGNORE(tt_object_adopt(object, TT_FIELDS_IGNORE, &ignored, NULL));
    } else if (object->kind->has_status) {
        prune_status(object);
    }
}
