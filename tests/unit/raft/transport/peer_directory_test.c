/* Tests the peer directory: the first incarnation seen for a member is permanent, including across
 * crashes and file damage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"
#include "raft/storage/disk_memory.h"
#include "raft/transport/peer_directory.h"

#define CLUSTER "00000000-0000-4000-8000-000000000001"
#define OTHER   "00000000-0000-4000-8000-000000000002"

struct world {
    struct tt_disk_memory *memory;
    const struct tt_disk *disk;
};

static int world_up(void **state)
{
    struct world *world = test_calloc(1, sizeof *world);
    world->memory = tt_disk_memory_new();
    world->disk = tt_disk_memory_disk(world->memory);
    assert_int_equal(tt_disk_mkdir(world->disk, "m", NULL), TT_OK);
    *state = world;
    return 0;
}

static int world_down(void **state)
{
    struct world *world = *state;
    tt_disk_memory_free(world->memory);
    test_free(world);
    return 0;
}

static struct tt_peer_directory *open_directory(const struct world *world, const char *cluster_id)
{
    struct tt_peer_directory *directory = NULL;
    assert_int_equal(tt_peer_directory_open(world->disk, "m", cluster_id, &directory, NULL), TT_OK);
    return directory;
}

static void first_incarnation_of_a_member_is_permanent(void **state)
{
    struct tt_peer_directory *directory = open_directory(*state, CLUSTER);
    assert_int_equal(tt_peer_directory_get(directory, 3), 0);
    assert_int_equal(tt_peer_directory_register(directory, 3, 77, NULL), TT_OK);
    assert_int_equal(tt_peer_directory_register(directory, 3, 77, NULL), TT_OK);
    assert_int_equal(tt_peer_directory_register(directory, 3, 78, NULL), TT_ECONFLICT);
    assert_int_equal(tt_peer_directory_register(directory, 2, 78, NULL), TT_OK);
    assert_int_equal(tt_peer_directory_get(directory, 3), 77);
    tt_peer_directory_free(directory);
    directory = open_directory(*state, CLUSTER);
    assert_int_equal(tt_peer_directory_get(directory, 3), 77);
    assert_int_equal(tt_peer_directory_register(directory, 3, 78, NULL), TT_ECONFLICT);
    tt_peer_directory_free(directory);
}

static void peer_without_an_incarnation_is_rejected(void **state)
{
    struct tt_peer_directory *directory = open_directory(*state, CLUSTER);
    assert_int_equal(tt_peer_directory_register(directory, 3, 0, NULL), TT_EPROTO);
    tt_peer_directory_free(directory);
}

static void recovered_cluster_starts_with_an_empty_directory(void **state)
{
    struct tt_peer_directory *directory = open_directory(*state, CLUSTER);
    assert_int_equal(tt_peer_directory_register(directory, 3, 77, NULL), TT_OK);
    tt_peer_directory_free(directory);
    directory = open_directory(*state, OTHER);
    assert_int_equal(tt_peer_directory_get(directory, 3), 0);
    assert_int_equal(tt_peer_directory_register(directory, 3, 78, NULL), TT_OK);
    tt_peer_directory_free(directory);
}

/* An incarnation that could not be persisted is not recorded, and a recorded one survives a
 * crash. */
static void peer_is_recorded_only_once_durable(void **state)
{
    struct world *world = *state;
    for (uint64_t nth = 1;; nth++) {
        struct tt_peer_directory *directory = open_directory(world, CLUSTER);
        struct tt_rng rng;
        tt_rng_seed(&rng, nth);
        tt_disk_memory_fail_at(world->memory, nth, TT_ENOSPACE);
        int r = tt_peer_directory_register(directory, nth, 500 + nth, NULL);
        assert_int_equal(tt_peer_directory_get(directory, nth), r == TT_OK ? 500 + nth : 0);
        tt_peer_directory_free(directory);
        tt_disk_memory_crash(world->memory, &rng);
        if (r == TT_OK) {
            directory = open_directory(world, CLUSTER);
            assert_int_equal(tt_peer_directory_get(directory, nth), 500 + nth);
            tt_peer_directory_free(directory);
            assert_true(nth > 2);
            return;
        }
    }
}

static void full_directory_evicts_the_smallest_id(void **state)
{
    struct tt_peer_directory *directory = open_directory(*state, CLUSTER);
    for (uint64_t id = 1; id <= TT_PEER_DIRECTORY_ENTRIES_MAX + 1; id++) {
        assert_int_equal(tt_peer_directory_register(directory, id, 1000 + id, NULL), TT_OK);
    }
    assert_int_equal(tt_peer_directory_get(directory, 1), 0);
    assert_int_equal(tt_peer_directory_get(directory, 2), 1002);
    assert_int_equal(tt_peer_directory_get(directory, TT_PEER_DIRECTORY_ENTRIES_MAX + 1),
                     1001 + TT_PEER_DIRECTORY_ENTRIES_MAX);
    tt_peer_directory_free(directory);
}

static void damaged_directory_is_reported_as_corrupt(void **state)
{
    struct world *world = *state;
    struct tt_peer_directory *directory = open_directory(world, CLUSTER);
    assert_int_equal(tt_peer_directory_register(directory, 3, 77, NULL), TT_OK);
    tt_peer_directory_free(directory);
    struct tt_buf bytes;
    assert_int_equal(tt_disk_load(world->disk, "m/peers", 4096, &bytes, NULL), TT_OK);
    for (size_t i = 0; i < bytes.len; i++) {
        bytes.ptr[i] ^= 1;
        assert_int_equal(tt_disk_replace(world->disk, "m", "peers", tt_buf_view(&bytes), NULL),
                         TT_OK);
        directory = NULL;
        assert_int_equal(tt_peer_directory_open(world->disk, "m", CLUSTER, &directory, NULL),
                         TT_ECORRUPT);
        bytes.ptr[i] ^= 1;
    }
    assert_int_equal(tt_disk_replace(world->disk, "m", "peers",
                                     tt_str_head(tt_buf_view(&bytes), bytes.len - 1), NULL),
                     TT_OK);
    assert_int_equal(tt_peer_directory_open(world->disk, "m", CLUSTER, &directory, NULL),
                     TT_ECORRUPT);
    tt_buf_fini(&bytes);
}

#define DIRECTORY_TEST(name) cmocka_unit_test_setup_teardown(name, world_up, world_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        DIRECTORY_TEST(first_incarnation_of_a_member_is_permanent),
        DIRECTORY_TEST(peer_without_an_incarnation_is_rejected),
        DIRECTORY_TEST(recovered_cluster_starts_with_an_empty_directory),
        DIRECTORY_TEST(peer_is_recorded_only_once_durable),
        DIRECTORY_TEST(full_directory_evicts_the_smallest_id),
        DIRECTORY_TEST(damaged_directory_is_reported_as_corrupt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
