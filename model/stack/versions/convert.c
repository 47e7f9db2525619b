/* Versions differ by a storage alias, by a conversion webhook, or only in apiVersion. */
#include "model/stack/versions/convert.h"

#include "model/crd/conversion.h"
#include "model/object/renames.h"
#include "model/object/storage_alias.h"

int tt_stack_convert_stored(const struct tt_stack_world *world, const struct tt_kind *kind,
                            const struct tt_item *item, yyjson_val **root, struct tt_err *err)
{
    if (kind->conversion == NULL) {
        *root = tt_versions_view(kind, world->arena, *root);
        return *root != NULL ? TT_OK : TT_TOO_LARGE(err, "the stack");
    }
    yyjson_doc *doc = NULL;
    struct tt_str text = item->value.bytes;
    uint32_t splice = item->value.splice;
    int r =
        world->convert != NULL ? world->convert(world->ctx, kind, world->arena, &text, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    text = tt_object_text(kind, world->arena, text, UINT64_MAX, &splice);
    if (text.len == 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot convert %.*s to %.*s", TT_STR_ARG(item->key),
                       TT_STR_ARG(kind->api_version));
    }
    r = tt_renames_read(world->arena, text, &doc, err);
    *root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

yyjson_mut_val *tt_stack_convert_applied(const struct tt_stack_world *world,
                                         const struct tt_object *old, yyjson_mut_val *last)
{
    struct tt_str version = tt_json_mut_get_str(last, "apiVersion");
    const struct tt_kind *to = old->kind;
    if (version.len == 0 || tt_str_eq(version, to->api_version)) {
        return last;
    }
    const struct tt_kind *from = tt_kinds_kind(world->graph->kinds, version, to->kind);
    if (from == NULL || tt_kind_stored(from) != tt_kind_stored(to)) {
        return last;
    }
    struct tt_object copy = {
        .kind = from, .arena = old->arena, .doc = old->doc, .root = tt_json_copy(old->doc, last)};
    struct tt_issues issues;
    tt_issues_init(&issues, old->arena);
    /* Any writer of the object can set the annotation, and the conversions expect valid types. */
    bool ok =
        copy.root != NULL && tt_object_adopt(&copy, TT_FIELDS_IGNORE, &issues, NULL) == TT_OK &&
        (from->alias == NULL || tt_storage_alias_to_stored(from->alias, copy.doc, copy.root)) &&
        (to->alias == NULL || tt_storage_alias_from_stored(to->alias, copy.doc, copy.root));
    return ok ? copy.root : last;
}

bool tt_stack_convert_equal(const struct tt_object *object, const struct tt_object *old)
{
    bool is_equal = tt_object_equal(object, old);
    if (is_equal || object->kind->alias == NULL) {
        return is_equal;
    }
    /* An alias can carry fields as JSON in annotations, which storing reformats and defaults. */
    struct tt_object stored;
    uint32_t splice;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    return tt_object_encode(object, &text, &splice, NULL) == TT_OK &&
           tt_object_stored(object->kind, object->arena, tt_buf_view(&text), 0, &stored, NULL) ==
               TT_OK &&
           tt_object_equal(&stored, old);
}
