/* Tests how the agent treats a revocation list that predates the cluster it connects to. */
#include "agent/revoked.h"

#include "tests/unit/lib/tls/fixture.h"

#define STORE     "0a1b2c3d-0001-4001-5e6f7a8b-0003-4003"
#define RESTORED  "0a1b2c3d-0002-4002-5e6f7a8b-0003-4003"
#define RECREATED "0a1b2c3d-0001-4001-5e6f7a8b-0004-4004"

struct world {
    struct fixture fixture;
    struct tt_tls_context *port_tls;
    struct tt_tls_context *client_tls;
};

/* Stores a list as of revision 60 in which s1 was removed at revision 50. s1 has rejoined since. */
static int world_up(void **state)
{
    static const char list[] =
        "{\"storeId\":\"" STORE "\",\"revision\":60,\"timeMs\":1,\"revoked\":[],\"identities\":"
        "[{\"identity\":\"server/s1\",\"revision\":50,\"storeId\":\"\"}]}";
    struct world *world = test_calloc(1, sizeof *world);
    char path[FIXTURE_PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    fixture_up(&world->fixture);
    world->port_tls = fixture_context(&world->fixture, true, "server");
    world->client_tls = fixture_context(&world->fixture, false, "user");
    fixture_must(tt_file_write_atomic(fixture_path(&world->fixture, "revoked.json", path),
                                      tt_str_c(list), 0600, &err),
                 &err);
    *state = world;
    return 0;
}

static int world_down(void **state)
{
    struct world *world = *state;
    tt_tls_context_unref(world->port_tls);
    tt_tls_context_unref(world->client_tls);
    fixture_down(&world->fixture);
    test_free(world);
    return 0;
}

/* Reports whether a newly started agent accepts a certificate that the store `store_id` issued to
 * s1 at `revision`. */
static bool accepts_server(const struct world *world, const char *store_id, uint64_t revision)
{
    struct revoked revoked;
    struct tt_peer_identity s1 = {
        .role = TT_IDENTITY_SERVER, .name = "s1", .serial = "0a", .issued_revision = revision};
    (void)snprintf(s1.issued_store_id, sizeof s1.issued_store_id, "%s", store_id);
    revoked_init(&revoked, NULL, world->port_tls, world->client_tls, world->fixture.dir);
    return !tt_tls_context_is_revoked(world->client_tls, &s1);
}

static void restored_cluster_is_accepted(void **state)
{
    const struct world *world = *state;
    assert_true(accepts_server(world, RESTORED, 1000000000060));
    assert_true(accepts_server(world, STORE, 50));
    assert_false(accepts_server(world, STORE, 49));
    /* Issued before the restore, by an ancestor store. */
    assert_false(accepts_server(world, RESTORED, 49));
}

static void joining_recreated_cluster_discards_old_list(void **state)
{
    const struct world *world = *state;
    assert_false(accepts_server(world, RECREATED, 7));
    revoked_joined(world->fixture.dir, STORE); /* same cluster: the list stays valid */
    assert_false(accepts_server(world, STORE, 49));
    revoked_joined(world->fixture.dir, RECREATED);
    tt_tls_context_revoke(world->client_tls, "", NULL, 0); /* simulates a process restart */
    assert_true(accepts_server(world, RECREATED, 7));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(restored_cluster_is_accepted, world_up, world_down),
        cmocka_unit_test_setup_teardown(joining_recreated_cluster_discards_old_list, world_up,
                                        world_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
