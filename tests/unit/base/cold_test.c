/* Tests base/cold: values stay intact while they move to disk, and their space is reclaimed. */
#include "base/cold.h"

#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/file.h"
#include "base/mem.h"
#include "tests/support/random.h"

enum { VALUES = 6000, VALUE_SIZE_MAX = 4000, THREADS = 4 };

/* Free bytes that the fake fstatvfs reports. Set it before storing any value. */
static uint64_t disk_free;

/* Overrides the C library's fstatvfs. */
int fstatvfs(int fd, struct statvfs *ret)
{
    (void)fd;
    *ret = (struct statvfs){.f_frsize = 1, .f_bavail = disk_free};
    return 0;
}

struct value {
    const char *bytes; /* NULL if not stored or dropped */
    struct tt_cold_extent *extent;
    size_t size;
    char letter; /* value of every byte */
};
struct fixture {
    char dir[64];
    struct tt_pool *pool; /* one thread, so work runs in FIFO order */
    struct tt_cold *cold;
    struct tt_rng rng;
    struct value values[VALUES];
    sem_t reached;
    struct tt_work mark;
};

static void open_cold(struct fixture *f, uint64_t disk_spare)
{
    (void)snprintf(f->dir, sizeof f->dir, "/tmp/tutti-cold-XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    f->pool = tt_pool_new(1, 0, 64);
    const struct tt_cold_config config = {
        .dir = f->dir, .pool = f->pool, .disk_reserve = disk_spare};
    f->cold = tt_cold_new(&config);
}

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    tt_rng_seed(&f->rng, test_seed("cold"));
    disk_free = UINT64_C(1) << 40;
    assert_int_equal(sem_init(&f->reached, 0, 0), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_pool_free(f->pool);
    tt_cold_free(f->cold);
    int r = tt_dir_remove_tree(f->dir, NULL);
    (void)sem_destroy(&f->reached);
    tt_free(f);
    return r;
}

static void reach(struct tt_work *work)
{
    struct fixture *f = TT_CONTAINER_OF(work, struct fixture, mark);
    (void)sem_post(&f->reached);
}

/* Waits until the pool has finished all work submitted so far. */
static void drain_pool(struct fixture *f)
{
    f->mark = (struct tt_work){.work = reach};
    assert_int_equal(tt_pool_submit(f->pool, &f->mark), TT_OK);
    while (sem_wait(&f->reached) != 0) {
        /* Retry after a signal. */
    }
}

/* Stores all values and returns the number of bytes accepted. */
static uint64_t put_all(struct fixture *f)
{
    char bytes[VALUE_SIZE_MAX];
    uint64_t size = 0;
    for (size_t i = 0; i < VALUES; i++) {
        struct value *value = &f->values[i];
        value->size = 1 + tt_rng_below(&f->rng, VALUE_SIZE_MAX);
        value->letter = (char)('a' + i % 26);
        memset(bytes, value->letter, value->size);
        value->bytes = tt_cold_put(f->cold, TT_STR(""), tt_str(bytes, value->size), &value->extent);
        size += value->bytes != NULL ? value->size : 0;
    }
    return size;
}

static bool is_intact(const struct value *value)
{
    bool intact = true;
    for (size_t i = 0; i < value->size; i++) {
        intact = intact && value->bytes[i] == value->letter;
    }
    return intact;
}

static void drop(struct value *value)
{
    if (value->bytes != NULL) {
        value->bytes = NULL;
        tt_cold_drop(value->extent);
    }
}

static void values_are_readable_in_memory_and_on_disk(void **state)
{
    struct fixture *f = *state;
    open_cold(f, 0);
    uint64_t size = put_all(f);
    for (int round = 0; round < 3; round++) { /* in flight, from disk, and again */
        for (size_t i = 0; i < VALUES; i++) {
            assert_true(is_intact(&f->values[i]));
        }
        tt_cold_trim(f->cold);
        drain_pool(f);
    }
    assert_true(tt_cold_size(f->cold) > size - (1 << 20)); /* all but the newest */
    for (size_t i = 0; i < VALUES; i++) {
        drop(&f->values[i]);
    }
}

static void space_is_reclaimed_in_any_order(void **state)
{
    struct fixture *f = *state;
    open_cold(f, 0);
    for (int round = 0; round < 3; round++) {
        (void)put_all(f);
        for (size_t i = 0; i < VALUES; i++) { /* shuffles the drop order */
            size_t other = tt_rng_below(&f->rng, VALUES);
            struct value swapped = f->values[i];
            f->values[i] = f->values[other];
            f->values[other] = swapped;
        }
        for (size_t i = 0; i < VALUES; i++) {
            assert_true(is_intact(&f->values[i]));
            drop(&f->values[i]);
        }
        drain_pool(f);
        assert_int_equal(tt_cold_size(f->cold), 0);
    }
}

static void full_disk_rejects_puts_without_data_loss(void **state)
{
    struct fixture *f = *state;
    struct value *first = &f->values[0];
    open_cold(f, UINT64_MAX);
    (void)put_all(f);
    drain_pool(f); /* writing the first full extent failed */
    assert_int_equal(tt_cold_size(f->cold), 0);
    struct tt_cold_extent *extent;
    assert_null(tt_cold_put(f->cold, TT_STR(""), TT_STR("more"), &extent));
    assert_non_null(first->bytes);
    for (size_t i = 0; i < VALUES; i++) {
        assert_true(f->values[i].bytes == NULL || is_intact(&f->values[i]));
        drop(&f->values[i]);
    }
    /* With no write pending, the disk is retried after a second. */
    while ((first->bytes = tt_cold_put(f->cold, TT_STR(""), TT_STR("more"), &first->extent)) ==
           NULL) {
        (void)usleep(1000); /* polling interval; any value works */
    }
    drop(first);
}

/* The next snapshot needs the same amount of space again. */
static void file_size_is_limited_by_free_space(void **state)
{
    struct fixture *f = *state;
    open_cold(f, 1 << 20);
    disk_free = 5 << 20;
    (void)put_all(f);
    drain_pool(f);
    assert_in_range(tt_cold_size(f->cold), 1, 4 << 20);
    for (size_t i = 0; i < VALUES; i++) {
        assert_true(f->values[i].bytes == NULL || is_intact(&f->values[i]));
        drop(&f->values[i]);
    }
}

static bool put(struct fixture *f, struct value *value, const char *tenant, size_t size)
{
    static const char bytes[1 << 20];
    value->bytes = tt_cold_put(f->cold, tt_str_c(tenant), tt_str(bytes, size), &value->extent);
    drain_pool(f);
    return value->bytes != NULL;
}

/* Each small value retains an extent that is otherwise full of dropped bytes. */
static void dropped_values_count_towards_a_tenants_share(void **state)
{
    struct fixture *f = *state;
    struct value other = {0};
    size_t count = 0;
    open_cold(f, 0);
    disk_free = 16 << 20;
    while (put(f, &other, "a", (1 << 20) - 1) && put(f, &f->values[count++], "a", 1)) {
        drop(&other);
    }
    drop(&other);
    assert_in_range(count, 6, 11); /* the disk would allow 16 */
    assert_true(put(f, &other, "b", 1 << 20) || put(f, &other, "c", 1 << 20) ||
                put(f, &other, "d", 1 << 20)); /* one may have the same hash as "a" */
    drop(&other);
    for (size_t i = 0; i < count; i++) {
        drop(&f->values[i]);
    }
    drain_pool(f);
    assert_true(put(f, &other, "a", 1 << 20));
    drop(&other);
}

static void referenced_values_outlive_their_owner(void **state)
{
    struct fixture *f = *state;
    open_cold(f, 0);
    (void)put_all(f);
    drain_pool(f);
    tt_pool_free(TT_TAKE(f->pool));
    tt_cold_free(TT_TAKE(f->cold));
    for (size_t i = 0; i < VALUES; i++) {
        assert_true(is_intact(&f->values[i]));
        drop(&f->values[i]);
    }
}

struct dropper {
    struct value *values;
    size_t first; /* handles every THREADS-th value from here */
    bool intact;  /* all values read were intact */
};

static void *drop_some(void *arg)
{
    struct dropper *dropper = arg;
    dropper->intact = true;
    for (size_t i = dropper->first; i < VALUES; i += THREADS) {
        dropper->intact = dropper->intact && is_intact(&dropper->values[i]);
        drop(&dropper->values[i]);
    }
    return NULL;
}

/* The threads run while values are still being written to disk. */
static void any_thread_reads_and_drops(void **state)
{
    struct fixture *f = *state;
    pthread_t threads[THREADS];
    struct dropper droppers[THREADS];
    open_cold(f, 0);
    (void)put_all(f);
    for (size_t i = 0; i < THREADS; i++) {
        droppers[i] = (struct dropper){.values = f->values, .first = i};
        assert_int_equal(pthread_create(&threads[i], NULL, drop_some, &droppers[i]), 0);
    }
    for (size_t i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        assert_true(droppers[i].intact);
    }
    drain_pool(f);
    assert_int_equal(tt_cold_size(f->cold), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(values_are_readable_in_memory_and_on_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(space_is_reclaimed_in_any_order, setup, teardown),
        cmocka_unit_test_setup_teardown(full_disk_rejects_puts_without_data_loss, setup, teardown),
        cmocka_unit_test_setup_teardown(file_size_is_limited_by_free_space, setup, teardown),
        cmocka_unit_test_setup_teardown(dropped_values_count_towards_a_tenants_share, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(referenced_values_outlive_their_owner, setup, teardown),
        cmocka_unit_test_setup_teardown(any_thread_reads_and_drops, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
