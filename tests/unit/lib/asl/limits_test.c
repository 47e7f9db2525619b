/* Tests steps that exhaust their memory, and the work that large definitions cause. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/asl/asl.h"

#define ITEM        "'StartAt':'I','States':{'I':{'Type':'Succeed'}}"
#define INLINE      "'ItemProcessor':{" ITEM "}"
#define DISTRIBUTED "'ItemProcessor':{'ProcessorConfig':{'Mode':'DISTRIBUTED'}," ITEM "}"

struct bench {
    struct tt_arena *arena;
    struct tt_buf text; /* the definition, with ' for " */
    struct tt_asl_machine *machine;
    struct tt_asl_run run;
    struct tt_asl_outcome now;
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    b->arena = tt_arena_new(64 << 10, 64 << 20);
    tt_buf_init(&b->text, TT_ASL_DEFINITION_SIZE_MAX);
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_asl_machine_free(b->machine);
    tt_buf_fini(&b->text);
    tt_arena_free(b->arena);
    tt_free(b);
    return 0;
}

/* Appends a list of `count` different strings. */
static void add_names(struct bench *b, size_t count)
{
    tt_buf_char(&b->text, '[');
    for (size_t i = 0; i < count; i++) {
        tt_buf_printf(&b->text, "%s'n%zu'", i > 0 ? "," : "", i);
    }
    tt_buf_char(&b->text, ']');
}

/* Creates the state machine from b->text, and returns the result of its validation. */
static int compile(struct bench *b)
{
    struct tt_asl_diagnostics diagnostics = {.arena = b->arena};
    for (size_t i = 0; i < b->text.len; i++) {
        b->text.ptr[i] = b->text.ptr[i] == '\'' ? '"' : b->text.ptr[i];
    }
    tt_asl_machine_free(TT_TAKE(b->machine));
    int r = tt_asl_machine_new(tt_buf_view(&b->text), &diagnostics, &b->machine, NULL);
    b->run = (struct tt_asl_run){.machine = b->machine,
                                 .info = {.input = TT_STR("{\"none\":[],\"one\":[1]}")},
                                 .limits = &tt_asl_limits_default,
                                 .arena = b->arena,
                                 .env = {.now_ms = 1000}};
    return r;
}

static void start(struct bench *b)
{
    assert_int_equal(compile(b), TT_OK);
    assert_int_equal(tt_asl_start(&b->run, &b->now, NULL), TT_OK);
}

/* Starts an execution with `size` bytes of memory. Returns whether they were too few. */
static bool exhausts(struct bench *b, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, size);
    b->run.arena = arena;
    int r = tt_asl_start(&b->run, &b->now, NULL);
    assert_true(r == TT_OK || r == TT_ETOOLARGE);
    return r == TT_ETOOLARGE || b->now.status == TT_ASL_FAILED;
}

/* Repeats a Map state until the memory is exhausted. Values are allocated in blocks, so the padding
 * varies the value that needs a new block. */
static void exhaust_in_map(struct bench *b, const char *fields)
{
    for (size_t padding = 0; padding < 200; padding++) {
        tt_buf_reset(&b->text);
        tt_buf_c(&b->text, "{'StartAt':'P','States':{'P':{'Type':'Pass','Next':'M',"
                           "'ResultPath':null,'Parameters':");
        add_names(b, padding);
        tt_buf_printf(&b->text,
                      "},'M':{'Type':'Map','ResultPath':null,'Next':'M',%s,"
                      "'Catch':[{'ErrorEquals':['E'],'Next':'E'}]},'E':{'Type':'Succeed'}}}",
                      fields);
        assert_int_equal(compile(b), TT_OK);
        for (size_t size = 32 << 10; size < 64 << 10; size += 4 << 10) {
            assert_true(exhausts(b, size));
        }
    }
}

static void memory_can_run_out_at_a_result(void **state)
{
    exhaust_in_map(*state, "'ItemsPath':'$.none'," INLINE);
    exhaust_in_map(*state, "'ItemsPath':'$.none'," DISTRIBUTED);
}

static void memory_can_run_out_at_a_batch(void **state)
{
    exhaust_in_map(*state, "'ItemsPath':'$.one','ItemBatcher':{'MaxItemsPerBatch':1}," DISTRIBUTED);
}

static void memory_can_run_out_at_the_branches(void **state)
{
    struct bench *b = *state;
    tt_buf_c(&b->text, "{'StartAt':'P','States':{'P':{'Type':'Parallel','End':true,'Branches':[");
    for (size_t i = 0; i < 200; i++) {
        tt_buf_c(&b->text, i > 0 ? ",{" ITEM "}" : "{" ITEM "}");
    }
    tt_buf_c(&b->text, "]}}}");
    assert_int_equal(compile(b), TT_OK);
    for (size_t size = 1 << 10; size < 16 << 10; size += 64) {
        assert_true(exhausts(b, size));
    }
}

