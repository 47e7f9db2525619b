/* Tests TLS contexts: reloading, CA rotation under load, revocation, and joining with a pinned
 * CA. */
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "lib/tls/context_revision.h"
#include "lib/tls/internal.h"
#include "tests/unit/lib/tls/world.h"

static void reload(struct tt_tls_context *context, bool expected)
{
    struct tt_err err;
    bool changed = !expected;
    tt_err_init(&err);
    fixture_must(tt_tls_context_reload(context, &changed, &err), &err);
    assert_int_equal(changed, expected);
}

static void issue_server(struct world *world, const struct tt_pki_ca *ca)
{
    fixture_issue(
        &world->fixture, ca,
        &(struct tt_pki_subject){.role = TT_IDENTITY_SERVER, .name = "s1", .hosts = "127.0.0.1"},
        "server");
}

static void issue_user(struct world *world, const struct tt_pki_ca *ca)
{
    fixture_issue(&world->fixture, ca,
                  &(struct tt_pki_subject){.role = TT_IDENTITY_USER, .name = "alice"}, "user");
}

static bool pair_has_echo(void *ctx)
{
    return ((struct pair *)ctx)->client.received_size > 0;
}

/* Opens a connection, echoes one message and closes it cleanly. Stores the serial number of the
 * server's certificate. */
static void round_trip(struct world *world, char ret_server_serial[64])
{
    struct pair pair;
    pair_connect(&pair, &world->acceptor, world->client_tls, "spiffe://test/server/s1");
    pair.server.echo = true;
    assert_int_equal(tt_tls_stream_write(pair.client.stream, TT_STR("ping")), 0);
    if (!fixture_turn_until(&world->fixture, pair_has_echo, &pair)) {
        fail_msg("no echo: client %s, server %s", pair.client.error, pair.server.error);
    }
    memcpy(ret_server_serial, pair.client.peer.serial, 64);
    pair_close(&pair);
    assert_false(pair.client.failed || pair.server.failed);
}

static void reload_without_change_does_nothing(void **state)
{
    struct world *world = *state;
    reload(world->server_tls, false);
}

static void reload_affects_only_new_connections(void **state)
{
    struct world *world = *state;
    struct pair old;
    char before[64];
    char after[64];
    round_trip(world, before);
    pair_connect(&old, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &old));
    issue_server(world, world->fixture.ca);
    reload(world->server_tls, true);
    round_trip(world, after);
    assert_string_not_equal(before, after);
    old.server.echo = true;
    assert_int_equal(tt_tls_stream_write(old.client.stream, TT_STR("still here")), 0);
    tt_tls_stream_flush(old.client.stream);
    assert_true(fixture_turn_until(&world->fixture, pair_has_echo, &old));
    pair_close(&old);
}

static void bad_files_keep_the_old_material(void **state)
{
    struct world *world = *state;
    char path[FIXTURE_PATH_SIZE];
    char before[64];
    char after[64];
    bool changed = false;
    round_trip(world, before);
    (void)fixture_path(&world->fixture, "server.key", path);
    TT_AUTO_BUF struct tt_buf key = {0};
    assert_int_equal(tt_file_read(path, 4096, &key, NULL), 0);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("not a key"), 0600, NULL), 0);
    assert_int_equal(tt_tls_context_reload(world->server_tls, &changed, NULL), TT_ETLS);
    round_trip(world, after);
    assert_string_equal(before, after);
    issue_user(world, world->fixture.ca); /* a key that does not match the certificate */
    TT_AUTO_BUF struct tt_buf other = {0};
    char user[FIXTURE_PATH_SIZE];
    assert_int_equal(
        tt_file_read(fixture_path(&world->fixture, "user.key", user), 4096, &other, NULL), 0);
    assert_int_equal(tt_file_write_atomic(path, tt_buf_view(&other), 0600, NULL), 0);
    assert_int_equal(tt_tls_context_reload(world->server_tls, &changed, NULL), TT_ETLS);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(tt_tls_context_reload(world->server_tls, &changed, NULL), TT_ENOTFOUND);
    round_trip(world, after);
    assert_string_equal(before, after);
    assert_int_equal(tt_file_write_atomic(path, tt_buf_view(&key), 0600, NULL), 0);
    reload(world->server_tls, true);
    round_trip(world, after);
}

