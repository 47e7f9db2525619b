/* Stores the bindings in an array of fixed capacity, so that they can point to each other, and
 * indexes them by "SITE/TYPE/NAME". */
#include "reconciler/sites/binder.h"

#include "base/intmath.h"
#include "model/kinds/network/service_address.h"
#include "model/object/keys.h"
#include "model/stack/reference.h"
#include "reconciler/sites/manifest.h"

bool binder_init(struct binder *binder, const struct placement_input *input, struct tt_err *err)
{
    *binder = (struct binder){.in = input, .err = err};
    binder->bindings.items =
        tt_arena_alloc(input->lists, PLACEMENT_BINDINGS_MAX * sizeof *binder->bindings.items);
    if (binder->bindings.items == NULL) {
        return false;
    }
    binder->latest = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    tt_buf_init(&binder->key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    return true;
}

void binder_fini(struct binder *binder)
{
    tt_map_free(binder->latest);
    tt_buf_fini(&binder->key);
}

struct placement_binding *binder_find(struct binder *binder, struct tt_str site, const char *type,
                                      struct tt_str name)
{
    tt_buf_reset(&binder->key);
    tt_buf_printf(&binder->key, "%.*s/%s/%.*s", TT_STR_ARG(site), type, TT_STR_ARG(name));
    return tt_map_get(binder->latest, tt_buf_view(&binder->key));
}

const struct tt_kind *binder_kind(const struct tt_kinds *kinds,
                                  const struct placement_binding *binding)
{
    return tt_kinds_kind(kinds, tt_json_mut_get_str(binding->object, "apiVersion"),
                         tt_json_mut_get_str(binding->object, "kind"));
}

/* Adds the other name of each renamed field to binding->local. A site compares the Delivery's
 * object, which has the former names, with objects that have the current ones. Returns false if the
 * arena is full. */
static bool add_renamed_local(const struct binder *binder, struct placement_binding *binding)
{
    const struct tt_kind *kind = binder_kind(binder->in->kinds, binding);
    yyjson_mut_doc *doc = binder->in->doc;
    yyjson_mut_val *all = NULL;
    yyjson_val *field;
    size_t index, count;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_JSON_SIZE_MAX);
    yyjson_arr_foreach(binding->local, index, count, field)
    {
        const struct tt_str listed = tt_json_str_of(field);
        struct tt_str other = tt_path_rename(kind, listed, TT_SPELLING_STORED, &buf);
        if (tt_str_eq(other, listed)) {
            other = tt_path_rename(kind, listed, TT_SPELLING_CURRENT, &buf);
        }
        if (tt_str_eq(other, listed)) {
            continue;
        }
        all = all != NULL ? all : yyjson_val_mut_copy(doc, binding->local);
        if (!yyjson_mut_arr_add_strncpy(doc, all, other.ptr, other.len)) {
            return false;
        }
    }
    binding->local = all != NULL ? placement_freeze(binder->in->arena, all) : binding->local;
    return binding->local != NULL;
}

int binder_add(struct binder *binder, const struct placement_binding *binding)
{
    struct placement_bindings *all = &binder->bindings;
    const struct placement_binding *last =
        binder_find(binder, binding->site, binding->resource, binding->name);
    if (!tt_buf_ok(&binder->key) || all->count == PLACEMENT_BINDINGS_MAX) {
        return TT_TOO_LARGE(binder->err, "the namespace's placement data");
    }
    struct placement_binding *added = &all->items[all->count++];
    *added = *binding;
    added->primary = last != NULL && last->primary != NULL ? last->primary : last;
    if (last != NULL && added->object == NULL) {
        added->object = added->primary->object;
        added->local = added->primary->local;
    } else if (added->local != NULL && !add_renamed_local(binder, added)) {
        return TT_TOO_LARGE(binder->err, "the namespace's placement data");
    }
    if (added->object != NULL && strcmp(added->resource, "services") == 0) {
        /* A site rejects them, for example after an override of the type. */
        tt_service_drop_unused_ports(yyjson_mut_obj_get(added->object, "spec"));
    }
    all->has_stacks |= strcmp(added->resource, "stacks") == 0;
    all->wave_count = tt_size_max(all->wave_count, added->wave + 1);
    return tt_map_set(binder->latest, tt_buf_view(&binder->key), added, binder->err);
}

int binder_add_local(struct binder *binder, struct placement_binding *binding, yyjson_val *fields)
{
    yyjson_mut_doc *doc = binder->in->doc;
    yyjson_val *field;
    size_t index, count;
    if (binding->local == NULL || fields == NULL) {
        binding->local = fields != NULL ? fields : binding->local;
        return TT_OK;
    }
    yyjson_mut_val *all = yyjson_val_mut_copy(doc, binding->local);
    bool ok = true;
    yyjson_arr_foreach(fields, index, count, field)
    {
        ok = ok && yyjson_mut_arr_append(all, yyjson_val_mut_copy(doc, field));
    }
    binding->local = ok ? placement_freeze(binder->in->arena, all) : NULL;
    return binding->local != NULL ? TT_OK
                                  : TT_TOO_LARGE(binder->err, "the namespace's placement data");
}

int binder_input_error(const struct binder *binder, int r)
{
    return r == TT_EUNAVAILABLE ? TT_FAIL(binder->err, r, "cannot decrypt a Delivery")
           : r == TT_OK         ? r
                                : TT_TOO_LARGE(binder->err, "the namespace's placement data");
}

/* The document's depth bounds the recursion. */
size_t binder_count_values(yyjson_val *value)
{
    yyjson_val *key, *item;
    size_t index, count, total = value != NULL;
    yyjson_arr_foreach(value, index, count, item)
    {
        total += binder_count_values(item);
    }
    yyjson_obj_foreach(value, index, count, key, item)
    {
        total += 1 + binder_count_values(item);
    }
    return total;
}
