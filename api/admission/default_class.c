/* Selects the default class for an Ingress or PersistentVolumeClaim that specifies none. If several
 * classes are marked as default, the newest wins, and ties are broken by name. */
#include "api/admission/context.h"

struct choice {
    struct tt_admission *admission; /* borrowed */
    const char *annotation;         /* annotation that marks the default class */
    struct tt_str name;             /* best class so far; "" if none */
    struct tt_str created;          /* its creationTimestamp; sorts as text */
};

static int visit_class(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct choice *choice = ctx;
    yyjson_val *class;
    if (tt_str_find_str(item->value.bytes, tt_str_c(choice->annotation)) < 0) {
        return TT_OK;
    }
    int r = admission_read(choice->admission, item, &class, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *mark =
        yyjson_obj_get(tt_json_get(class, "metadata.annotations"), choice->annotation);
    struct tt_str created = tt_json_get_str(class, "metadata.creationTimestamp");
    if (tt_str_eq_c(tt_json_str_of(mark), "true") &&
        (choice->name.len == 0 || tt_str_cmp(created, choice->created) > 0)) {
        choice->name = tt_json_get_str(class, "metadata.name");
        choice->created = created;
    }
    return TT_OK;
}

int admission_default_class(struct tt_admission *admission, const struct tt_object_ref *classes,
                            const char *annotation, struct tt_str *ret_name, struct tt_err *err)
{
    struct choice choice = {.admission = admission, .annotation = annotation, .name = TT_STR("")};
    int r = admission_each(admission, classes, visit_class, &choice, err);
    *ret_name = choice.name;
    return r;
}