static void error_names_are_limited(void **state)
{
    struct bench *b = *state;
    for (size_t count = 500; count <= 501; count++) {
        tt_buf_reset(&b->text);
        tt_buf_c(&b->text, "{'StartAt':'T','States':{'T':{'Type':'Task','Resource':'w','End':true,"
                           "'Retry':[{'ErrorEquals':");
        add_names(b, 500);
        tt_buf_c(&b->text, "},{'ErrorEquals':");
        add_names(b, count);
        tt_buf_c(&b->text, "}]}}}");
        assert_int_equal(compile(b), count == 500 ? TT_OK : TT_EINVALID);
    }
    struct tt_asl_diagnostics diagnostics = {.arena = b->arena};
    assert_int_equal(tt_asl_machine_load(tt_buf_view(&b->text), &diagnostics, &b->machine, NULL),
                     TT_OK);
}

static void csv_headers_are_charged(void **state)
{
    struct bench *b = *state;
    tt_buf_c(&b->text, "{'StartAt':'M','States':{'M':{'Type':'Map','End':true," DISTRIBUTED
                       ",'ItemReader':{'Resource':'arn:aws:states:::s3:getObject',"
                       "'Parameters':{'Bucket':'b'},'ReaderConfig':{'InputType':'CSV',"
                       "'CSVHeaderLocation':'GIVEN','CSVHeaders':");
    add_names(b, 1000);
    tt_buf_c(&b->text, "}}}}}");
    start(b);
    assert_int_equal(b->now.task_count, 1);
    assert_in_range(b->now.spent, 50000, 100000);
}

static void finding_a_state_is_charged(void **state)
{
    struct bench *b = *state;
    const struct tt_asl_signal heartbeat = {.kind = TT_ASL_TASK_HEARTBEAT, .task = 1};
    tt_buf_c(&b->text, "{'StartAt':'0','States':{");
    for (size_t i = 0; i < 1600; i++) {
        tt_buf_printf(&b->text, "'%zu':{'Type':'Task','Resource':'w','Next':'%zu'},", i, i + 1);
    }
    tt_buf_c(&b->text, "'1600':{'Type':'Succeed'}}}");
    start(b);
    assert_in_range(b->now.spent, 100, 200);
    assert_int_equal(tt_asl_step(&b->run, b->now.state, &heartbeat, &b->now, NULL), TT_OK);
    assert_in_range(b->now.spent, 100, 200);
}

static void splitting_without_separators_is_charged(void **state)
{
    struct bench *b = *state;
    tt_buf_c(&b->text, "{'StartAt':'P','States':{'P':{'Type':'Pass','End':true,"
                       "'Parameters':{'a.$':'States.StringSplit($.text, $.empty)'}}}}");
    assert_int_equal(compile(b), TT_OK);
    b->run.info.input =
        tt_str_c(tt_arena_printf(b->arena, "{\"empty\":\"\",\"text\":\"%01000d\"}", 0));
    assert_int_equal(tt_asl_start(&b->run, &b->now, NULL), TT_OK);
    assert_int_equal(b->now.status, TT_ASL_SUCCEEDED);
    assert_in_range(b->now.spent, 1000, 2000);
}

static void validation_ends_when_diagnostics_are_dropped(void **state)
{
    struct bench *b = *state;
    struct tt_asl_diagnostics diagnostics = {.arena = b->arena};
    tt_buf_char(&b->text, '{');
    for (size_t i = 0; i <= TT_ASL_DIAGNOSTICS_MAX; i++) {
        tt_buf_printf(&b->text, "\"unknown%zu\":0,", i);
    }
    tt_buf_c(&b->text, "\"StartAt\":\"A\",\"States\":{\"A\":{\"Type\":\"Fail\",\"Bad\":0}}}");
    assert_int_equal(tt_asl_machine_new(tt_buf_view(&b->text), &diagnostics, &b->machine, NULL),
                     TT_EINVALID);
    assert_int_equal(diagnostics.dropped, 1);
}

/* Asserts that a state is charged for 64,000 zeros. They are between `head` and `tail` in its
 * definition or, without a `tail`, in the string $.long[0] of its input. */
static void assert_charged(struct bench *b, const char *head, const char *tail)
{
    size_t spent[2];
    for (size_t i = 0; i < 2; i++) {
        tt_buf_reset(&b->text);
        tt_buf_printf(&b->text, "{'StartAt':'S','States':{'S':{'End':true,'OutputPath':null,%s",
                      head);
        if (tail != NULL) {
            tt_buf_printf(&b->text, "%0*d%s", i > 0 ? 64000 : 1, 0, tail);
        }
        tt_buf_c(&b->text, "}}}");
        assert_int_equal(compile(b), TT_OK);
        b->run.info.input = tt_str_c(tt_arena_printf(b->arena, "{\"none\":[],\"long\":[\"%0*d\"]}",
                                                     i > 0 && tail == NULL ? 64000 : 1, 0));
        assert_int_equal(tt_asl_start(&b->run, &b->now, NULL), TT_OK);
        assert_int_equal(b->now.status, TT_ASL_SUCCEEDED);
        spent[i] = b->now.spent;
    }
    size_t input_cost = tail == NULL ? 1000 : 0; /* the start measures the input */
    assert_in_range(spent[1] - spent[0], input_cost + 900, input_cost + 6000);
}

