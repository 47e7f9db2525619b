/* Tests that background work fails without a crash if the server cannot create a thread. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "reconciler/provider/git/fetch.h"
#include "server/backup/schedule.h"

__typeof__(pthread_create) __wrap_pthread_create;
__typeof__(tt_replica_cluster) __wrap_tt_replica_cluster;
__typeof__(tt_replica_store) __wrap_tt_replica_store;
__typeof__(tt_store_version) __wrap_tt_store_version;
__typeof__(tt_version_revision) __wrap_tt_version_revision;

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*start)(void *),
                          void *arg)
{
    (void)thread, (void)attr, (void)start, (void)arg;
    return EAGAIN;
}

static int confirm_read(struct tt_cluster *cluster, struct tt_read_op *op)
{
    (void)cluster;
    *mock_ptr_type(struct tt_read_op **) = op;
    return TT_OK;
}

struct tt_cluster *__wrap_tt_replica_cluster(struct tt_replica *replica)
{
    static struct tt_cluster cluster = {.read_index = confirm_read};
    (void)replica;
    return &cluster;
}

struct tt_store *__wrap_tt_replica_store(struct tt_replica *replica)
{
    (void)replica;
    return NULL;
}

struct tt_version *__wrap_tt_store_version(struct tt_store *store)
{
    (void)store;
    return NULL;
}

uint64_t __wrap_tt_version_revision(const struct tt_version *version)
{
    (void)version;
    return 1;
}

static void scheduled_backup_fails(void **state)
{
    static struct server_options options = {.backup.dir = "/nonexistent"};
    struct tt_read_op *read = NULL;
    TT_AUTO_BUF struct tt_buf metrics;
    (void)state;
    tt_buf_init(&metrics, 4096);
    struct server_backups *backups = server_backups_new(&options, NULL, NULL);
    will_return(confirm_read, &read);
    server_backups_tick(backups, NULL);
    read->done(read);
    server_backups_tick(backups, NULL);
    server_backups_write_metrics(backups, &metrics);
    assert_true(tt_str_find_str(tt_buf_view(&metrics), TT_STR("consecutive_failures 1\n")) >= 0);
    server_backups_stop(backups);
    server_backups_free(backups);
}

static void unexpected_outcome(void *ctx, const struct tt_git_outcome *outcome)
{
    (void)ctx, (void)outcome;
    fail();
}

static void git_fetch_is_rejected(void **state)
{
    const struct tt_git_config config = {
        .cache_dir = "/nonexistent", .egress_hosts = "192.0.2.1", .fetches_max = 1};
    const struct tt_git_request request = {.cache_key = TT_STR("a"),
                                           .url = TT_STR("https://192.0.2.1/a.git"),
                                           .timeout_ms = 1000,
                                           .done = unexpected_outcome};
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    struct tt_git_fetcher *fetcher = tt_git_fetcher_new(loop, &config);
    struct tt_git_fetch *fetch;
    (void)state;
    assert_int_equal(tt_git_fetch_start(fetcher, &request, &fetch, NULL), TT_EBUSY);
    tt_git_fetcher_remove_cache(fetcher, request.cache_key);
    tt_git_fetcher_close(fetcher);
    tt_loop_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scheduled_backup_fails),
        cmocka_unit_test(git_fetch_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
