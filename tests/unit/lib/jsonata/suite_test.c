/* Runs the test suite of JSONata's reference implementation, and cases in the same format.
 *
 * The suite is in a directory beside the source tree, or in TT_ASL_CASES. Without it the test is
 * skipped. TT_JSONATA_CASES names a file to run instead, such as the output of oracle.js. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/file.h"
#include "lib/jsonata/jsonata.h"

enum { FILE_SIZE_MAX = 256 << 20 };

static bool read_data(const char *name, struct tt_buf *ret)
{
    char path[4096];
    const char *folder = getenv("TT_ASL_CASES");
    const char *const places[] = {"../shared/data/asl", "../../shared/data/asl"};
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", folder != NULL ? folder : places[i], name);
        if (tt_file_read(name[0] == '/' ? name : path, FILE_SIZE_MAX, ret, NULL) == TT_OK) {
            return true;
        }
        tt_buf_fini(ret);
    }
    return false;
}

static yyjson_mut_val *parse(struct tt_arena *arena, struct tt_str text)
{
    /* tutti's JSON has no unpaired surrogates, so leave that escape sequence to JSONata. */
    ptrdiff_t at = tt_str_find_str(text, TT_STR("'\\ud800'"));
    yyjson_mut_doc *doc = NULL;
    if (at >= 0) {
        text = tt_str_c(tt_arena_printf(arena, "%.*s\\%.*s", (int)at + 1, text.ptr,
                                        TT_STR_ARG(tt_str_skip(text, (size_t)at + 1))));
    }
    assert_int_equal(tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     TT_OK);
    return yyjson_mut_doc_get_root(doc);
}

/* Compares values deeply, and numbers by their value. */
static bool same(yyjson_mut_val *a, yyjson_mut_val *b)
{
    size_t i, count;
    yyjson_mut_val *key, *item, *other = yyjson_mut_arr_get_first(b);
    double x, y;
    if (tt_json_to_double(a, &x) && tt_json_to_double(b, &y)) {
        return x == y;
    }
    if (!yyjson_mut_is_ctn(a) || yyjson_mut_get_type(a) != yyjson_mut_get_type(b)) {
        return tt_json_equal(a, b);
    }
    bool is_same = yyjson_mut_get_len(a) == yyjson_mut_get_len(b);
    yyjson_mut_arr_foreach(a, i, count, item)
    {
        is_same = is_same && same(item, other);
        other = is_same ? other->next : NULL;
    }
    yyjson_mut_obj_foreach(a, i, count, key, item)
    {
        is_same = is_same && same(item, tt_json_member(b, tt_json_mut_str_of(key)));
    }
    return is_same;
}

static yyjson_mut_val *binding(void *bindings, struct tt_str name)
{
    return tt_json_member(bindings, name);
}

static bool passes(struct tt_arena *arena, yyjson_mut_val *one, yyjson_mut_val *datasets)
{
    struct tt_rng rng;
    struct tt_str text = tt_json_mut_get_str(one, "expr"), code = tt_json_mut_get_str(one, "code");
    struct tt_jsonata_env env = {
        .doc = tt_json_new(arena),
        .input = yyjson_mut_is_true(tt_json_mut_get(one, "has_data"))
                     ? tt_json_mut_get(one, "data")
                     : tt_json_member(datasets, tt_json_mut_get_text(one, "dataset")),
        .variable = binding,
        .context = tt_json_mut_get(one, "bindings"),
        .now_ms = 1700000000000,
        .rng = &rng,
        .budget = tt_str_eq_c(code, "U1001") ? 1000000 : 20000000,
        .depth_max = (unsigned)tt_json_mut_get_i64(one, "depth", 0),
        .memory_size_max = 256 << 20, /* some cases build ten million numbers */
    };
    yyjson_mut_val *result = NULL;
    struct tt_err err;
    tt_err_init(&err);
    tt_rng_seed(&rng, 1);
    int r = tt_jsonata_evaluate(text, &env, &result, &err);
    bool is_undefined = tt_str_eq_c(tt_json_mut_get_str(one, "kind"), "undefined");
    yyjson_mut_val *expected = is_undefined ? NULL : tt_json_mut_get(one, "result");
    if (code.ptr != NULL ? r != TT_OK && tt_str_starts(tt_str_c(tt_err_cause(&err)), code)
                         : r == TT_OK && same(result, expected)) {
        return true;
    }
    TT_AUTO_BUF struct tt_buf got, wanted;
    tt_buf_init(&got, FILE_SIZE_MAX);
    tt_buf_init(&wanted, FILE_SIZE_MAX);
    tt_json_mut_write(&got, result);
    tt_json_mut_write(&wanted, expected);
    print_error("%.*s\n  expected %.*s\n  got      %.200s\n", TT_STR_ARG(tt_str_head(text, 400)),
                TT_STR_ARG(code.ptr != NULL ? code : tt_str_head(tt_buf_view(&wanted), 200)),
                r != TT_OK       ? tt_err_cause(&err)
                : result != NULL ? got.ptr
                                 : "undefined");
    return false;
}

static void reference_suite_passes(void **state)
{
    const char *file = getenv("TT_JSONATA_CASES");
    TT_AUTO_BUF struct tt_buf cases = {0}, sets = {0};
    size_t good = 0, bad = 0, excluded = 0;
    struct tt_str line;
    (void)state;
    if (!read_data("jsonata_datasets.json", &sets)) {
        skip();
    }
    assert_true(read_data(file != NULL ? file : "jsonata.jsonl", &cases));
    TT_AUTO(tt_arena) shared = tt_arena_new(1 << 20, FILE_SIZE_MAX);
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, FILE_SIZE_MAX);
    yyjson_mut_val *datasets = parse(shared, tt_buf_view(&sets));
    for (struct tt_str rest = tt_buf_view(&cases);
         tt_str_cut(&rest, '\n', &line) && line.len > 0;) {
        tt_arena_reset(arena);
        if (tt_str_find_str(line, TT_STR("$eval(")) >= 0) {
            excluded++; /* Step Functions does not have $eval */
        } else {
            *(passes(arena, parse(arena, line), datasets) ? &good : &bad) += 1;
        }
    }
    print_message("%zu passed, %zu failed, %zu use $eval\n", good, bad, excluded);
    assert_int_equal(bad, 0);
    assert_true(good > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(reference_suite_passes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
