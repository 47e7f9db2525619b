/* The desired and live objects are merged as in `tuttictl apply`: fields that the hub sets win,
 * fields that it no longer sets are removed, and all others belong to the site's controllers and
 * users.
 *
 * Site-owned fields are included only on creation. They are stripped from both the desired and the
 * last-applied state, so later merges leave them unchanged.
 *
 * The hub owns the data of ConfigMaps and Secrets as a whole. That avoids a last-applied
 * annotation, which would duplicate all of the data. */
#include "agent/site/deliver_decide.h"

#include "model/kinds/core/normalize.h"
#include "model/kinds/site/placed.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"

static const char *const data_fields[] = {"data", "binaryData"};
enum { DATA_FIELDS = sizeof data_fields / sizeof data_fields[0] };

static bool is_data(const struct tt_kind *kind)
{
    return tt_type_field(kind->type, tt_str_c(data_fields[0])) != NULL;
}

static bool mark(yyjson_mut_doc *doc, yyjson_mut_val *object, const char *field, const char *name,
                 struct tt_str value)
{
    yyjson_mut_val *marks = tt_json_mut_get(object, field);
    if (marks == NULL) {
        marks = yyjson_mut_obj(doc);
        if (marks == NULL || !tt_json_set(doc, object, field, marks)) {
            return false;
        }
    }
    return tt_json_put_str(doc, marks, tt_str_c(name), value);
}

static void hand_over(const struct deliver_situation *is, yyjson_mut_val *object)
{
    yyjson_val *field;
    size_t index, count;
    yyjson_arr_foreach(is->local, index, count, field)
    {
        if (tt_str_starts(tt_json_str_of(field), TT_STR("spec."))) {
            (void)tt_json_remove_path(object, yyjson_get_str(field)); /* may be absent */
        }
    }
}

/* Sets the initial values of the site-owned fields in a new object. */
static bool put_back(const struct deliver_situation *is, yyjson_mut_doc *doc)
{
    yyjson_val *field;
    size_t index, count;
    bool ok = true;
    yyjson_arr_foreach(is->local, index, count, field)
    {
        const char *name = yyjson_get_str(field);
        yyjson_val *value = name != NULL ? tt_json_get(is->wish, name) : NULL;
        ok = ok && (value == NULL || tt_json_set(doc, yyjson_mut_doc_get_root(doc), name,
                                                 yyjson_val_mut_copy(doc, value)));
    }
    return ok;
}

static int prepare(const struct deliver_situation *is, yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    int r = tt_json_mutable(is->arena, is->wish, ret_doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *object = yyjson_mut_doc_get_root(*ret_doc);
    if (!mark(*ret_doc, object, "metadata.annotations", TT_PLACED_BY, is->owner) ||
        !mark(*ret_doc, object, "metadata.labels", DELIVER_LABEL, TT_STR("true"))) {
        return TT_TOO_LARGE(err, "the object");
    }
    hand_over(is, object);
    return is_data(is->kind) ? TT_OK : tt_applied_set(*ret_doc, object, err);
}

static int make(const struct deliver_situation *is, yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    int r = prepare(is, ret_doc, err);
    return r == TT_OK && !put_back(is, *ret_doc) ? TT_TOO_LARGE(err, "the object") : r;
}

static int merge(const struct deliver_situation *is, yyjson_mut_doc *live_doc,
                 yyjson_mut_doc *wish_doc, yyjson_mut_val **ret_merged, struct tt_err *err)
{
    yyjson_mut_val *live = yyjson_mut_doc_get_root(live_doc);
    yyjson_mut_val *wish = yyjson_mut_doc_get_root(wish_doc);
    yyjson_mut_val *last = NULL;
    tt_applied_get(is->arena, live, &last);
    hand_over(is, last);
    bool ok = tt_object_fold(is->kind, live_doc, live) &&
              tt_object_fold(is->kind, live_doc, last) && tt_object_fold(is->kind, wish_doc, wish);
    yyjson_mut_doc *doc = tt_json_new(is->arena);
    yyjson_mut_val *merged = doc != NULL && ok ? tt_json_copy(doc, live) : NULL;
    if (merged == NULL) {
        return TT_TOO_LARGE(err, "the object");
    }
    for (size_t i = 0; i < DATA_FIELDS && is_data(is->kind); i++) {
        (void)tt_json_remove(merged, tt_str_c(data_fields[i])); /* may be absent */
    }
    *ret_merged = merged;
    return tt_applied_merge(is->kind->type, doc, merged, last, wish, err);
}

int deliver_decide(const struct deliver_situation *is, enum deliver_action *ret_action,
                   yyjson_mut_val **ret_body, struct tt_err *err)
{
    yyjson_mut_doc *wish = NULL, *live = NULL;
    yyjson_mut_val *merged = NULL;
    if (is->live.len == 0) {
        int r = is->is_removal ? TT_OK : make(is, &wish, err);
        if (r == TT_OK) {
            *ret_action = is->is_removal ? DELIVER_GONE : DELIVER_CREATE;
            *ret_body = wish != NULL ? yyjson_mut_doc_get_root(wish) : NULL;
        }
        return r;
    }
    int r = tt_json_parse(is->arena, is->live, TT_JSON_DUPLICATES_REFUSE, NULL, &live, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *object = yyjson_mut_doc_get_root(live);
    tt_renames_convert(object, TT_SPELLING_CURRENT);
    yyjson_mut_val *owner =
        tt_json_member(tt_json_mut_get(object, "metadata.annotations"), TT_STR(TT_PLACED_BY));
    if (!tt_str_eq(tt_json_mut_str_of(owner), is->owner)) {
        *ret_action = is->is_removal ? DELIVER_GONE : DELIVER_FOREIGN;
        return TT_OK;
    }
    if (is->is_removal) {
        *ret_action = DELIVER_DELETE;
        return TT_OK;
    }
    r = prepare(is, &wish, err);
    r = r == TT_OK ? merge(is, live, wish, &merged, err) : r;
    if (r == TT_OK) {
        *ret_action = tt_json_equal(merged, object) ? DELIVER_NOTHING : DELIVER_REPLACE;
        *ret_body = merged;
    }
    return r;
}
