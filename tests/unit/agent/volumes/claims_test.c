/* Tests the agent's view of claimed volumes: what pods mount, and that a directory is removed only
 * after the servers report that its claim is deleted. */
#include "agent/volumes/claims.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/file.h"

struct fixture {
    struct tt_loop *loop;
    struct claims *claims;
    char root[64];
    unsigned changes, told;
    char body[256]; /* last request sent to the servers */
    struct tt_clock clock;
    uint64_t now_ms; /* 0 to use the real clock */
};
static struct fixture *now; /* the send callback has no context */

static void restore(struct fixture *f);

static int send_it(struct tt_api_client *client, const struct request *request, struct tt_err *err)
{
    (void)client;
    (void)err;
    (void)snprintf(now->body, sizeof now->body, "%.*s %.*s %.*s", TT_STR_ARG(request->name),
                   TT_STR_ARG(request->subresource), TT_STR_ARG(request->body));
    now->told++;
    request->done(request->ctx, 200, TT_STR("{}"), NULL);
    if (now->now_ms > 0 && now->told == 1) {
        restore(now);
    } else {
        tt_loop_stop(now->loop);
    }
    return TT_OK;
}

static void changed(void *ctx)
{
    ((struct fixture *)ctx)->changes++;
}

/* Delivers an update for a local volume on `node` in `phase`. `more` holds additional metadata
 * members. */
static void see(struct fixture *f, const char *name, const char *node, const char *phase,
                const char *more)
{
    char json[1024];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"%s},\"spec\":{\"capacity\":{\"storage\":\"1Mi\"},"
                   "\"claimRef\":{\"namespace\":\"shop\",\"name\":\"c\"},\"local\":{\"path\":"
                   "\"volumes/%s\"},\"persistentVolumeReclaimPolicy\":\"Delete\",\"nodeAffinity\":{"
                   "\"required\":{\"nodeSelectorTerms\":[{\"matchExpressions\":[{\"key\":"
                   "\"kubernetes.io/hostname\",\"operator\":\"In\",\"values\":[\"%s\"]}]}]}}},"
                   "\"status\":{\"phase\":\"%s\"}}",
                   name, more, name, node, phase);
    claims_volume_changed(f->claims, tt_str_c(name), tt_str_c(json));
}

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    (void)snprintf(f->root, sizeof f->root, "/tmp/claims-test-XXXXXX");
    assert_non_null(mkdtemp(f->root));
    now = f;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    TT_IGNORE(tt_dir_remove_tree(f->root, NULL));
    tt_free(f);
    return 0;
}

static uint64_t read_ns(void *ctx)
{
    return ((struct fixture *)ctx)->now_ms * 1000000;
}

static void open_claims(struct fixture *f)
{
    f->clock = (struct tt_clock){.monotonic_ns = read_ns, .ctx = f};
    const struct claims_config config = {.send = send_it,
                                         .loop = f->loop,
                                         .clock = f->now_ms > 0 ? &f->clock : tt_clock_real(),
                                         .root = f->root,
                                         .node_name = "n1",
                                         .changed = changed,
                                         .ctx = f};
    f->claims = claims_new(&config);
}

static int find(struct fixture *f, struct claimed *ret_claimed)
{
    struct claim_source source = claims_source(f->claims);
    return source.find(source.ctx, TT_STR("shop"), TT_STR("c"), ret_claimed, NULL);
}

static void make(const struct fixture *f, const char *name)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/volumes/%s/data", f->root, name);
    assert_int_equal(tt_dir_make(path, 0700, NULL), TT_OK);
}

