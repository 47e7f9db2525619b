/* Tests that the cached node name of a stored pod always equals the result of searching its JSON,
 * whichever earlier revision was read before. */
#include <inttypes.h>

#include "tests/unit/store/store_support.h"

#include "api/auth/pod_node.h"
#include "lib/json/find.h"

#define KEY     TT_STR("o/core/pods/default/web")
#define CHANGES 2000

/* Writes a random pod. Each part has few variants, so consecutive revisions often share a
 * prefix. */
static void write_pod(struct tt_rng *rng, struct tt_buf *text)
{
    static const char *const labels[] = {"", "\"spec\":{\"nodeName\":\"label\"}",
                                         "\"app\":\"web\""};
    static const char *const nodes[] = {"", ",\"nodeName\":\"n1\"", ",\"nodeName\":\"n2\"",
                                        ",\"nodeName\":\"n10\""};
    tt_buf_reset(text);
    tt_buf_printf(text, "{\"metadata\":{%s},\"spec\":{\"containers\":[{\"nodeName\":\"deeper\"}]",
                  labels[tt_rng_below(rng, 3)]);
    if (tt_rng_below(rng, 20) == 0) { /* moves the name beyond TT_ITEM_NOTE_MAX */
        tt_buf_printf(text, ",\"data\":\"%0*d\"", TT_ITEM_NOTE_MAX, 0);
    }
    tt_buf_printf(text, "%s},\"status\":{\"phase\":\"%" PRIu64 "\"}}", nodes[tt_rng_below(rng, 4)],
                  tt_rng_below(rng, 3));
}

static void cached_node_name_matches_json_search(void **state)
{
    (void)state;
    struct tt_rng rng;
    tt_rng_seed(&rng, test_seed("pod_node"));
    struct tt_store *store = tt_store_new();
    const struct tt_item *before = NULL;
    uint64_t index = 0;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    for (size_t i = 0; i < CHANGES; i++) {
        write_pod(&rng, &text);
        (void)test_put(store, &index, KEY, tt_buf_view(&text));
        tt_store_publish(store);
        struct tt_version *version = tt_store_version(store);
        const struct tt_item *item = tt_item_ref(tt_version_get(version, KEY));
        struct tt_str now = item->value.bytes;
        struct tt_str expected = tt_json_find_str(now, TT_STR("spec"), TT_STR("nodeName"));
        assert_true(tt_str_eq(tt_pod_node(item, now, before), expected));
        assert_true(tt_str_eq(tt_pod_node(item, now, NULL), expected));
        tt_item_unref(before);
        before = item;
        tt_version_unref(version);
    }
    tt_item_unref(before);
    tt_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(cached_node_name_matches_json_search),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