static void trust(struct world *world, const struct tt_pki_ca *a, const struct tt_pki_ca *b)
{
    TT_AUTO_BUF struct tt_buf pem_a = {0};
    TT_AUTO_BUF struct tt_buf pem_b = {0};
    TT_AUTO_BUF struct tt_buf both = {0};
    char path[FIXTURE_PATH_SIZE];
    assert_int_equal(tt_pki_ca_cert_pem(a, &pem_a, NULL), 0);
    assert_int_equal(tt_pki_ca_cert_pem(b, &pem_b, NULL), 0);
    assert_int_equal(tt_pki_bundle(tt_buf_view(&pem_a), tt_buf_view(&pem_b), &both, NULL), 0);
    assert_int_equal(tt_file_write_atomic(fixture_path(&world->fixture, "ca.crt", path),
                                          tt_buf_view(&both), 0644, NULL),
                     0);
    reload(world->server_tls, true);
    reload(world->client_tls, true);
}

/* With two CAs of the same name, the expiry is that of the CA that issued the certificate. */
static void certificate_and_ca_expiry_are_reported(void **state)
{
    enum { SHORT_S = 3600 * 24 * 40, LONG_S = TT_PKI_CA_VALIDITY_S_DEFAULT };
    struct world *world = *state;
    TT_AUTO(tt_pki_ca) short_lived = NULL;
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    uint64_t end_s = 0;
    uint64_t ca_end_s = 0;
    assert_int_equal(tt_pki_ca_new("test", now_ms, SHORT_S, &short_lived, NULL), 0);
    trust(world, short_lived, world->fixture.ca);
    tt_tls_context_expiry(world->server_tls, &end_s, &ca_end_s);
    assert_true(end_s > now_ms / 1000 && end_s <= now_ms / 1000 + TT_PKI_VALIDITY_S_DEFAULT);
    assert_true(ca_end_s > now_ms / 1000 + LONG_S / 2);
    issue_server(world, short_lived);
    reload(world->server_tls, true);
    tt_tls_context_expiry(world->server_tls, &end_s, &ca_end_s);
    assert_true(ca_end_s > end_s && ca_end_s < now_ms / 1000 + 2 * SHORT_S);
    issue_server(world, world->fixture.ca);
    trust(world, world->fixture.ca, world->fixture.ca);
}

/* Trusts both CAs, reissues the server's and then the user's certificate from the new CA, and
 * finally drops the old CA. New connections are made at every step, and one connection stays open
 * throughout. */
static void a_ca_is_rotated_under_load_without_an_error(void **state)
{
    enum { STEPS = 5, ROUND_TRIPS = 20 };
    struct world *world = *state;
    struct pair long_lived;
    struct tt_pki_ca *fresh = NULL;
    char serial[64];
    assert_int_equal(tt_pki_ca_new("test", tt_clock_wall_ms(tt_clock_real()), 0, &fresh, NULL), 0);
    pair_connect(&long_lived, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &long_lived));
    long_lived.server.echo = true;
    for (int step = 0; step < STEPS; step++) {
        if (step == 1) {
            trust(world, world->fixture.ca, fresh);
        } else if (step == 2) {
            issue_server(world, fresh);
            reload(world->server_tls, true);
        } else if (step == 3) {
            issue_user(world, fresh);
            reload(world->client_tls, true);
        } else if (step == 4) {
            trust(world, fresh, fresh);
        }
        for (int i = 0; i < ROUND_TRIPS; i++) {
            round_trip(world, serial);
        }
        long_lived.client.received_size = 0;
        assert_int_equal(tt_tls_stream_write(long_lived.client.stream, TT_STR("on")), 0);
        tt_tls_stream_flush(long_lived.client.stream);
        assert_true(fixture_turn_until(&world->fixture, pair_has_echo, &long_lived));
    }
    pair_close(&long_lived);
    assert_false(long_lived.client.failed);
    tt_pki_ca_free(fresh);
}