static void pods_find_the_volume_of_their_claim(void **state)
{
    struct fixture *f = *state;
    struct claimed claimed;
    char path[128];
    const struct tt_loop_config config = {.name = "test", .mailbox_max = 16};
    f->loop = tt_loop_new(&config, NULL);
    open_claims(f);
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    see(f, "v1", "n1", "Available", "");
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    see(f, "v1", "n1", "Bound", "");
    assert_int_equal(f->changes, 1);
    assert_int_equal(find(f, &claimed), TT_OK);
    (void)snprintf(path, sizeof path, "%s/volumes/v1", f->root);
    assert_string_equal(claimed.directory, path);
    assert_true(claimed.is_made);
    assert_int_equal(claimed.size, 1 << 20);
    assert_true(claimed.is_new);
    claims_tick(f->claims);
    assert_int_equal(f->told, 0);
    make(f, "v1");
    claims_tick(f->claims);
    claims_tick(f->claims); /* not resent immediately */
    assert_int_equal(f->told, 1);
    assert_string_equal(f->body, "v1 status {\"status\":{\"reason\":\"DirectoryMade\"}}");
    claims_volume_gone(f->claims, TT_STR("v1"));
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    see(f, "v2", "n2", "Bound", "");
    assert_int_equal(find(f, &claimed), TT_EBADREQUEST);
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

static bool is_there(const struct fixture *f, const char *name)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/volumes/%s/data", f->root, name);
    return tt_path_exists(path);
}

#define ENDING ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\""

static void see_ends(void *ctx)
{
    struct fixture *f = ctx;
    open_claims(f);
    see(f, "used", "n1", "Bound", ENDING);     /* deleted while still bound */
    see(f, "kept", "n1", "Released", "");      /* not marked for deletion yet */
    see(f, "other", "n2", "Released", ENDING); /* on another node */
    see(f, "gone", "n1", "Bound", "");
    claims_volume_gone(f->claims, TT_STR("gone")); /* the volume is no longer known */
    see(f, "over", "n1", "Released", ENDING);
    see(f, "over", "n1", "Released", ENDING); /* two updates, one removal */
}

static void only_what_is_over_is_removed(void **state)
{
    static const char *const stay[] = {"used", "kept", "other", "gone"};
    struct fixture *f = *state;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = see_ends, .ctx = f};
    for (size_t i = 0; i < sizeof stay / sizeof stay[0]; i++) {
        make(f, stay[i]);
    }
    make(f, "over");
    f->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(f->loop);
    assert_false(is_there(f, "over"));
    for (size_t i = 0; i < sizeof stay / sizeof stay[0]; i++) {
        assert_true(is_there(f, stay[i]));
    }
    assert_int_equal(f->told, 1);
    assert_string_equal(f->body, "over status {\"status\":{\"reason\":\"DirectoryRemoved\"}}");
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

static void see_one_end(void *ctx)
{
    struct fixture *f = ctx;
    open_claims(f);
    see(f, "over", "n1", "Released", ENDING);
    claims_stop(f->claims); /* while the thread pool removes it */
    tt_loop_stop(f->loop);
}

static void nobody_is_told_once_it_stops(void **state)
{
    struct fixture *f = *state;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = see_one_end, .ctx = f};
    make(f, "over");
    f->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(f->loop);
    assert_false(is_there(f, "over"));
    assert_int_equal(f->told, 0);
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

/* Simulates a restore of the servers: the reported status is lost and the volume reappears
 * unchanged. */
static void restore(struct fixture *f)
{
    f->now_ms += 60000;
    see(f, "over", "n1", "Released", ENDING);
}

static void see_one_end_twice(void *ctx)
{
    struct fixture *f = ctx;
    open_claims(f);
    see(f, "over", "n1", "Released", ENDING);
}

static void restored_servers_are_told_again(void **state)
{
    struct fixture *f = *state;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = see_one_end_twice, .ctx = f};
    f->now_ms = 1000;
    make(f, "over");
    f->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(f->loop);
    assert_int_equal(f->told, 2);
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pods_find_the_volume_of_their_claim, setup, teardown),
        cmocka_unit_test_setup_teardown(only_what_is_over_is_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(nobody_is_told_once_it_stops, setup, teardown),
        cmocka_unit_test_setup_teardown(restored_servers_are_told_again, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
