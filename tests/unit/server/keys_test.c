/* Tests a server's root key: the whole cluster has one, and a second is never created by
 * accident. */
#include "server/keys.h"

#include <sys/stat.h>

#include "model/kinds/core/pod_account.h"
#include "tests/support/store_fixture.h"
#include "tests/unit/lib/tls/fixture.h"

struct world {
    struct fixture fixture;
    struct server_options options; /* a new single-server cluster with a passphrase */
    char passphrase[FIXTURE_PATH_SIZE];
    char data[FIXTURE_PATH_SIZE];
    char salt[FIXTURE_PATH_SIZE]; /* default path of the salt */
    char path[FIXTURE_PATH_SIZE];
    struct tt_arena *arena;
};

static int world_up(void **state)
{
    struct world *world = test_calloc(1, sizeof *world);
    fixture_up(&world->fixture);
    world->options.encryption_passphrase =
        fixture_path(&world->fixture, "passphrase", world->passphrase);
    world->options.data_dir = fixture_path(&world->fixture, "data", world->data);
    world->options.initial_count = 1;
    (void)fixture_path(&world->fixture, "data/seal.salt", world->salt);
    assert_int_equal(
        tt_file_write_atomic(world->passphrase, TT_STR("a long enough phrase\n"), 0600, NULL), 0);
    world->arena = tt_arena_new(4096, 1 << 20);
    *state = world;
    return 0;
}

static int world_down(void **state)
{
    struct world *world = *state;
    tt_arena_free(world->arena);
    fixture_down(&world->fixture);
    test_free(world);
    return 0;
}

/* Loads the keys. Returns NULL if the options are rejected. */
static struct server_keys *open_keys(struct world *world)
{
    struct server_keys *keys = NULL;
    int r = server_keys_new(&world->options, &keys, NULL);
    assert_true((r == TT_OK) == (keys != NULL));
    return keys;
}

static void sole_server_of_a_new_cluster_creates_its_salt(void **state)
{
    struct world *world = *state;
    struct server_keys *keys = open_keys(world);
    assert_non_null(keys);
    server_keys_free(keys);
    assert_true(tt_path_exists(world->salt));
}

static void passphrase_readable_by_others_is_rejected(void **state)
{
    struct world *world = *state;
    assert_int_equal(chmod(world->passphrase, 0640), 0);
    assert_null(open_keys(world));
    assert_int_equal(chmod(world->passphrase, 0400), 0);
    struct server_keys *keys = open_keys(world);
    assert_non_null(keys);
    server_keys_free(keys);
}

static void multi_server_cluster_requires_a_shared_salt(void **state)
{
    struct world *world = *state;
    world->options.initial_count = 3;
    assert_null(open_keys(world));
    world->options.initial_count = 0; /* --join, or a restart */
    assert_null(open_keys(world));
    assert_false(tt_path_exists(world->salt));
    world->options.encryption_salt = fixture_path(&world->fixture, "salt", world->path);
    assert_null(open_keys(world));
    assert_int_equal(tt_seal_salt_create(world->path, NULL), 0);
    struct server_keys *keys = open_keys(world);
    assert_non_null(keys);
    server_keys_free(keys);
}

static void lost_salt_is_not_recreated(void **state)
{
    struct world *world = *state;
    assert_int_equal(
        tt_dir_create(fixture_path(&world->fixture, "data/member", world->path), 0700, NULL), 0);
    assert_null(open_keys(world));
    assert_false(tt_path_exists(world->salt));
}

static int encrypt_secret(struct world *world, const struct server_keys *keys)
{
    struct tt_value value = {
        .codec = TT_CODEC_JSON, .splice = 13, .bytes = TT_STR("{\"metadata\":{\"name\":\"s\"}}")};
    return tt_value_seal(server_keys_sealer(keys), world->arena, TT_STR("o/core/secrets/default/s"),
                         &value, NULL);
}