static void revoked_certificate_is_rejected_until_reinstated(void **state)
{
    struct world *world = *state;
    struct pair pair;
    char serial[64];
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    struct tt_peer_identity peer = pair.server.peer;
    pair_close(&pair);
    const struct tt_revocation revoked[] = {
        {.id = TT_STR("00ff")}, {.id = tt_str_c(peer.serial)}, {.id = TT_STR("abcd")}};
    tt_tls_context_revoke(world->server_tls, "", revoked, 3);
    assert_true(tt_tls_context_is_revoked(world->server_tls, &peer));
    struct tt_peer_identity other = peer;
    memcpy(other.serial, "00fe", sizeof "00fe");
    assert_false(tt_tls_context_is_revoked(world->server_tls, &other));
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
    assert_false(pair.server.opened);
    tt_tls_context_revoke(world->server_tls, "", NULL, 0);
    round_trip(world, serial);
    tt_tls_context_revoke_at(world->server_tls, 8, "", revoked, 3);
    tt_tls_context_revoke_at(world->server_tls, 7, "", NULL, 0); /* from a stalled thread */
    assert_true(tt_tls_context_is_revoked(world->server_tls, &peer));
    tt_tls_context_revoke_at(world->server_tls, 9, "", NULL, 0);
    assert_false(tt_tls_context_is_revoked(world->server_tls, &peer));
}

static void issue_at(struct world *world, uint64_t revision)
{
    fixture_issue(
        &world->fixture, world->fixture.ca,
        &(struct tt_pki_subject){
            .role = TT_IDENTITY_USER, .name = "alice", .store_id = "c1", .revision = revision},
        "user");
    reload(world->client_tls, true);
}

static void revoked_identity_needs_newer_certificate(void **state)
{
    struct world *world = *state;
    struct pair pair;
    char serial[64];
    const struct tt_revocation revoked = {.id = TT_STR("user.alice"), .revision = 7};
    issue_at(world, 5);
    round_trip(world, serial);
    tt_tls_context_revoke(world->server_tls, "c1", &revoked, 1);
    issue_at(world, 6); /* renewed, but before the revocation */
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
    assert_false(pair.server.opened);
    issue_at(world, 7);
    round_trip(world, serial);
    tt_tls_context_revoke(world->server_tls, "", NULL, 0);
}

/* ---- joining ------------------------------------------------------------------------------- */

static struct tt_tls_context *pinned_context(const char *sha256)
{
    struct tt_tls_context *context = NULL;
    struct tt_tls_config config = {.alpn = "test/1", .pinned_ca_sha256 = sha256};
    assert_int_equal(tt_tls_context_new(&config, &context, NULL), 0);
    return context;
}

