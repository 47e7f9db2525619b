/* Creates objects that take much of a pass's arena, as a hostile namespace would.
 *
 * Ownership: the world's.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_LARGE_H
#define TESTS_UNIT_RECONCILER_LARGE_H

#include "model/object/storable.h"
#include "tests/unit/reconciler/world.h"

static inline void large_inflate(struct tt_object *object)
{
    yyjson_mut_val *list = yyjson_mut_arr(object->doc);
    for (size_t i = 0; i < 200000; i++) {
        assert_true(yyjson_mut_arr_add_str(object->doc, list, "a"));
    }
    assert_true(tt_json_set(object->doc, object->root, "metadata.finalizers", list));
}

/* Sets an annotation that gives the object the largest size that can be stored. */
static inline void large_fill(struct tt_object *object)
{
    TT_AUTO_BUF struct tt_buf text;
    uint32_t splice;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.annotations.a", TT_STR("x")));
    assert_int_equal(tt_object_encode(object, &text, &splice, NULL), TT_OK);
    size_t size = TT_OBJECT_GROWN_MAX - TT_DELETION_RESERVE_SIZE - text.len + 1;
    char *padding = memset(tt_arena_alloc(object->arena, size), 'x', size);
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.annotations.a",
                                tt_str(padding, size)));
    /* The limit applies before renamed fields get their stored names, which may be shorter. */
    for (tt_buf_reset(&text); tt_object_encode(object, &text, &splice, NULL) != TT_OK;
         tt_buf_reset(&text)) {
        yyjson_mut_set_strn(tt_json_mut_get(object->root, "metadata.annotations.a"), padding,
                            --size);
    }
}

/* Creates objects named "0", "1", ... in ref.ns that together take more than a pass's arena to
 * parse. `rest` is the JSON text that follows the name. */
static inline void large_create(struct world *world, const char *api_version, const char *kind,
                                struct tt_object_ref ref, const char *rest)
{
    for (int i = 0; i < 20; i++) {
        char name[16], json[512];
        (void)snprintf(name, sizeof name, "%d", i);
        (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\"%s", name, rest);
        world_create(world, api_version, kind, ref.ns.ptr, json);
        ref.name = tt_str_c(name);
        world_edit(world, ref, large_inflate);
    }
}

#endif
