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
    unsigned changes, sent;
    char body[256]; /* last request sent to the servers */
    struct tt_clock clock;
    uint64_t now_ms; /* 0 to use the real clock */
};
static struct fixture *current; /* the send callback has no context */

static void restore(struct fixture *f);

static int fake_send(struct tt_api_client *client, const struct request *request,
                     struct tt_err *err)
{
    (void)client;
    (void)err;
    (void)snprintf(current->body, sizeof current->body, "%.*s %.*s %.*s", TT_STR_ARG(request->name),
                   TT_STR_ARG(request->subresource), TT_STR_ARG(request->body));
    current->sent++;
    request->done(request->ctx, 200, TT_STR("{}"), NULL);
    if (current->now_ms > 0 && current->sent == 1) {
        restore(current);
    } else {
        tt_loop_stop(current->loop);
    }
    return TT_OK;
}

static void changed(void *ctx)
{
    ((struct fixture *)ctx)->changes++;
}

/* Delivers an update for a local volume on `node` in `phase`. `more` holds additional metadata
 * members. */
static void update_volume(struct fixture *f, const char *name, const char *node, const char *phase,
                          const char *more)
{
    char json[1024];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"%s},\"spec\":{\"capacity\":{\"storage\":\"1Mi\"},"
                   "\"claimRef\":{\"namespace\":\"shop\",\"name\":\"c\",\"uid\":\"u1\"},"
                   "\"local\":{\"path\":"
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
    current = f;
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
    const struct claims_config config = {.send = fake_send,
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

static void create_directory(const struct fixture *f, const char *name)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/volumes/%s/data", f->root, name);
    assert_int_equal(tt_dir_create(path, 0700, NULL), TT_OK);
}

#define UNUSED_BY(uid) ",\"annotations\":{\"tutti.dev/unused-claim-uid\":\"" uid "\"}"

static void pods_find_the_volume_of_their_claim(void **state)
{
    struct fixture *f = *state;
    struct claimed claimed;
    char path[128];
    const struct tt_loop_config config = {.name = "test", .mailbox_max = 16};
    f->loop = tt_loop_new(&config, NULL);
    open_claims(f);
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    update_volume(f, "v1", "n1", "Available", "");
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    update_volume(f, "v1", "n1", "Bound", "");
    assert_int_equal(f->changes, 1);
    assert_int_equal(find(f, &claimed), TT_OK);
    assert_true(claimed.is_local);
    (void)snprintf(path, sizeof path, "%s/volumes/v1", f->root);
    assert_string_equal(claimed.directory, path);
    assert_true(claimed.is_provisioned);
    assert_int_equal(claimed.size, 1 << 20);
    assert_true(claimed.is_new);
    claims_tick(f->claims);
    assert_int_equal(f->sent, 0);
    create_directory(f, "v1");
    claims_tick(f->claims);
    claims_tick(f->claims); /* not resent immediately */
    assert_int_equal(f->sent, 1);
    assert_string_equal(f->body, "v1 status {\"status\":{\"reason\":\"DirectoryMade\"}}");
    update_volume(f, "v1", "n1", "Bound", UNUSED_BY("u1"));
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    update_volume(f, "v1", "n1", "Bound", UNUSED_BY("u0")); /* an earlier claim */
    assert_int_equal(find(f, &claimed), TT_OK);
    claims_volume_deleted(f->claims, TT_STR("v1"));
    assert_int_equal(find(f, &claimed), TT_EBUSY);
    update_volume(f, "v2", "n2", "Bound", "");
    assert_int_equal(find(f, &claimed), TT_EBADREQUEST);
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

static bool directory_exists(const struct fixture *f, const char *name)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/volumes/%s/data", f->root, name);
    return tt_path_exists(path);
}

#define DELETING ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\""

static void deliver_deletions(void *ctx)
{
    struct fixture *f = ctx;
    open_claims(f);
    update_volume(f, "used", "n1", "Bound", DELETING);     /* deleted while still bound */
    update_volume(f, "kept", "n1", "Released", "");        /* not marked for deletion yet */
    update_volume(f, "other", "n2", "Released", DELETING); /* on another node */
    update_volume(f, "gone", "n1", "Bound", "");
    claims_volume_deleted(f->claims, TT_STR("gone")); /* the volume is no longer known */
    update_volume(f, "over", "n1", "Released", DELETING);
    update_volume(f, "over", "n1", "Released", DELETING); /* two updates, one removal */
}

static void only_released_deleted_volumes_are_removed(void **state)
{
    static const char *const retained[] = {"used", "kept", "other", "gone"};
    struct fixture *f = *state;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = deliver_deletions, .ctx = f};
    for (size_t i = 0; i < sizeof retained / sizeof retained[0]; i++) {
        create_directory(f, retained[i]);
    }
    create_directory(f, "over");
    f->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(f->loop);
    assert_false(directory_exists(f, "over"));
    for (size_t i = 0; i < sizeof retained / sizeof retained[0]; i++) {
        assert_true(directory_exists(f, retained[i]));
    }
    assert_int_equal(f->sent, 1);
    assert_string_equal(f->body, "over status {\"status\":{\"reason\":\"DirectoryRemoved\"}}");
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

static void delete_then_stop(void *ctx)
{
    struct fixture *f = ctx;
    open_claims(f);
    update_volume(f, "over", "n1", "Released", DELETING);
    claims_stop(f->claims); /* while the thread pool removes it */
    tt_loop_stop(f->loop);
}

static void no_status_is_sent_after_stop(void **state)
{
    struct fixture *f = *state;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = delete_then_stop, .ctx = f};
    create_directory(f, "over");
    f->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(f->loop);
    assert_false(directory_exists(f, "over"));
    assert_int_equal(f->sent, 0);
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

/* Simulates a restore of the servers: the reported status is lost and the volume reappears
 * unchanged. */
static void restore(struct fixture *f)
{
    f->now_ms += 60000;
    update_volume(f, "over", "n1", "Released", DELETING);
}

static void delete_one(void *ctx)
{
    struct fixture *f = ctx;
    open_claims(f);
    update_volume(f, "over", "n1", "Released", DELETING);
}

static void status_is_resent_after_restore(void **state)
{
    struct fixture *f = *state;
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = delete_one, .ctx = f};
    f->now_ms = 1000;
    create_directory(f, "over");
    f->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(f->loop);
    assert_int_equal(f->sent, 2);
    claims_free(f->claims);
    tt_loop_free(f->loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pods_find_the_volume_of_their_claim, setup, teardown),
        cmocka_unit_test_setup_teardown(only_released_deleted_volumes_are_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(no_status_is_sent_after_stop, setup, teardown),
        cmocka_unit_test_setup_teardown(status_is_resent_after_restore, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