static void a_joining_client_trusts_the_pinned_ca_only(void **state)
{
    struct world *world = *state;
    struct pair pair;
    struct acceptor acceptor;
    char pin[TT_PKI_FINGERPRINT_SIZE];
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_tls_config config = fixture_config(true, paths, &world->fixture, "server");
    struct tt_tls_context *open_tls = NULL;
    config.client_auth = TT_TLS_CLIENT_OPTIONAL;
    assert_int_equal(tt_tls_context_new(&config, &open_tls, NULL), 0);
    acceptor_open(&acceptor, &world->fixture, open_tls);

    assert_int_equal(tt_pki_ca_fingerprint(world->fixture.ca, pin, NULL), 0);
    struct tt_tls_context *right = pinned_context(pin);
    pair_connect(&pair, &acceptor, right, "127.0.0.1");
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    assert_int_equal(pair.server.peer.role, TT_IDENTITY_NONE); /* no certificate */
    assert_int_equal(pair.client.peer.role, TT_IDENTITY_SERVER);
    pair_close(&pair);

    pin[0] = pin[0] == '0' ? '1' : '0';
    struct tt_tls_context *wrong = pinned_context(pin);
    pair_connect(&pair, &acceptor, wrong, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
    assert_false(pair.client.opened);

    /* A certificate authenticates the client. */
    pair_connect(&pair, &acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    assert_int_equal(pair.server.peer.role, TT_IDENTITY_USER);
    pair_close(&pair);
    acceptor_close(&acceptor);
    tt_tls_context_unref(right);
    tt_tls_context_unref(wrong);
    tt_tls_context_unref(open_tls);
}

static void incomplete_configurations_are_rejected(void **state)
{
    struct world *world = *state;
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_tls_context *context = NULL;
    for (int i = 0; i < 6; i++) {
        struct tt_tls_config config = fixture_config(true, paths, &world->fixture, "server");
        config.cert_path = i == 0 ? NULL : config.cert_path;
        config.key_path = i == 1 ? NULL : config.key_path;
        config.ca_path = i == 2 ? NULL : config.ca_path;
        config.alpn = i == 3 ? "a,,b" : config.alpn;
        config.pinned_ca_sha256 = i == 4 ? "00" : NULL;
        if (i == 5) {
            config.server = false;
            config.ca_path = NULL;
            config.pinned_ca_sha256 = "not hex";
        }
        assert_int_equal(tt_tls_context_new(&config, &context, NULL), TT_EBADREQUEST);
    }
    assert_null(context);
}

/* Returns whether the server reads data from a client that first sends its certificate `count`
 * times and then `update_count` key updates. */
static bool accepts_client(struct world *world, int count, int update_count)
{
    struct tt_tls_context *client_tls = fixture_context(&world->fixture, false, "user");
    struct tt_tls_context *server_tls = fixture_context(&world->fixture, true, "server");
    SSL *client = tt_tls_context_ssl(client_tls, NULL);
    SSL *server = tt_tls_context_ssl(server_tls, NULL);
    BIO *ends[2];
    assert_int_equal(BIO_new_bio_pair(&ends[0], 1 << 16, &ends[1], 1 << 16), 1);
    SSL_set_bio(client, ends[0], ends[0]);
    SSL_set_bio(server, ends[1], ends[1]);
    for (int i = 1; i < count; i++) {
        assert_int_equal(SSL_add1_chain_cert(client, SSL_get_certificate(client)), 1);
    }
    assert_int_equal(SSL_connect(client), -1);
    assert_int_equal(SSL_accept(server), -1);
    assert_int_equal(SSL_connect(client), 1);
    for (int i = 0; i < update_count; i++) {
        assert_int_equal(SSL_key_update(client, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
        assert_int_equal(SSL_do_handshake(client), 1);
    }
    char byte = 0;
    assert_int_equal(SSL_write(client, &byte, 1), 1);
    bool is_accepted = SSL_read(server, &byte, 1) == 1;
    ERR_clear_error();
    SSL_free(client);
    SSL_free(server);
    tt_tls_context_unref(client_tls);
    tt_tls_context_unref(server_tls);
    return is_accepted;
}

static void long_certificate_list_is_rejected(void **state)
{
    assert_true(accepts_client(*state, 16, 0));
    assert_false(accepts_client(*state, 17, 0));
}

static void key_update_flood_ends_the_connection(void **state)
{
    assert_true(accepts_client(*state, 1, 100));
    assert_false(accepts_client(*state, 1, 200));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reload_without_change_does_nothing),
        cmocka_unit_test(long_certificate_list_is_rejected),
        cmocka_unit_test(key_update_flood_ends_the_connection),
        cmocka_unit_test(reload_affects_only_new_connections),
        cmocka_unit_test(bad_files_keep_the_old_material),
        cmocka_unit_test(revoked_certificate_is_rejected_until_reinstated),
        cmocka_unit_test(revoked_identity_needs_newer_certificate),
        cmocka_unit_test(a_joining_client_trusts_the_pinned_ca_only),
        cmocka_unit_test(incomplete_configurations_are_rejected),
        cmocka_unit_test(certificate_and_ca_expiry_are_reported),
        cmocka_unit_test(a_ca_is_rotated_under_load_without_an_error), /* last: it changes the CA */
    };
    return cmocka_run_group_tests(tests, world_up, world_down);
}
