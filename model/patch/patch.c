/* Maps content types to patch types, applies a patch and decodes the result. */
#include "lib/json/patch.h"
#include "model/object/object.h"
#include "model/object/renames.h"
#include "model/patch/prune.h"
#include "model/patch/strategic.h"

enum { PATCHED_VALUES_MAX = 400000 };

static const struct {
    const char *content_type; /* without parameters; case-insensitive */
    enum tt_patch_type type;  /* STRATEGIC only if the kind supports it */
} types[] = {
    {"application/json-patch+json", TT_PATCH_JSON},
    {"application/merge-patch+json", TT_PATCH_MERGE_JSON},
    {"application/strategic-merge-patch+json", TT_PATCH_STRATEGIC},
    {"application/apply-patch+yaml", TT_PATCH_APPLY},
    {"application/apply-patch+json", TT_PATCH_APPLY},
};

int tt_patch_type_parse(const struct tt_kind *kind, struct tt_str content_type,
                        enum tt_patch_type *ret_type, struct tt_err *err)
{
    ptrdiff_t end = tt_str_find(content_type, ';');
    struct tt_str name =
        tt_str_trim(end >= 0 ? tt_str_head(content_type, (size_t)end) : content_type);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (tt_str_eq_nocase(name, tt_str_c(types[i].content_type)) &&
            (types[i].type != TT_PATCH_STRATEGIC || kind->has_strategic)) {
            *ret_type = types[i].type;
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EMEDIATYPE,
                   "the body of the request was in an unknown format - accepted media types "
                   "include: application/json-patch+json, application/merge-patch+json, "
                   "application/apply-patch+yaml%s",
                   kind->has_strategic ? ", application/strategic-merge-patch+json" : "");
}

/* Applies a JSON patch. If that fails, its paths or test values may use the former spelling, so the
 * patch is retried on the object in that spelling. */
static int json_patch(struct tt_object *object, yyjson_mut_val *patch, struct tt_err *err)
{
    bool may_retry = tt_renames_affect(object->kind);
    yyjson_mut_val *former = may_retry ? tt_json_copy_values(object->doc, object->root) : NULL;
    yyjson_mut_val *retry = may_retry ? tt_json_copy_values(object->doc, patch) : NULL;
    int r = tt_json_patch(object->doc, object->root, patch, &object->root, err);
    if (r == TT_OK || former == NULL || retry == NULL) {
        return r;
    }
    tt_renames_convert(former, TT_SPELLING_STORED);
    if (tt_json_patch(object->doc, former, retry, &former, NULL) != TT_OK) {
        return r;
    }
    if (err != NULL) {
        tt_err_init(err);
    }
    object->root = former;
    return TT_OK;
}

int tt_object_patch(struct tt_object *original, enum tt_patch_type type, struct tt_str patch,
                    enum tt_field_validation validation, struct tt_issues *ret_issues,
                    struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_issues ignored;
    tt_issues_init(&ignored, original->arena);
    int r = tt_json_parse(original->arena, patch, TT_JSON_DUPLICATES_REPORT,
                          validation == TT_FIELDS_IGNORE ? &ignored : ret_issues, &doc, err);
    if (r < 0) {
        return r;
    }
    if (validation == TT_FIELDS_STRICT) {
        tt_object_prune(original);
    }
    yyjson_mut_val *body = yyjson_mut_doc_get_root(doc);
    switch (type) {
    case TT_PATCH_JSON:
        r = json_patch(original, body, err);
        break;
    case TT_PATCH_MERGE_JSON:
        tt_renames_convert_patch(original->kind, original->arena, body);
        r = tt_json_merge_patch(original->doc, original->root, body, &original->root, err);
        break;
    case TT_PATCH_STRATEGIC:
        tt_renames_convert_patch(original->kind, original->arena, body);
        size_t work; /* unused: the limit of a single merge suffices */
        r = tt_strategic_merge(original->kind->type, original->doc, original->root, body, &work,
                               err);
        break;
    case TT_PATCH_APPLY:
        return TT_FAIL(err, TT_EBADREQUEST, "an apply patch requires a field manager");
    }
    if (r == TT_OK) {
        r = tt_json_check(original->root, PATCHED_VALUES_MAX, err);
    }
    return r == TT_OK ? tt_object_adopt(original, validation, ret_issues, err) : r;
}
