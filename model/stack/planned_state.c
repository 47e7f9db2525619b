#include "model/stack/planned_state.h"

enum {
    OBJECTS_MAX = 1 << 20, /* the arena fills up first */
    MISSED_MAX = 1 << 17,  /* more than a request can reference */
};

void tt_planned_state_fini(struct tt_planned_state *state)
{
    tt_map_free(TT_TAKE(state->texts));
    tt_map_free(TT_TAKE(state->missed));
}

int tt_planned_state_put(struct tt_planned_state *state, const struct tt_object_ref *ref,
                         yyjson_mut_val *root, struct tt_err *err)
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
    if (state->texts == NULL) {
        state->texts = tt_map_new(OBJECTS_MAX, NULL);
    }
    tt_json_mut_write(&text, root);
    char *copy = tt_buf_ok(&text) ? tt_arena_strndup(state->arena, text.ptr, text.len) : NULL;
    return copy != NULL && tt_map_set(state->texts, tt_buf_view(&key), copy, NULL) == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the plan is too large");
}

int tt_planned_state_get(struct tt_planned_state *state, const struct tt_object_ref *ref,
                         struct tt_arena *arena, yyjson_val **ret_root, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    yyjson_doc *doc = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    *ret_root = NULL;
    if (state == NULL || tt_key_object(&key, ref, NULL) != TT_OK) {
        return TT_OK;
    }
    const char *text = state->texts != NULL ? tt_map_get(state->texts, tt_buf_view(&key)) : NULL;
    if (text == NULL) {
        state->missed = state->missed != NULL ? state->missed : tt_map_new(MISSED_MAX, NULL);
        return tt_map_set(state->missed, tt_buf_view(&key), state, NULL) == TT_OK
                   ? TT_OK
                   : TT_FAIL(err, TT_ETOOLARGE, "the plan refers to too many objects");
    }
    int r = tt_json_read(arena, tt_str_c(text), &doc, err);
    *ret_root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

bool tt_planned_state_was_missed(const struct tt_planned_state *state,
                                 const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return state->missed != NULL && tt_key_object(&key, ref, NULL) == TT_OK &&
           tt_map_get(state->missed, tt_buf_view(&key)) != NULL;
}
