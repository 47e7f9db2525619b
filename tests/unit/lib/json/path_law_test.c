/* Property tests of JSONPath over random documents and paths. The seed is printed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/json/path.h"
#include "tests/support/random.h"

enum { ROUNDS = 300, PATH_SIZE_MAX = 1000, VALUES_MAX = 4000 };

struct location {
    char path[PATH_SIZE_MAX];
    yyjson_mut_val *val;
};
struct world {
    struct tt_rng rng;
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    struct location *locations; /* every value except the root */
    size_t count;
};

static yyjson_mut_val *random_value(struct world *w, int depth)
{
    size_t kids = (size_t)tt_rng_below(&w->rng, 5);
    uint64_t kind = tt_rng_below(&w->rng, depth > 0 ? 5 : 3);
    if (kind < 3) {
        return kind == 0   ? yyjson_mut_null(w->doc)
               : kind == 1 ? yyjson_mut_sint(w->doc, (int64_t)tt_rng_below(&w->rng, 100))
                           : yyjson_mut_str(w->doc, "text");
    }
    yyjson_mut_val *val = kind == 3 ? yyjson_mut_arr(w->doc) : yyjson_mut_obj(w->doc);
    for (size_t i = 0; i < kids; i++) {
        static const char *const names[] = {"a", "b c", "d'e", "ä", "Two"};
        yyjson_mut_val *kid = random_value(w, depth - 1);
        assert_true(kind == 3 ? yyjson_mut_arr_append(val, kid)
                              : yyjson_mut_obj_add_val(w->doc, val, names[i], kid));
    }
    return val;
}

static void record_value(struct world *w, const char *path, yyjson_mut_val *val);

/* Records every value below `val` together with its path. */
static void walk(struct world *w, const char *path, yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *key, *kid;
    char below[PATH_SIZE_MAX];
    yyjson_mut_arr_foreach(val, i, count, kid)
    {
        (void)snprintf(below, sizeof below, "%s[%zu]", path, i);
        record_value(w, below, kid);
    }
    yyjson_mut_obj_foreach(val, i, count, key, kid)
    {
        (void)snprintf(below, sizeof below, "%s[\"%s\"]", path, yyjson_mut_get_str(key));
        record_value(w, below, kid);
    }
}

static void record_value(struct world *w, const char *path, yyjson_mut_val *val)
{
    assert_true(w->count < VALUES_MAX);
    (void)snprintf(w->locations[w->count].path, PATH_SIZE_MAX, "%s", path);
    w->locations[w->count++].val = val;
    walk(w, path, val);
}

static yyjson_mut_val *begin(struct world *w)
{
    w->arena = tt_arena_new(1 << 16, 64 << 20);
    w->doc = tt_json_new(w->arena);
    w->count = 0;
    yyjson_mut_val *root = random_value(w, 4);
    walk(w, "", root);
    return root;
}

static const struct tt_json_path *parse(struct world *w, const char *text)
{
    const struct tt_json_path *path = NULL;
    if (tt_json_path_parse(w->arena, tt_str_c(text), &path, NULL) != TT_OK) {
        fail_msg("valid path %s was rejected", text);
    }
    return path;
}

static void check_location(struct world *w, yyjson_mut_val *root, size_t i)
{
    const struct tt_json_path *path = parse(w, w->locations[i].path);
    yyjson_mut_val *changed, *mark = yyjson_mut_str(w->doc, "new");
    assert_true(tt_json_path_is_reference(path));
    assert_ptr_equal(tt_json_path_get(path, root), w->locations[i].val);
    assert_int_equal(tt_json_path_put(w->doc, path, root, mark, &changed, NULL), TT_OK);
    for (size_t k = 0; k < w->count; k++) {
        yyjson_mut_val *now = tt_json_path_get(parse(w, w->locations[k].path), changed);
        bool is_above =
            strncmp(w->locations[i].path, w->locations[k].path, strlen(w->locations[k].path)) == 0;
        bool is_below =
            strncmp(w->locations[k].path, w->locations[i].path, strlen(w->locations[i].path)) == 0;
        if (k == i) {
            assert_true(tt_json_equal(now, mark));
        } else if (!is_above && !is_below) {
            assert_true(tt_json_equal(now, w->locations[k].val));
        }
    }
}

static void a_value_is_found_and_replaced_at_its_own_path(void **state)
{
    struct world w;
    (void)state;
    tt_rng_seed(&w.rng, test_seed("a_value_is_found_and_replaced_at_its_own_path"));
    w.locations = tt_xcalloc(VALUES_MAX, sizeof *w.locations);
    for (int round = 0; round < ROUNDS; round++) {
        yyjson_mut_val *root = begin(&w);
        if (w.count > 0) {
            check_location(&w, root, (size_t)tt_rng_below(&w.rng, w.count));
        }
        tt_arena_free(w.arena);
    }
    tt_free(w.locations);
}

static void recursive_descent_finds_each_value_once(void **state)
{
    struct world w;
    (void)state;
    tt_rng_seed(&w.rng, test_seed("recursive_descent_finds_each_value_once"));
    w.locations = tt_xcalloc(VALUES_MAX, sizeof *w.locations);
    for (int round = 0; round < ROUNDS; round++) {
        yyjson_mut_val *root = begin(&w);
        const struct tt_json_path *all = parse(&w, "..*");
        struct tt_json_found found;
        size_t budget = 100000, little = w.count / 2;
        assert_int_equal(tt_json_path_find(w.arena, all, root, &budget, &found, NULL), TT_OK);
        assert_int_equal(found.count, w.count);
        for (size_t i = 0; i < w.count; i++) {
            size_t times = 0;
            for (size_t k = 0; k < found.count; k++) {
                times += found.items[k] == w.locations[i].val;
            }
            assert_int_equal(times, 1);
        }
        if (w.count > 1) {
            assert_int_not_equal(tt_json_path_find(w.arena, all, root, &little, &found, NULL),
                                 TT_OK);
        }
        tt_arena_free(w.arena);
    }
    tt_free(w.locations);
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test(a_value_is_found_and_replaced_at_its_own_path),
        cmocka_unit_test(recursive_descent_finds_each_value_once),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
