/* Reads the row of the resource's last provider operation, as reconciler/terraform/terraform.h
 * describes it. Without a row or a value, the attributes stay unknown and the Stack waits. */
#include "model/stack/sensitive.h"

#include "model/stack/evaluate.h"

#define TERRAFORM_GROUP "terraform.tutti.dev"

bool tt_path_is_sensitive(const struct tt_kind *kind, struct tt_str path)
{
    bool is_status =
        tt_str_eq_c(kind->group, TERRAFORM_GROUP) && tt_str_starts(path, TT_STR("status"));
    yyjson_mut_val *schema = is_status ? kind->schema : NULL;
    struct tt_str member;
    while (schema != NULL && tt_path_next(&path, &member)) {
        yyjson_mut_val *next = tt_json_member(yyjson_mut_obj_get(schema, "properties"), member);
        next = next != NULL ? next : yyjson_mut_obj_get(schema, "items");
        schema = next != NULL ? next : yyjson_mut_obj_get(schema, "additionalProperties");
        if (yyjson_mut_equals_str(yyjson_mut_obj_get(schema, "format"), "password")) {
            return true;
        }
    }
    return false;
}

/* Decrypts the sensitive attributes of the object with this uid. *ret is NULL if there are none. */
static int read_attributes(const struct tt_stack_world *world, struct tt_str uid, yyjson_val **ret,
                           struct tt_err *err)
{
    const char *key = tt_arena_printf(world->arena, "t/effects/%.*s.run", TT_STR_ARG(uid));
    const struct tt_item *row = key != NULL ? tt_version_get(world->version, tt_str_c(key)) : NULL;
    yyjson_doc *doc = NULL;
    *ret = NULL;
    int r = row != NULL ? tt_json_read(world->arena, row->value.bytes, &doc, err) : TT_OK;
    yyjson_val *run = yyjson_doc_get_root(doc), *result = yyjson_obj_get(run, "result");
    struct tt_str text = tt_json_get_str(
        yyjson_is_obj(result) ? result : yyjson_obj_get(run, "request"), "sensitive");
    if (r != TT_OK || text.len == 0) {
        return r;
    }
    char *bytes = tt_arena_alloc(world->arena, text.len);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(text, bytes, text.len) : -1;
    const struct tt_item item = {
        .key = row->key, .value = {.codec = TT_CODEC_SEALED, .bytes = tt_str(bytes, (size_t)size)}};
    if (size < 0 || !world->text(world->ctx, &item, world->arena, &text)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt the sensitive attributes in %s", key);
    }
    r = tt_json_read(world->arena, text, &doc, err);
    *ret = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

static int merge(const struct tt_stack_world *world, yyjson_val *sensitive, yyjson_val **root,
                 struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    yyjson_val *key, *value;
    yyjson_alc alc;
    size_t i, n;
    int r = tt_json_mutable(world->arena, *root, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *attributes = tt_json_mut_get(yyjson_mut_doc_get_root(doc), "status.attributes");
    yyjson_obj_foreach(sensitive, i, n, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        if (!tt_str_starts(tt_json_mut_str_of(tt_json_member(attributes, name)),
                           TT_STR(TT_UNKNOWN)) &&
            !tt_json_put(doc, attributes, name, yyjson_val_mut_copy(doc, value))) {
            return TT_TOO_LARGE(err, "the stack");
        }
    }
    tt_json_alc(world->arena, &alc);
    *root = yyjson_doc_get_root(yyjson_mut_doc_imut_copy(doc, &alc));
    return *root != NULL ? TT_OK : TT_TOO_LARGE(err, "the stack");
}

int tt_sensitive_reveal(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                        yyjson_val **root, struct tt_err *err)
{
    /* Whether a Secret would change reveals something about the value. */
    const struct tt_object_ref secrets = {TT_STR(""), TT_STR("secrets"), ref->ns, TT_STR("")};
    const struct tt_item *item = NULL;
    yyjson_val *stored = NULL, *sensitive = NULL;
    if (!tt_str_eq_c(ref->group, TERRAFORM_GROUP) ||
        tt_json_get(*root, "status.sensitiveVersion") == NULL ||
        !yyjson_is_obj(tt_json_get(*root, "status.attributes")) ||
        tt_graph_find_object(world->graph, ref) == NULL ||
        tt_world_may_read(world, &secrets, NULL) != TT_OK) {
        return TT_OK;
    }
    size_t used = tt_arena_used(world->arena);
    /* The uid of a planned object is user input. */
    int r = tt_world_get(world, ref, &item, &stored, err);
    if (r == TT_OK && stored != NULL) {
        r = read_attributes(world, tt_json_get_str(stored, "metadata.uid"), &sensitive, err);
    }
    if (r == TT_OK && sensitive != NULL) {
        r = merge(world, sensitive, root, err);
    }
    /* Each reference repeats this work, and the row can be much larger than the object. */
    return r != TT_OK ? r
                      : tt_work_charge(world->read_size, tt_arena_used(world->arena) - used, err);
}
