/* Tests which leases can start or end the hold of a CredentialSource's new CA (ADR 0730). */
#include "reconciler/secrets/ca_rotation.h"
#include "reconciler/secrets/credentials.h"
#include "tests/unit/reconciler/world.h"

#define SECRETS TT_SECRETS_GROUP "/v1"
#define CA(id)  "{\"fingerprint\":\"" id "\",\"chain\":[\"" id "\"],\"trusted\":[\"" id "\"]}"
enum { MINUTE_MS = 60000, LIFETIME_MS = 100 * MINUTE_MS }; /* a minute is 1% of the lifetime */

static int setup(void **state)
{
    *state = world_new();
    world_create(*state, SECRETS, "CredentialSource", "",
                 "{\"metadata\":{\"name\":\"ca\"},\"spec\":{\"namespaces\":[\"*\"],\"pki\":{},"
                 "\"secretRef\":{\"namespace\":\"shop\",\"name\":\"ca\"}}}");
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static yyjson_val *parse(struct tt_pass *pass, const char *json)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(json), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static struct tt_object edit(struct tt_pass *pass, struct tt_object_ref ref,
                             struct tt_view *ret_view)
{
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, ret_view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, ret_view, &object, NULL), TT_OK);
    return object;
}

static struct tt_object_ref lease_ref(const char *name)
{
    return world_ref(TT_SECRETS_GROUP, "credentialleases", "shop", name);
}

static void set_lease_name(struct tt_object *claim)
{
    assert_true(
        tt_json_set_str(claim->doc, claim->root, "status.leaseName", tt_object_name(claim)));
}

/* Creates a claim whose lease the old CA issued `age_minutes` ago. */
static void add_claim(struct world *world, const char *name, uint64_t age_minutes)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},"
                     "\"spec\":{\"sourceName\":\"ca\",\"dnsNames\":[\"web.shop.svc\"]}}",
                     name);
    world_create(world, SECRETS, "CredentialClaim", "shop", json);
    world_create(world, SECRETS, "CredentialLease", "shop", json);
    world_edit(world, world_ref(TT_SECRETS_GROUP, "credentialclaims", "shop", name),
               set_lease_name);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object lease = edit(pass, lease_ref(name), &view);
    uint64_t issue_ms = pass->now_ms - age_minutes * MINUTE_MS;
    assert_true(credential_set_time(&lease, "status.issueTime", issue_ms));
    assert_true(credential_set_time(&lease, "status.expireTime", issue_ms + LIFETIME_MS));
    assert_true(tt_json_set(lease.doc, lease.root, "status.ca",
                            yyjson_val_mut_copy(lease.doc, parse(pass, CA("old")))));
    assert_int_equal(tt_pass_replace(pass, &view, &lease, NULL), TT_OK);
    world_commit(world, pass);
}

/* Offers an unrelated CA every minute. Returns the minutes until the source accepts it. */
static unsigned hold_minutes(struct world *world)
{
    for (unsigned minutes = 0;; minutes++, world->now_ms += MINUTE_MS) {
        struct tt_pass *pass = world_pass(world);
        struct tt_condition ready = {"Ready", "True", "Checked", TT_STR("")};
        struct tt_view view;
        struct tt_object source =
            edit(pass, world_ref(TT_SECRETS_GROUP, "credentialsources", "", "ca"), &view);
        assert_int_equal(
            ca_rotation_accept(pass, &view, &source, parse(pass, CA("new")), &ready, NULL), TT_OK);
        bool is_accepted = tt_json_mut_get(source.root, "status.ca") != NULL;
        assert_true(tt_object_set_condition(&source, &ready, pass->now_ms, false));
        assert_int_equal(tt_pass_replace(pass, &view, &source, NULL), TT_OK);
        world_commit(world, pass);
        if (is_accepted || minutes > LIFETIME_MS / MINUTE_MS) {
            return minutes;
        }
    }
}

static void lease_that_becomes_overdue_during_the_hold_ends_it(void **state)
{
    add_claim(*state, "web", 0);
    add_claim(*state, "due", 74);
    assert_int_equal(hold_minutes(*state), 90 - 74);
}

static void overdue_lease_does_not_end_the_hold(void **state)
{
    add_claim(*state, "web", 0);
    add_claim(*state, "overdue", 75);
    assert_int_equal(hold_minutes(*state), 90);
}

static void set_generation(struct tt_object *lease)
{
    assert_true(tt_json_set(lease->doc, lease->root, "metadata.generation",
                            yyjson_mut_sint(lease->doc, 2)));
}

static void set_ttl(struct tt_object *lease)
{
    assert_true(tt_json_set_str(lease->doc, lease->root, "spec.ttl", TT_STR("100m")));
}

static void add_irregular_claims(struct world *world)
{
    add_claim(world, "edited", 50);
    world_edit(world, lease_ref("edited"), set_generation);
    add_claim(world, "short", 60);
    world_edit(world, lease_ref("short"), set_ttl);
}

static void edited_and_short_leases_do_not_end_the_hold(void **state)
{
    add_claim(*state, "web", 0);
    add_irregular_claims(*state);
    assert_int_equal(hold_minutes(*state), 90);
}

static void irregular_leases_do_not_start_a_hold(void **state)
{
    add_claim(*state, "overdue", 75);
    add_irregular_claims(*state);
    assert_int_equal(hold_minutes(*state), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(lease_that_becomes_overdue_during_the_hold_ends_it),
        TEST(overdue_lease_does_not_end_the_hold),
        TEST(edited_and_short_leases_do_not_end_the_hold),
        TEST(irregular_leases_do_not_start_a_hold),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
