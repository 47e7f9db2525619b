/* The origin of a Delivery is "STACK/SELECTION": the name of the expanded Stack that contains its
 * object, if any, and placement_binding.selection. It is omitted if there is neither. */
#include "reconciler/sites/indirect.h"

#include <stdio.h>

#include "model/kinds/site/tenants.h"
#include "model/stack/graph.h"

#define ORIGIN      "site.tutti.dev/origin"
#define ANNOTATIONS "metadata.annotations"
enum { ORIGIN_SIZE = TT_PLACED_NAME_SIZE + TT_DIGEST_TEXT_SIZE + 1 };

static struct tt_str format_origin(const struct placement_binding *binding, char text[ORIGIN_SIZE])
{
    char selection[TT_DIGEST_TEXT_SIZE] = "00000000"; /* none */
    if (!tt_digest_is_empty(&binding->selection)) {
        tt_digest_format(&binding->selection, selection);
    } else if (binding->stored_stack == NULL) {
        return TT_STR("");
    }
    (void)snprintf(text, ORIGIN_SIZE, "%.*s/%s", /* fits */
                   TT_STR_ARG(tt_json_get_str(binding->stored_stack, "metadata.name")), selection);
    return tt_str_c(text);
}

static struct tt_str stored_origin(yyjson_val *delivery)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(delivery, ANNOTATIONS), ORIGIN));
}

bool indirect_set_origin(const struct placement_binding *binding, yyjson_mut_doc *doc,
                         yyjson_mut_val *delivery)
{
    char text[ORIGIN_SIZE];
    return tt_delivery_annotate(doc, delivery, ORIGIN, format_origin(binding, text));
}

bool indirect_has_origin(const struct placement_binding *binding, yyjson_val *delivery)
{
    char text[ORIGIN_SIZE];
    return tt_str_eq(format_origin(binding, text), stored_origin(delivery));
}

/* Returns a key of indirect->expansions, which the caller frees. */
static char *expansion_key(struct tt_str site, struct tt_str origin)
{
    return tt_xasprintf("%.*s/%.*s", TT_STR_ARG(site), TT_STR_ARG(origin));
}

static int init_caches(struct indirect *indirect, struct tt_err *err)
{
    const struct placement_bindings *bindings = &indirect->run->bindings;
    char text[ORIGIN_SIZE];
    int r = TT_OK;
    indirect->expansions = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    indirect->sources = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    for (size_t i = 0; r == TT_OK && i < bindings->count; i++) {
        const struct placement_binding *binding = &bindings->items[i];
        if (binding->stored_stack != NULL) {
            TT_AUTO_FREE char *key = expansion_key(binding->site, format_origin(binding, text));
            r = tt_map_set(indirect->expansions, tt_str_c(key), indirect, err);
        }
    }
    return r;
}

struct tt_str indirect_expanded_stack(yyjson_val *delivery)
{
    struct tt_str origin = stored_origin(delivery), stack;
    return tt_str_cut(&origin, '/', &stack) ? stack : TT_STR("");
}

const struct tt_item *indirect_source_of(const struct tt_pass *pass, yyjson_val *delivery)
{
    yyjson_val *object = tt_json_get(delivery, "spec.object");
    struct tt_str version = tt_json_get_str(object, "apiVersion");
    struct tt_str stack = indirect_expanded_stack(delivery);
    const struct tt_placed *placed = tt_placed_kind(version, tt_json_get_str(object, "kind"));
    struct tt_object_ref ref = {tt_placed_group(version),
                                placed != NULL ? tt_str_c(placed->plural)
                                               : tt_json_get_str(delivery, "spec.resource"),
                                pass->ns, tt_json_get_str(object, "metadata.name")};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (stack.len > 0) {
        ref = (struct tt_object_ref){TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), pass->ns,
                                     stack};
    }
    return ref.resource.len > 0 && ref.name.len > 0 && tt_key_object(&key, &ref, NULL) == TT_OK
               ? tt_version_get(pass->version, tt_buf_view(&key))
               : NULL;
}

int indirect_find_source(struct indirect *indirect, struct tt_str site, yyjson_val *delivery,
                         const struct tt_item **ret_source, struct tt_err *err)
{
    struct tt_pass *pass = indirect->run->pass;
    const struct tt_item *source = indirect_source_of(pass, delivery);
    TT_AUTO_FREE char *key = expansion_key(site, stored_origin(delivery));
    int r = indirect->sources == NULL ? init_caches(indirect, err) : TT_OK;
    *ret_source = NULL;
    /* If the site still gets the Stack with the same overrides, an edit has removed the object. */
    if (r != TT_OK || source == NULL || tt_map_get(indirect->expansions, tt_str_c(key)) != NULL) {
        return r;
    }
    bool *is_deleting = tt_map_get(indirect->sources, source->key);
    if (is_deleting == NULL) {
        struct tt_view view;
        if ((is_deleting = tt_arena_alloc(pass->arena, sizeof *is_deleting)) == NULL) {
            return TT_TOO_LARGE(err, "the namespace's placement data");
        }
        r = tt_pass_peek(pass, source, &view, err);
        *is_deleting = r == TT_OK && view.root != NULL && tt_view_is_deleting(&view);
        TT_IGNORE(tt_map_set(indirect->sources, source->key, is_deleting, NULL)); /* only a cache */
    }
    *ret_source = *is_deleting ? NULL : source;
    return r;
}

void indirect_fini(struct indirect *indirect)
{
    tt_map_free(indirect->expansions);
    tt_map_free(indirect->sources);
}
