/* Tests which identities are accepted when ca.crt also contains the CA of another trust domain. */
#include "lib/tls/pki_internal.h"
#include "tests/unit/lib/tls/world.h"

static struct tt_pki_ca *new_ca(const char *cluster)
{
    struct tt_pki_ca *ca = NULL;
    assert_int_equal(tt_pki_ca_new(cluster, tt_clock_wall_ms(tt_clock_real()), 0, &ca, NULL), 0);
    return ca;
}

/* Makes both sides trust `other` in addition to the fixture's CA. */
static void trust_too(struct world *world, const struct tt_pki_ca *other)
{
    TT_AUTO_BUF struct tt_buf own = {0};
    TT_AUTO_BUF struct tt_buf more = {0};
    TT_AUTO_BUF struct tt_buf both = {0};
    char path[FIXTURE_PATH_SIZE];
    bool changed = false;
    assert_int_equal(tt_pki_ca_cert_pem(world->fixture.ca, &own, NULL), 0);
    assert_int_equal(tt_pki_ca_cert_pem(other, &more, NULL), 0);
    assert_int_equal(tt_pki_bundle(tt_buf_view(&own), tt_buf_view(&more), &both, NULL), 0);
    assert_int_equal(tt_file_write_atomic(fixture_path(&world->fixture, "ca.crt", path),
                                          tt_buf_view(&both), 0644, NULL),
                     0);
    assert_int_equal(tt_tls_context_reload(world->server_tls, &changed, NULL), 0);
    assert_true(changed);
    assert_int_equal(tt_tls_context_reload(world->client_tls, &changed, NULL), 0);
}

static void issue_user(struct world *world, const struct tt_pki_ca *ca)
{
    fixture_issue(&world->fixture, ca,
                  &(struct tt_pki_subject){
                      .role = TT_IDENTITY_USER, .name = "admin", .groups = "tutti:admins"},
                  "guest");
}

/* Reports whether the server accepts guest.crt. The client pins the CA, so it does not check the
 * server's trust domain. */
static bool server_accepts_guest(struct world *world, struct pair *pair)
{
    char pin[TT_PKI_FINGERPRINT_SIZE];
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_tls_context *tls = NULL;
    assert_int_equal(tt_pki_ca_fingerprint(world->fixture.ca, pin, NULL), 0);
    struct tt_tls_config config = fixture_config(false, paths, &world->fixture, "guest");
    config.ca_path = NULL;
    config.pinned_ca_sha256 = pin;
    assert_int_equal(tt_tls_context_new(&config, &tls, NULL), 0);
    pair_connect(pair, &world->acceptor, tls, NULL);
    while (!pair->server.opened && !pair->server.closed) {
        (void)uv_run(tt_loop_uv(world->fixture.loop), UV_RUN_ONCE);
    }
    bool opened = pair->server.opened;
    pair_close(pair);
    tt_tls_context_unref(tls);
    return opened;
}

static void foreign_admin_is_rejected_despite_trusted_ca(void **state)
{
    struct world *world = *state;
    struct pair pair;
    TT_AUTO(tt_pki_ca) foreign = new_ca("elsewhere");
    trust_too(world, foreign);
    issue_user(world, foreign);
    assert_false(server_accepts_guest(world, &pair));
    assert_non_null(strstr(pair.server.error, "spiffe://elsewhere/user/admin belongs to another"));
    issue_user(world, world->fixture.ca);
    assert_true(server_accepts_guest(world, &pair));
}

static void ca_cannot_issue_for_another_domain(void **state)
{
    struct world *world = *state;
    struct pair pair;
    TT_AUTO(tt_pki_ca) foreign = new_ca("elsewhere");
    trust_too(world, foreign);
    memcpy(foreign->cluster, "test", sizeof "test"); /* signs for a domain that is not its own */
    issue_user(world, foreign);
    assert_false(server_accepts_guest(world, &pair));
    assert_non_null(strstr(pair.server.error, "cannot issue identities for another cluster"));
}

static void two_cas_of_one_domain_are_both_valid(void **state)
{
    struct world *world = *state;
    struct pair pair;
    TT_AUTO(tt_pki_ca) successor = new_ca("test");
    trust_too(world, successor);
    issue_user(world, successor);
    assert_true(server_accepts_guest(world, &pair));
    issue_user(world, world->fixture.ca);
    assert_true(server_accepts_guest(world, &pair));
}

/* Reports whether the client accepts a server certificate that `ca` issued for `role`. The error is
 * in pair->client. */
static bool client_accepts(struct world *world, const struct tt_pki_ca *ca, enum tt_role role,
                           struct pair *pair)
{
    struct acceptor acceptor;
    fixture_issue(&world->fixture, ca,
                  &(struct tt_pki_subject){.role = role, .name = "s1", .hosts = "127.0.0.1"},
                  "other");
    struct tt_tls_context *tls = fixture_context(&world->fixture, true, "other");
    acceptor_open(&acceptor, &world->fixture, tls);
    pair_connect(pair, &acceptor, world->client_tls, "127.0.0.1");
    while (!pair->client.opened && !pair->client.closed) {
        (void)uv_run(tt_loop_uv(world->fixture.loop), UV_RUN_ONCE);
    }
    bool opened = pair->client.opened;
    pair_close(pair);
    acceptor_close(&acceptor);
    tt_tls_context_unref(tls);
    return opened;
}

static void client_accepts_only_servers_of_its_domain(void **state)
{
    struct world *world = *state;
    struct pair pair;
    TT_AUTO(tt_pki_ca) foreign = new_ca("elsewhere");
    trust_too(world, foreign);
    assert_false(client_accepts(world, foreign, TT_IDENTITY_SERVER, &pair));
    assert_non_null(strstr(pair.client.error, "belongs to another cluster"));
    assert_true(client_accepts(world, world->fixture.ca, TT_IDENTITY_SERVER, &pair));
    assert_false(client_accepts(world, world->fixture.ca, TT_IDENTITY_AGENT, &pair));
    assert_non_null(strstr(pair.client.error, "not a server of the cluster"));
}

static void a_context_does_not_change_its_cluster(void **state)
{
    struct world *world = *state;
    bool changed = false;
    struct tt_err err;
    char text[512];
    TT_AUTO(tt_pki_ca) foreign = new_ca("elsewhere");
    tt_err_init(&err);
    fixture_issue(
        &world->fixture, foreign,
        &(struct tt_pki_subject){.role = TT_IDENTITY_SERVER, .name = "s1", .hosts = "127.0.0.1"},
        "server");
    assert_int_equal(tt_tls_context_reload(world->server_tls, &changed, &err), TT_ETLS);
    (void)tt_err_format(&err, text, sizeof text);
    assert_non_null(strstr(text, "is for the cluster \"elsewhere\", not for \"test\""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, world_up, world_down)
        WORLD_TEST(foreign_admin_is_rejected_despite_trusted_ca),
        WORLD_TEST(ca_cannot_issue_for_another_domain),
        WORLD_TEST(two_cas_of_one_domain_are_both_valid),
        WORLD_TEST(client_accepts_only_servers_of_its_domain),
        WORLD_TEST(a_context_does_not_change_its_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