#define EMPTY_ITEM "'StartAt':'I','States':{'I':{'Type':'Succeed','OutputPath':null}}"

static void long_fields_are_charged(void **state)
{
    assert_charged(*state, "'Type':'Wait','Timestamp':'1970-01-01T00:00:00.", "Z'");
}

static void long_result_paths_are_charged(void **state)
{
    assert_charged(*state, "'Type':'Pass','ResultPath':'$.a", "'");
}

static void long_numeric_strings_are_charged(void **state)
{
    assert_charged(
        *state, "'Type':'Map','ItemsPath':'$.none','MaxConcurrencyPath':'$.long[0]'," INLINE, NULL);
}

static void large_items_are_charged(void **state)
{
    assert_charged(*state, "'Type':'Map','ItemsPath':'$.long','ItemProcessor':{" EMPTY_ITEM "}",
                   NULL);
    assert_charged(*state,
                   "'Type':'Map','ItemsPath':'$.long','ItemProcessor':{'ProcessorConfig':"
                   "{'Mode':'DISTRIBUTED'}," EMPTY_ITEM "}",
                   NULL);
}

/* Starts `count` concurrent Map Runs, each of which waits for a task. */
static void start_map_runs(struct bench *b, size_t count)
{
    tt_buf_c(&b->text, "{'StartAt':'O','States':{'O':{'Type':'Map','End':true,'ItemProcessor':{"
                       "'StartAt':'M','States':{'M':{'Type':'Map','End':true,'ItemProcessor':{"
                       "'ProcessorConfig':{'Mode':'DISTRIBUTED'},'StartAt':'T','States':{"
                       "'T':{'Type':'Task','Resource':'w','End':true}}}}}}}}}");
    assert_int_equal(compile(b), TT_OK);
    tt_buf_reset(&b->text);
    for (size_t i = 0; i < count; i++) {
        tt_buf_c(&b->text, i > 0 ? ",[1]" : "[[1]");
    }
    tt_buf_char(&b->text, ']');
    b->run.info.input = tt_buf_view(&b->text);
    b->run.info.object_name = b->run.info.machine_name = TT_STR("e");
    assert_int_equal(tt_asl_start(&b->run, &b->now, NULL), TT_OK);
    assert_int_equal(yyjson_mut_obj_size(b->now.map_runs), count);
}

static void map_runs_and_their_overrides_are_charged_once(void **state)
{
    enum { RUNS = 400, OVERRIDES = 100000 };
    struct bench *b = *state;
    const struct tt_asl_signal heartbeat = {.kind = TT_ASL_TASK_HEARTBEAT, .task = 1};
    yyjson_mut_doc *doc = tt_json_new(b->arena);
    yyjson_mut_val *overrides = yyjson_mut_obj(doc), *setting = yyjson_mut_obj(doc);
    start_map_runs(b, RUNS);
    yyjson_mut_obj_iter runs = yyjson_mut_obj_iter_with(b->now.map_runs);
    struct tt_str id = tt_json_mut_str_of(yyjson_mut_obj_iter_next(&runs));
    for (size_t i = 0; i < OVERRIDES; i++) {
        assert_true(yyjson_mut_obj_add_null(doc, overrides, tt_arena_printf(b->arena, "%zu", i)));
    }
    assert_true(tt_json_put_i64(doc, setting, TT_STR("maxConcurrency"), 7));
    assert_true(tt_json_put(doc, overrides, id, setting));
    b->run.info.map_run_updates = overrides;
    assert_int_equal(tt_asl_step(&b->run, b->now.state, &heartbeat, &b->now, NULL), TT_OK);
    assert_int_equal(tt_json_mut_get_i64(tt_json_member(b->now.map_runs, id), "maxConcurrency", 0),
                     7);
    assert_in_range(b->now.spent, 4 * OVERRIDES + 256 * RUNS, 6 * OVERRIDES);
}

static void timeouts_from_the_input_are_limited(void **state)
{
    struct bench *b = *state;
    tt_buf_c(&b->text, "{'StartAt':'T','States':{'T':{'Type':'Task','Resource':'w','End':true,"
                       "'TimeoutSecondsPath':'$.s','HeartbeatSecondsPath':'$.s'}}}");
    assert_int_equal(compile(b), TT_OK);
    b->run.info.input = TT_STR("{\"s\":18446744073709552}");
    assert_int_equal(tt_asl_start(&b->run, &b->now, NULL), TT_OK);
    assert_int_equal(b->now.wake_ms, 1000 + 99999999000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(memory_can_run_out_at_a_result, setup, teardown),
        cmocka_unit_test_setup_teardown(memory_can_run_out_at_a_batch, setup, teardown),
        cmocka_unit_test_setup_teardown(memory_can_run_out_at_the_branches, setup, teardown),
        cmocka_unit_test_setup_teardown(error_names_are_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(csv_headers_are_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(finding_a_state_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(splitting_without_separators_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(validation_ends_when_diagnostics_are_dropped, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(long_fields_are_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(long_result_paths_are_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(long_numeric_strings_are_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(large_items_are_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(map_runs_and_their_overrides_are_charged_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(timeouts_from_the_input_are_limited, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
