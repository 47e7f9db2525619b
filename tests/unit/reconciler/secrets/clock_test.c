/* Tests the timers of claims and leases, also with a wrong clock. The test acts as the issuer. */
#include "reconciler/secrets/consumers.h"
#include "reconciler/secrets/credentials.h"
#include "tests/unit/reconciler/settle.h"

#define SECRETS TT_SECRETS_GROUP "/v1"
#define SPEC    "\"spec\":{\"sourceName\":\"ca\",\"dnsNames\":[\"web.shop.svc\"]}"
#define POD_SPEC                                                                                   \
    "\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"a\",\"image\":\"a\","       \
    "\"envFrom\":[{\"secretRef\":{\"name\":\"web\"}}]}]}"
enum { MINUTE_MS = 60000, HOUR_MS = 3600000 };

static struct world *world_with(struct tt_controller *controller)
{
    struct world *world = world_new();
    world_add(world, controller);
    world_create(world, SECRETS, "CredentialSource", "",
                 "{\"metadata\":{\"name\":\"ca\"},\"spec\":{\"namespaces\":[\"*\"],\"pki\":{},"
                 "\"secretRef\":{\"namespace\":\"shop\",\"name\":\"ca\"}}}");
    return world;
}

static int issue_one(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct tt_pass *pass = ctx;
    struct tt_view view;
    struct tt_object lease;
    yyjson_doc *data;
    if (credential_time_ms(peeked, "status.issueTime") > 0) {
        return TT_OK;
    }
    assert_int_equal(tt_pass_view(pass, peeked->item, &view, err), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &lease, err), TT_OK);
    assert_true(credential_set_time(&lease, "status.issueTime", pass->now_ms) &&
                credential_set_time(&lease, "status.expireTime", pass->now_ms + 24 * HOUR_MS) &&
                credential_set_time(&lease, "status.maxExpireTime", pass->now_ms + 24 * HOUR_MS));
    assert_int_equal(tt_pass_replace(pass, &view, &lease, err), TT_OK);
    assert_int_equal(tt_json_read(pass->arena, TT_STR("{\"a\":\"YQ==\"}"), &data, err), TT_OK);
    return credential_create_secret(pass, &view, view.ref.name, yyjson_doc_get_root(data), err);
}

/* Issues the credentials of all pending leases, for a day. */
static void issue(struct world *world)
{
    const struct tt_object_ref all = world_ref(TT_SECRETS_GROUP, "credentialleases", "shop", "");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &all, issue_one, pass, NULL), TT_OK);
    world_commit(world, pass);
    world_run(world);
}

static size_t lease_count(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_count_range(version, TT_STR("o/" TT_SECRETS_GROUP "/credentialleases/"),
                                  TT_STR("o/" TT_SECRETS_GROUP "/credentialleases0"));
}

/* Advances time, and runs only the passes that the controller has scheduled itself. */
static void pass_time(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_run(world);
}

static struct world *world_with_claim(void)
{
    struct world *world = world_with(tt_credential_claim_controller_new());
    world_create(world, SECRETS, "CredentialClaim", "shop",
                 "{\"metadata\":{\"name\":\"web\"}," SPEC "}");
    world_run(world);
    return world;
}

static void claim_is_rotated_after_the_clock_is_corrected(void **state)
{
    struct world *world = world_with_claim();
    (void)state;
    pass_time(world, HOUR_MS);
    world->wall_offset_ms = WORLD_YEAR_MS;
    issue(world);
    pass_time(world, 60000);
    assert_int_equal(lease_count(world), 1);
    world->wall_offset_ms = 0;
    pass_time(world, 60000);
    assert_int_equal(lease_count(world), 2);
    world_free(world);
}

static void claim_is_not_rotated_while_the_clock_is_briefly_behind(void **state)
{
    struct world *world = world_with_claim();
    (void)state;
    issue(world);
    for (int i = 0; i < 2; i++) { /* in the controller's first hour, and after it */
        world_set_clock(world, -WORLD_YEAR_MS);
        assert_int_equal(lease_count(world), 1);
        world_set_clock(world, 0);
        pass_time(world, HOUR_MS);
    }
    world_free(world);
}

