/* Tests the schema files: every kind, column and field that users see has a description. */
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/file.h"
#include "lib/json/json.h"
#include "model/schema/schema_hash.h"

enum { FILE_SIZE_MAX = 1 << 20, DEPTH_MAX = 16 };

struct walk {
    const char *path; /* schema file being checked */
    size_t fields;
    size_t undescribed;
};

static void check_doc(struct walk *walk, yyjson_val *val, const char *what)
{
    if (tt_json_get_str(val, "doc").len == 0) {
        print_error("%s: %s has no doc\n", walk->path, what);
        walk->undescribed++;
    }
}

static void walk_fields(struct walk *walk, yyjson_val *fields, const char *type, int depth)
{
    yyjson_obj_iter iter = yyjson_obj_iter_with(fields);
    yyjson_val *key;
    assert_in_range(depth, 0, DEPTH_MAX);
    while ((key = yyjson_obj_iter_next(&iter)) != NULL) {
        yyjson_val *field = yyjson_obj_iter_get_val(key);
        char name[512];
        (void)snprintf(name, sizeof name, "%s.%s", type, yyjson_get_str(key));
        check_doc(walk, field, name);
        walk->fields++;
        walk_fields(walk, yyjson_obj_get(field, "fields"), name, depth + 1);
    }
}

static void walk_file(struct walk *walk, yyjson_val *root)
{
    if (yyjson_obj_get(root, "shared") == NULL) {
        check_doc(walk, root, "the kind");
    }
    yyjson_arr_iter columns = yyjson_arr_iter_with(yyjson_obj_get(root, "columns"));
    yyjson_val *column;
    while ((column = yyjson_arr_iter_next(&columns)) != NULL) {
        check_doc(walk, column, yyjson_get_str(yyjson_obj_get(column, "name")));
    }
    yyjson_obj_iter types = yyjson_obj_iter_with(yyjson_obj_get(root, "types"));
    yyjson_val *key;
    while ((key = yyjson_obj_iter_next(&types)) != NULL) {
        walk_fields(walk, yyjson_obj_get(yyjson_obj_iter_get_val(key), "fields"),
                    yyjson_get_str(key), 0);
    }
}

static void every_kind_column_and_field_is_described(void **state)
{
    (void)state;
    glob_t files;
    struct walk walk = {.path = NULL};
    assert_int_equal(glob("model/schema/*.json", 0, NULL, &files), 0);
    assert_int_equal(glob("model/kinds/*/*.json", GLOB_APPEND, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        struct tt_buf text;
        struct tt_arena *arena = tt_arena_new(1 << 16, 64 << 20);
        yyjson_doc *doc = NULL;
        walk.path = files.gl_pathv[i];
        assert_int_equal(tt_file_read(walk.path, FILE_SIZE_MAX, &text, NULL), TT_OK);
        assert_int_equal(tt_json_read(arena, tt_buf_view(&text), &doc, NULL), TT_OK);
        walk_file(&walk, yyjson_doc_get_root(doc));
        tt_buf_fini(&text);
        tt_arena_free(arena);
    }
    globfree(&files);
    assert_true(walk.fields > 800);
    assert_int_equal(walk.undescribed, 0);
}

/* A custom kind may have thousands of fields with a common prefix and suffix. Hash collisions among
 * them would slow down field lookups. */
static void similar_field_names_hash_differently(void **state)
{
    enum { NAMES = 10000 };
    char name[64];
    uint32_t before = 0;
    (void)state;
    for (int i = 0; i < NAMES; i++) {
        int size = snprintf(name, sizeof name, "allOfThemBegin%05dAndEndLikeThis", i);
        uint32_t hash = kinds_field_hash(tt_str(name, (size_t)size));
        assert_int_not_equal(hash, before);
        before = hash;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_kind_column_and_field_is_described),
        cmocka_unit_test(similar_field_names_hash_differently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