/* Stores token signing keys that are encrypted with `keys`. */
static void put_token_keys(struct store_fixture *store, const struct server_keys *keys)
{
    const struct tt_sealer *sealer = server_keys_sealer(keys);
    struct tt_txn_op op = {.kind = TT_OP_PUT, .key = TT_STR(TT_TOKEN_KEYS_ROW)};
    char id[TT_SEAL_KEY_ID_SIZE];
    TT_AUTO_BUF struct tt_buf sealed;
    tt_buf_init(&sealed, 1024);
    assert_int_equal(sealer->seal(sealer, op.key, TT_STR("{}"), &sealed, id, NULL), TT_OK);
    op.value = (struct tt_value){
        .codec = TT_CODEC_SEALED, .key_id = tt_str_c(id), .bytes = tt_buf_view(&sealed)};
    (void)store_fixture_op(store, &op);
}

static void plaintext_of_an_encrypted_value_is_wiped(void **state)
{
    static const char json[] = "{\"metadata\":{\"name\":\"s\"}}";
    static const char zeros[sizeof json - 1];
    struct world *world = *state;
    struct server_keys *keys = open_keys(world);
    assert_non_null(keys);
    const char *plain = tt_arena_strndup(world->arena, json, sizeof json - 1);
    struct tt_value value = {
        .codec = TT_CODEC_JSON, .splice = 13, .bytes = tt_str(plain, sizeof json - 1)};
    assert_int_equal(tt_value_seal(server_keys_sealer(keys), world->arena,
                                   TT_STR("o/core/secrets/default/s"), &value, NULL),
                     TT_OK);
    tt_arena_reset(world->arena); /* keeps the chunk, so `plain` is still readable */
    assert_memory_equal(plain, zeros, sizeof zeros);
    server_keys_free(keys);
}

static void server_detects_a_key_mismatch(void **state)
{
    struct world *world = *state;
    struct store_fixture store;
    struct server_keys *first = open_keys(world);
    world->options.encryption_passphrase = NULL;
    world->options.encryption_key = fixture_path(&world->fixture, "root", world->path);
    assert_int_equal(tt_seal_root_create(world->path, NULL), 0);
    struct server_keys *other = open_keys(world);
    store_fixture_init(&store);
    server_keys_set_store(first, store.store);
    server_keys_set_store(other, store.store);
    assert_int_equal(encrypt_secret(world, other), TT_OK);
    put_token_keys(&store, first);
    assert_int_equal(encrypt_secret(world, first), TT_OK);
    assert_int_equal(encrypt_secret(world, other), TT_EUNAVAILABLE);
    put_token_keys(&store, other);
    assert_int_equal(encrypt_secret(world, first), TT_EUNAVAILABLE);
    assert_int_equal(encrypt_secret(world, other), TT_OK);
    /* During a rotation, the cluster's key is loaded but not active. */
    assert_int_equal(tt_seal_ring_add_file(server_keys_ring(first), world->path, NULL), TT_OK);
    assert_int_equal(tt_seal_root_create(fixture_path(&world->fixture, "next", world->path), NULL),
                     TT_OK);
    assert_int_equal(tt_seal_ring_add_file(server_keys_ring(first), world->path, NULL), TT_OK);
    assert_int_equal(encrypt_secret(world, first), TT_OK);
    store_fixture_fini(&store);
    server_keys_free(first);
    server_keys_free(other);
}

static void former_option_names_are_accepted(void **state)
{
    (void)state;
    struct server_options options;
    char *argv[] = {(char[]){"--name=s1"},
                    (char[]){"--data-dir=d"},
                    (char[]){"--cert=c"},
                    (char[]){"--key=k"},
                    (char[]){"--ca=a"},
                    (char[]){"--pod-range=10.1.0.0/16"},
                    (char[]){"--seal-passphrase=p"},
                    (char[]){"--seal-salt=s"}};
    assert_int_equal(server_options_parse(8, argv, &options, NULL), TT_OK);
    assert_string_equal(options.pod_network_cidr, "10.1.0.0/16");
    assert_string_equal(options.encryption_passphrase, "p");
    assert_string_equal(options.encryption_salt, "s");
    argv[6] = (char[]){"--seal-key=r"};
    assert_int_equal(server_options_parse(7, argv, &options, NULL), TT_OK);
    assert_string_equal(options.encryption_key, "r");
}