static void lease_does_not_outlive_its_ttl_by_a_year(void **state)
{
    struct world *world = world_with(tt_credential_lease_controller_new());
    (void)state;
    world->wall_offset_ms = WORLD_YEAR_MS;
    world_create(world, SECRETS, "CredentialLease", "shop",
                 "{\"metadata\":{\"name\":\"web\"}," SPEC "}");
    issue(world);
    world_set_clock(world, 0);
    assert_int_equal(lease_count(world), 1);
    pass_time(world, HOUR_MS);
    assert_int_equal(lease_count(world), 0);
    world_free(world);
}

static void claim_does_not_poll_pods_that_outlive_its_consumer(void **state)
{
    struct world *world = world_with(tt_credential_claim_controller_new());
    (void)state;
    world_create(world, SECRETS, "CredentialClaim", "shop",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"sourceName\":\"ca\",\"dnsNames\":"
                 "[\"web.shop.svc\"],\"consumerRef\":{\"kind\":\"Job\",\"name\":\"web\"}}}");
    world_create(world, "batch/v1", "Job", "shop",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"template\":{" POD_SPEC "}}}");
    world_create(world, "v1", "Pod", "shop", "{\"metadata\":{\"name\":\"web\"}," POD_SPEC "}");
    world_run(world);
    issue(world);
    world_delete(world, world_ref("batch", "jobs", "shop", "web"));
    world_run(world);
    pass_time(world, HOUR_MS);
    assert_int_equal(lease_count(world), 1);
    assert_true(world_assert_idle(world, 0, TT_STR("shop/web")) > HOUR_MS);
    world_delete(world, world_ref("", "pods", "shop", "web"));
    world_run(world);
    pass_time(world, 1000);
    assert_int_equal(lease_count(world), 0);
    world_free(world);
}

static void request_rotation(struct tt_object *claim)
{
    assert_true(consumer_annotate(claim, "metadata", TT_STR(TT_SECRETS_GROUP "/rotate"),
                                  tt_json_mut_get_text(claim->root, "status.leaseName")));
}

static void rotate(struct world *world)
{
    world_edit(world, world_ref(TT_SECRETS_GROUP, "credentialclaims", "shop", "web"),
               request_rotation);
    world_run(world);
}

/* Returns a world with a second rotation request, one minute before the first overlap ends. */
static struct world *world_with_two_rotations(void)
{
    struct world *world = world_with_claim();
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"resources\":[{\"name\":\"url\","
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"Secret\","
                 "\"data\":{\"a\":\"${secret/web:data.a}\"}}}]}}");
    issue(world);
    rotate(world);
    issue(world);
    pass_time(world, 4 * MINUTE_MS);
    rotate(world);
    assert_int_equal(lease_count(world), 3);
    return world;
}

static void further_rotation_does_not_extend_the_overlap(void **state)
{
    static const size_t counts_by_minute[] = {3, 2, 2, 2, 2, 1};
    struct world *world = world_with_two_rotations();
    (void)state;
    issue(world);
    for (size_t i = 0; i < sizeof counts_by_minute / sizeof counts_by_minute[0]; i++) {
        assert_int_equal(lease_count(world), counts_by_minute[i]);
        pass_time(world, MINUTE_MS);
    }
    world_free(world);
}

static void pending_lease_does_not_extend_the_overlap(void **state)
{
    struct world *world = world_with_two_rotations();
    (void)state;
    pass_time(world, MINUTE_MS);
    assert_int_equal(lease_count(world), 2);
    pass_time(world, HOUR_MS);
    issue(world);
    assert_int_equal(lease_count(world), 2);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(claim_is_rotated_after_the_clock_is_corrected),
        cmocka_unit_test(claim_is_not_rotated_while_the_clock_is_briefly_behind),
        cmocka_unit_test(lease_does_not_outlive_its_ttl_by_a_year),
        cmocka_unit_test(claim_does_not_poll_pods_that_outlive_its_consumer),
        cmocka_unit_test(further_rotation_does_not_extend_the_overlap),
        cmocka_unit_test(pending_lease_does_not_extend_the_overlap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
