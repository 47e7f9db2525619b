/* Converts the applications in tests/golden/stack_import. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/stack_import/import.h"
#include "tests/support/golden.h"

static struct tt_str read_file(struct tt_arena *arena, const char *path)
{
    static const char *const files[][2] = {
        {".env", "# comment\nexport TAG=1.2 # note\nDB_PASSWORD='hunter2$x'\nEMPTY=\n"},
        {"web.env", "A=\"hunter2\\n${TAG}\"\nMODE=overridden\nnot an assignment\n"},
        {"password.txt", "hunter2\n"},
        {"site.conf", "root ${ROOT};\n"},
    };
    (void)arena;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(files[i][0], path) == 0) {
            return tt_str_c(files[i][1]);
        }
    }
    return TT_STR_NONE;
}

static void write_lines(struct tt_buf *report, yyjson_mut_val *list)
{
    for (size_t i = 0; i < yyjson_mut_arr_size(list); i++) {
        tt_json_mut_write(report, yyjson_mut_arr_get(list, i));
        tt_buf_char(report, '\n');
    }
}

/* Converts one or two files, and appends the findings and the Stack's resources to `report`. */
static int convert(const char *const names[2], bool includes_secrets, size_t arena_size,
                   struct tt_buf *report)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, arena_size);
    struct tt_buf texts[2] = {0};
    struct tt_stack_import_file files[2];
    struct tt_stack_import result;
    struct tt_stack_import_request request = {.files = files,
                                              .default_name = "My Shop",
                                              .includes_secrets = includes_secrets,
                                              .read_file = read_file};
    for (size_t i = 0; i < 2 && names[i] != NULL; i++) {
        golden_read("stack_import", names[i], "", &texts[i]);
        files[request.file_count++] =
            (struct tt_stack_import_file){names[i], tt_buf_view(&texts[i])};
    }
    int r = strstr(names[0], ".json") != NULL
                ? tt_stack_import_ecs(arena, &request, &result, NULL)
                : tt_stack_import_compose(arena, &request, &result, NULL);
    for (size_t i = 0; r == TT_OK && i < result.finding_count; i++) {
        const struct tt_stack_import_finding *f = &result.findings[i];
        tt_buf_printf(report, "%s:%u %s: %s\n", f->path, f->line, f->is_error ? "error" : "warning",
                      f->message);
    }
    if (r == TT_OK) {
        write_lines(report, tt_json_mut_get(result.stack, "spec.resources"));
        bool has_secret = tt_str_find_str(tt_buf_view(report), TT_STR("hunter2")) >= 0;
        assert_int_equal(has_secret, includes_secrets);
        write_lines(report, result.secrets);
    }
    tt_buf_fini(&texts[0]);
    tt_buf_fini(&texts[1]);
    return r;
}

static const struct {
    const char *golden, *files[2];
} cases[] = {
    {"compose", {"compose.yaml", "override.yaml"}},
    {"swarm", {"swarm.yaml", NULL}},
    {"ecs", {"task.json", "service.json"}},
};

static void applications_convert(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf report;
        tt_buf_init(&report, GOLDEN_SIZE_MAX);
        assert_int_equal(convert(cases[i].files, false, 16 << 20, &report), TT_OK);
        golden_assert("stack_import", cases[i].golden, &report);
        tt_buf_reset(&report);
        assert_int_equal(convert(cases[i].files, true, 16 << 20, &report), TT_OK);
    }
}

static void a_full_arena_never_yields_a_partial_stack(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf report;
        tt_buf_init(&report, GOLDEN_SIZE_MAX);
        for (size_t size = 8192; convert(cases[i].files, false, size, &report) != TT_OK;) {
            size += 4096;
            assert_true(size < 16 << 20);
        }
        golden_assert("stack_import", cases[i].golden, &report);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(applications_convert),
        cmocka_unit_test(a_full_arena_never_yields_a_partial_stack),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