static void rotation_replaces_the_passphrase_with_a_key_file(void **state)
{
    struct world *world = *state;
    struct tt_seal_rotation rotation = {
        .key = TT_STR("00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"),
        .path = fixture_path(&world->fixture, "seal.key", world->path)};
    world->options.encryption_key = rotation.path;
    struct server_keys *before = open_keys(world);
    struct tt_seal_ring *ring = server_keys_ring(before);
    uint64_t old_id = tt_seal_ring_active_id(ring);
    for (rotation.step = TT_SEAL_ADD; rotation.step <= TT_SEAL_RETIRE; rotation.step++) {
        assert_int_equal(tt_seal_ring_rotate(ring, &rotation, NULL), 0);
        struct server_keys *restarted = open_keys(world);
        const struct tt_seal_ring *loaded = server_keys_ring(restarted);
        assert_true(tt_seal_ring_active_id(loaded) == tt_seal_ring_active_id(ring));
        assert_true((tt_seal_ring_active_id(loaded) == old_id) == (rotation.step == TT_SEAL_ADD));
        assert_true(tt_seal_ring_has(loaded, old_id) == (rotation.step != TT_SEAL_RETIRE));
        server_keys_free(restarted);
    }
    assert_true(tt_seal_ring_has(ring, old_id)); /* for the history */
    server_keys_free(before);
}

static void rotation_rejects_a_retired_key(void **state)
{
    struct world *world = *state;
    struct tt_seal_rotation rotation = {
        .key = TT_STR("00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"),
        .path = fixture_path(&world->fixture, "seal.key", world->path)};
    world->options.encryption_key = rotation.path;
    struct server_keys *keys = open_keys(world);
    TT_AUTO(tt_secret) old = tt_seal_ring_export(server_keys_ring(keys));
    const struct tt_seal_rotation back = {
        .step = TT_SEAL_ADD, .key = tt_str_trim(tt_secret_reveal(old)), .path = rotation.path};
    for (rotation.step = TT_SEAL_ADD; rotation.step <= TT_SEAL_RETIRE; rotation.step++) {
        assert_int_equal(tt_seal_ring_rotate(server_keys_ring(keys), &back, NULL), 0);
        assert_int_equal(tt_seal_ring_rotate(server_keys_ring(keys), &rotation, NULL), 0);
    }
    assert_int_equal(tt_seal_ring_rotate(server_keys_ring(keys), &back, NULL), TT_EINVALID);
    server_keys_free(keys);
    keys = open_keys(world);
    assert_int_equal(tt_seal_ring_rotate(server_keys_ring(keys), &back, NULL), TT_EINVALID);
    server_keys_free(keys);
}

static void salt_requires_a_passphrase(void **state)
{
    (void)state;
    struct server_options options;
    char *argv[] = {(char[]){"--name=s1"},
                    (char[]){"--data-dir=d"},
                    (char[]){"--cert=c"},
                    (char[]){"--key=k"},
                    (char[]){"--ca=a"},
                    (char[]){"--encryption-key=r"},
                    (char[]){"--encryption-salt=s"},
                    (char[]){"--encryption-passphrase=p"}};
    assert_int_equal(server_options_parse(6, argv, &options, NULL), TT_OK);
    assert_int_equal(server_options_parse(7, argv, &options, NULL), TT_EBADREQUEST);
    assert_int_equal(server_options_parse(8, argv, &options, NULL), TT_OK);
    argv[5] = (char[]){"--encryption-passphrase=p"};
    assert_int_equal(server_options_parse(7, argv, &options, NULL), TT_OK);
}

#define KEYS_TEST(name) cmocka_unit_test_setup_teardown(name, world_up, world_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        KEYS_TEST(sole_server_of_a_new_cluster_creates_its_salt),
        KEYS_TEST(passphrase_readable_by_others_is_rejected),
        KEYS_TEST(multi_server_cluster_requires_a_shared_salt),
        KEYS_TEST(lost_salt_is_not_recreated),
        KEYS_TEST(plaintext_of_an_encrypted_value_is_wiped),
        KEYS_TEST(server_detects_a_key_mismatch),
        cmocka_unit_test(former_option_names_are_accepted),
        cmocka_unit_test(salt_requires_a_passphrase),
        KEYS_TEST(rotation_replaces_the_passphrase_with_a_key_file),
        KEYS_TEST(rotation_rejects_a_retired_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
