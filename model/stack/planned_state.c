#include "model/stack/planned_state.h"

enum {
    OBJECTS_MAX = 1 << 20, /* the arena fills up first */
    MISSED_MAX = 1 << 17,  /* more than a request can reference */
};

void tt_future_fini(struct tt_future *future)
{
    tt_map_free(TT_TAKE(future->texts));
    tt_map_free(TT_TAKE(future->missed));
}

int tt_future_put(struct tt_future *future, const struct tt_object_ref *ref, yyjson_mut_val *root,
                  struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    TT_ASSERT(root != NULL);
    int r = tt_key_object(&key, ref, err);
    if (r != TT_OK) {
        return r;
    }
    if (future->texts == NULL) {
        future->texts = tt_map_new(OBJECTS_MAX, NULL);
    }
    tt_json_mut_write(&text, root);
    char *copy = tt_buf_ok(&text) ? tt_arena_strndup(future->arena, text.ptr, text.len) : NULL;
    return copy != NULL && tt_map_set(future->texts, tt_buf_view(&key), copy, NULL) == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the plan is too large");
}

int tt_future_get(struct tt_future *future, const struct tt_object_ref *ref, struct tt_arena *arena,
                  yyjson_val **ret_root, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    yyjson_doc *doc = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    *ret_root = NULL;
    if (future == NULL || tt_key_object(&key, ref, NULL) != TT_OK) {
        return TT_OK;
    }
    const char *text = future->texts != NULL ? tt_map_get(future->texts, tt_buf_view(&key)) : NULL;
    if (text == NULL) {
        future->missed = future->missed != NULL ? future->missed : tt_map_new(MISSED_MAX, NULL);
        return tt_map_set(future->missed, tt_buf_view(&key), future, NULL) == TT_OK
                   ? TT_OK
                   : TT_FAIL(err, TT_ETOOLARGE, "the plan refers to too many objects");
    }
    int r = tt_json_read(arena, tt_str_c(text), &doc, err);
    *ret_root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

bool tt_future_was_missed(const struct tt_future *future, const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return future->missed != NULL && tt_key_object(&key, ref, NULL) == TT_OK &&
           tt_map_get(future->missed, tt_buf_view(&key)) != NULL;
}
