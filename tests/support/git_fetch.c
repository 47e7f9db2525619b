/* Runs Git fetches for tests/integration/git_fetch_test.py, in the sandbox that a server uses.
 *
 *   git_fetch CACHE_DIR EGRESS DOWNLOAD_SIZE_MAX CACHE_SIZE_MAX
 *
 * Reads one JSON request per line, and responds to each with one line. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/json/json.h"
#include "reconciler/provider/git/fetch.h"
#include "reconciler/provider/guard.h"
#include "reconciler/provider/sandbox.h"

enum {
    ARGUMENT_COUNT = 5,
    CHUNK_SIZE = 4096,
    REQUEST_SIZE_MAX = 64 << 10,
    SIZE_LIMIT = 64 << 20,
    TIMEOUT_MS = 600000,
};

struct driver {
    struct tt_loop *loop;
    struct tt_git_fetcher *fetcher;
    struct tt_git_fetch *fetch; /* NULL: none is running */
    struct tt_arena *arena;
    bool is_waiting; /* the fetch was denied a permit */
};

static void add_manifests(yyjson_mut_doc *doc, yyjson_mut_val *root,
                          const struct tt_git_manifests *manifests)
{
    yyjson_mut_val *objects = yyjson_mut_obj_add_arr(doc, root, "objects");
    yyjson_mut_val *problems = yyjson_mut_obj_add_arr(doc, root, "problems");
    for (size_t i = 0; i < manifests->object_count; i++) {
        const struct tt_git_object *object = &manifests->objects[i];
        yyjson_mut_val *row = yyjson_mut_arr_add_arr(doc, objects);
        yyjson_mut_arr_add_str(doc, row, object->file);
        yyjson_mut_arr_add_uint(doc, row, object->line);
        yyjson_mut_arr_add_strn(doc, row, object->json.ptr, object->json.len);
    }
    for (size_t i = 0; i < manifests->problem_count; i++) {
        const struct tt_git_problem *problem = &manifests->problems[i];
        yyjson_mut_val *row = yyjson_mut_arr_add_arr(doc, problems);
        yyjson_mut_arr_add_str(doc, row, problem->file);
        yyjson_mut_arr_add_uint(doc, row, problem->line);
        yyjson_mut_arr_add_str(doc, row, problem->message);
    }
}

static void respond(void *ctx, const struct tt_git_outcome *outcome)
{
    struct driver *driver = ctx;
    TT_AUTO(tt_git_manifests) manifests = outcome->manifests;
    TT_AUTO_BUF struct tt_buf line = {.ptr = NULL};
    yyjson_mut_doc *doc = tt_json_new(driver->arena);
    yyjson_mut_val *root = yyjson_mut_obj(doc);
    yyjson_mut_obj_add_str(doc, root, "code", tt_err_name(outcome->code));
    yyjson_mut_obj_add_str(doc, root, "message", outcome->message);
    yyjson_mut_obj_add_bool(doc, root, "unchanged", outcome->is_unchanged);
    yyjson_mut_obj_add_bool(doc, root, "rewritten", outcome->is_rewritten);
    yyjson_mut_obj_add_str(doc, root, "commit", outcome->commit.hash);
    yyjson_mut_obj_add_sint(doc, root, "time", outcome->commit.time_s);
    yyjson_mut_obj_add_str(doc, root, "author", outcome->commit.author);
    yyjson_mut_obj_add_str(doc, root, "subject", outcome->commit.subject);
    yyjson_mut_obj_add_uint(doc, root, "cpu_us", outcome->cpu_us);
    if (manifests != NULL) {
        add_manifests(doc, root, manifests);
    }
    tt_buf_init(&line, SIZE_LIMIT);
    tt_json_mut_write(&line, root);
    (void)printf("%s\n", line.ptr);
    (void)fflush(stdout);
    driver->fetch = NULL;
    /* The loop also runs messages just before it polls, and that poll would block forever. */
    uv_stop(tt_loop_uv(driver->loop));
}

