/* Records who chose the destination of a Terraform resource's Secrets. The controller sends each
 * new value of those Secrets there, so it checks that these users may still get them (ADR 0899).
 * The Infrastructure plugin authorizes the write itself. Clients cannot write these statuses. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/stack/provider/plan.h"

enum { EARLIER_MAX = 8 };

/* Records the writer even if the resource has no Secrets, because another user may add some. */
static int record_author(struct tt_admission *admission, struct tt_object *object,
                         struct tt_err *err)
{
    return admission_record_writer(admission, object, TT_SECRETS_AUTHOR, err);
}

/* Appends a copy of the record `earlier`, unless it names the same user as `author`. */
static bool add_earlier(const struct tt_admission *admission, struct tt_object *object,
                        yyjson_mut_val *all, yyjson_mut_val *author, yyjson_mut_val *earlier)
{
    bool is_same = tt_json_equal(yyjson_mut_obj_get(author, "username"),
                                 yyjson_mut_obj_get(earlier, "username")) &&
                   !admission_author_is_former(admission, object, earlier);
    if (is_same || yyjson_mut_arr_size(all) == EARLIER_MAX) {
        return true;
    }
    yyjson_mut_val *copy = tt_json_copy(object->doc, earlier);
    (void)yyjson_mut_obj_remove_key(copy, TT_SECRETS_EARLIER); /* may be absent */
    return yyjson_mut_arr_append(all, copy);
}

/* Lists the authors of `old`, newest first, in the record of the new author. */
static int keep_earlier(const struct tt_admission *admission, struct tt_object *object,
                        const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *author = tt_json_mut_get(object->root, TT_SECRETS_AUTHOR);
    yyjson_mut_val *previous = tt_json_mut_get(old->root, TT_SECRETS_AUTHOR);
    if (author == NULL || previous == NULL) {
        return TT_OK;
    }
    yyjson_mut_val *all = yyjson_mut_arr(object->doc);
    yyjson_mut_arr_iter others =
        yyjson_mut_arr_iter_with(yyjson_mut_obj_get(previous, TT_SECRETS_EARLIER));
    bool ok = all != NULL;
    for (yyjson_mut_val *one = previous; ok && one != NULL;
         one = yyjson_mut_arr_iter_next(&others)) {
        ok = add_earlier(admission, object, all, author, one);
    }
    return ok && (yyjson_mut_arr_size(all) == 0 ||
                  tt_json_put(object->doc, author, TT_STR(TT_SECRETS_EARLIER), all))
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}

static int update_author(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err)
{
    if (admission_has_takeover_token(admission, object, old)) {
        int r = admission_infrastructure_plugin.on_create(admission, object, err);
        return r == TT_OK ? record_author(admission, object, err) : r;
    }
    /* The controller writes the arguments of an imported resource on its own behalf. */
    bool has_writer = admission->subject != NULL || admission->deputy != NULL;
    if (!has_writer || tt_managed_is_same_destination(object->root, old->root)) {
        return admission_keep_field(object, old, TT_SECRETS_AUTHOR, err);
    }
    /* A tenant can cause a repair or a removal by another writer, who has not seen the rest. */
    int r = record_author(admission, object, err);
    return r != TT_OK || tt_managed_specifies_destination(
                             admission->arena, admission_manifest_text(admission, object, old),
                             object->root, tt_json_mut_get_str(old->root, "status.imported"))
               ? r
               : keep_earlier(admission, object, old, err);
}

const struct tt_admission_plugin admission_terraform_author_plugin = {
    .name = "TerraformAuthor",
    .resources = {ADMISSION_RESOURCE(TT_MANAGED_GROUP, "*")},
    .on_create = record_author,
    .on_update = update_author,
};