static struct tt_git_ref read_ref(yyjson_val *root)
{
    static const char *const names[] = {
        [TT_GIT_BRANCH] = "branch", [TT_GIT_TAG] = "tag", [TT_GIT_COMMIT] = "commit"};
    for (enum tt_git_ref_type type = TT_GIT_BRANCH; type <= TT_GIT_COMMIT; type++) {
        if (tt_json_get(root, names[type]) != NULL) {
            return (struct tt_git_ref){type, tt_json_get_str(root, names[type])};
        }
    }
    return (struct tt_git_ref){.type = TT_GIT_DEFAULT_BRANCH};
}

static bool deny_permit(void *ctx)
{
    struct driver *driver = ctx;
    driver->is_waiting = true;
    uv_stop(tt_loop_uv(driver->loop)); /* as in respond */
    return false;
}

static void handle(struct driver *driver, yyjson_val *root)
{
    struct tt_err err;
    const struct tt_git_request request = {
        .cache_key = tt_json_get_str(root, "key"),
        .url = tt_json_get_str(root, "url"),
        .ref = read_ref(root),
        .path = tt_json_get_str(root, "path"),
        .credentials = {.username = tt_json_get_str(root, "username"),
                        .password = tt_json_get_str(root, "password"),
                        .bearer_token = tt_json_get_str(root, "bearerToken"),
                        .ca = tt_json_get_str(root, "ca"),
                        .identity = tt_json_get_str(root, "identity"),
                        .known_hosts = tt_json_get_str(root, "known_hosts")},
        .known_commit = tt_json_get_str(root, "known"),
        .ancestor = tt_json_get_str(root, "ancestor"),
        .timeout_ms = (uint32_t)tt_json_get_i64(root, "timeout_ms", TIMEOUT_MS),
        .may_load = tt_json_get(root, "cancel_at_permit") != NULL ? deny_permit : NULL,
        .done = respond,
        .ctx = driver};
    int64_t turns_until_cancel = tt_json_get_i64(root, "cancel_after_turns", -1);
    tt_err_init(&err);
    uv_update_time(tt_loop_uv(driver->loop));
    if (tt_json_get(root, "remove") != NULL) {
        tt_git_fetcher_remove_cache(driver->fetcher, request.cache_key);
    } else {
        TT_IGNORE(tt_git_fetch_start(driver->fetcher, &request, &driver->fetch, &err));
    }
    if (driver->fetch == NULL) {
        respond(driver, &(struct tt_git_outcome){.code = err.code, .message = tt_err_cause(&err)});
    }
    while (driver->fetch != NULL) {
        if (turns_until_cancel-- == 0 || driver->is_waiting) {
            driver->is_waiting = false;
            tt_git_fetch_cancel(driver->fetch);
        }
        (void)uv_run(tt_loop_uv(driver->loop), UV_RUN_ONCE);
    }
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "guard") == 0) {
        return tt_guard_run(argc - 2, argv + 2);
    }
    TT_ASSERT(argc == ARGUMENT_COUNT);
    const struct tt_sandbox sandbox = {.is_best_effort = true, .hidden = {argv[1]}};
    const struct tt_git_config config = {.cache_dir = argv[1],
                                         .egress_hosts = argv[2],
                                         .sandbox = &sandbox,
                                         .fetches_max = 1,
                                         .download_size_max = strtoull(argv[3], NULL, 10),
                                         .cache_size_max = strtoull(argv[4], NULL, 10)};
    struct driver driver = {
        .loop = tt_loop_new(
            &(struct tt_loop_config){.name = "test", .mailbox_max = 1, .stall_ms_max = TIMEOUT_MS},
            NULL),
        .arena = tt_arena_new(CHUNK_SIZE, SIZE_LIMIT)};
    TT_AUTO_FREE char *line = tt_xmalloc(REQUEST_SIZE_MAX);
    (void)signal(SIGPIPE, SIG_IGN);
    driver.fetcher = tt_git_fetcher_new(driver.loop, &config);
    while (fgets(line, REQUEST_SIZE_MAX, stdin) != NULL) {
        yyjson_doc *doc = NULL;
        int r = tt_json_read(driver.arena, tt_str_c(line), &doc, NULL);
        TT_ASSERT(r == TT_OK);
        handle(&driver, yyjson_doc_get_root(doc));
        tt_arena_reset(driver.arena);
    }
    tt_git_fetcher_close(driver.fetcher);
    tt_loop_free(driver.loop);
    tt_arena_free(driver.arena);
    return EXIT_SUCCESS;
}
