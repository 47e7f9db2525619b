/* Tests which certificates a revocation covers, and how operators specify identities. */
#include "lib/tls/revocation.h"

#include "tests/unit/lib/tls/fixture.h"

static const char STORE[] = "s2"; /* the current store; "s1" preceded it */

static struct tt_peer_identity holder(const char *store, uint64_t revision)
{
    struct tt_peer_identity identity = {
        .role = TT_IDENTITY_AGENT, .name = "n1", .serial = "0a0b", .issued_revision = revision};
    (void)snprintf(identity.issued_store_id, sizeof identity.issued_store_id, "%s", store);
    return identity;
}

static bool covers(const char *revoked_in, const struct tt_peer_identity *identity)
{
    const struct tt_revocation agent = {TT_STR("agent.n1"), 50, tt_str_c(revoked_in)};
    return tt_revocation_covers(&agent, STORE, identity);
}

static void a_serial_covers_that_certificate_only(void **state)
{
    (void)state;
    const struct tt_revocation serial = {TT_STR("0a0b"), 50, TT_STR("s2")};
    struct tt_peer_identity identity = holder(STORE, 99);
    assert_true(tt_revocation_covers(&serial, STORE, &identity));
    memcpy(identity.serial, "0a0c", sizeof "0a0c");
    assert_false(tt_revocation_covers(&serial, STORE, &identity));
}

static void an_identity_covers_what_was_issued_at_earlier_revisions(void **state)
{
    (void)state;
    struct tt_peer_identity before = holder(STORE, 49);
    struct tt_peer_identity since = holder(STORE, 50);
    assert_true(covers(STORE, &before));
    assert_false(covers(STORE, &since));
    assert_true(covers("", &before)); /* a row without a store means the current one */
    assert_false(covers("", &since));
    before.name[1] = '2';
    assert_false(covers(STORE, &before));
    before = holder(STORE, 49);
    before.role = TT_IDENTITY_USER;
    assert_false(covers(STORE, &before));
}

/* The issue time is irrelevant, because the issuer's clock may have been wrong. */
static void certificate_without_revision_is_always_covered(void **state)
{
    (void)state;
    const uint64_t times[] = {0, 1, UINT64_MAX};
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        struct tt_peer_identity offline = holder("", 0);
        offline.issued_ms = times[i];
        assert_true(covers(STORE, &offline));
        struct tt_peer_identity since = holder(STORE, 50);
        since.issued_ms = times[i];
        assert_false(covers(STORE, &since));
    }
}

static void revisions_of_two_stores_are_not_compared(void **state)
{
    (void)state;
    struct tt_peer_identity former = holder("s1", 99);
    assert_true(covers(STORE, &former)); /* revoked after the recovery */
    assert_false(covers("s1", &former)); /* readmitted before the recovery */
    former.issued_revision = 49;
    assert_true(covers("s1", &former));
    struct tt_peer_identity current = holder(STORE, 1);
    assert_false(covers("s1", &current)); /* readmitted after the recovery */
    assert_true(covers("s0", &former));   /* two recoveries: order unknown, so revoked */
}

#define CLUSTER   "0a1b2c3d-0001-4001"
#define RESTORED  "0a1b2c3d-0002-4002"
#define ORIGINAL  "-5e6f7a8b-0003-4003"
#define RECREATED "-5e6f7a8b-0004-4004"

/* An agent's list can predate a restore, in which case the agent does not know the current
 * store. */
static void restored_revisions_apply_without_current_store(void **state)
{
    (void)state;
    const struct tt_revocation agent = {TT_STR("agent.n1"), 50, TT_STR(CLUSTER ORIGINAL)};
    struct tt_peer_identity identity = holder(RESTORED ORIGINAL, 1000);
    assert_false(tt_revocation_covers(&agent, "", &identity));
    assert_true(tt_revocation_covers(&agent, CLUSTER ORIGINAL, &identity));
    identity.issued_revision = 49; /* issued by the previous store */
    assert_true(tt_revocation_covers(&agent, "", &identity));
    identity = holder(CLUSTER ORIGINAL, 50);
    assert_false(tt_revocation_covers(&agent, "", &identity));
    identity.issued_revision = 49;
    assert_true(tt_revocation_covers(&agent, "", &identity));
    identity = holder(CLUSTER RECREATED, 1000); /* restarted at 1: revisions are not comparable */
    assert_true(tt_revocation_covers(&agent, "", &identity));
    identity = holder("", 0);
    assert_true(tt_revocation_covers(&agent, "", &identity));
}

static void certificate_may_carry_full_cluster_id(void **state)
{
    (void)state;
    static const char *const current = CLUSTER ORIGINAL;
    const struct tt_revocation agent = {TT_STR("agent.n1"), 50, TT_STR_NONE};
    struct tt_peer_identity identity = holder(CLUSTER "-8005-0123456789ab", 50);
    assert_false(tt_revocation_covers(&agent, current, &identity));
    identity.issued_revision = 49;
    assert_true(tt_revocation_covers(&agent, current, &identity));
    identity = holder(RESTORED "-8005-0123456789ab", 50);
    assert_true(tt_revocation_covers(&agent, current, &identity));
}

static void identities_are_named_by_uri_or_by_role_and_name(void **state)
{
    (void)state;
    char id[TT_REVOCATION_ID_SIZE];
    assert_int_equal(tt_revocation_id_parse(TT_STR("user/a.b"), "test", id, NULL), TT_OK);
    assert_string_equal(id, "user.a.b");
    assert_int_equal(tt_revocation_id_parse(TT_STR("spiffe://test/server/s1"), "test", id, NULL),
                     TT_OK);
    assert_string_equal(id, "server.s1");
    assert_true(tt_revocation_is_identity(tt_str_c(id)));
    const char *bad[] = {"",         "user",          "user/",    "root/a",
                         "user/a/b", "spiffe://test", "user/a b", "spiffe://other/user/a",
                         "user.a",   "/user/a",       "0a0b",     "spiffe:///user/a"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(tt_revocation_id_parse(tt_str_c(bad[i]), "test", id, NULL),
                         TT_EBADREQUEST);
    }
}

static void row_records_its_store(void **state)
{
    (void)state;
    char text[TT_REVOCATION_TEXT_SIZE];
    tt_revocation_format(UINT64_MAX, TT_STR("spiffe://test/user/admin"), STORE, text);
    const struct tt_revocation row = tt_revocation_read(TT_STR("user.a"), 7, tt_str_c(text));
    assert_true(tt_str_eq_c(row.store_id, STORE));
    assert_true(tt_str_eq_c(row.id, "user.a"));
    assert_int_equal(row.revision, 7);
    tt_revocation_format(12, TT_STR("Jane Q. Doe"), STORE, text); /* an impersonated user */
    assert_true(tt_str_eq_c(tt_revocation_read(row.id, 7, tt_str_c(text)).store_id, STORE));
    const char *others[] = {"", "12", "spiffe://test/user/admin", "12 spiffe://test/user/admin"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_int_equal(tt_revocation_read(row.id, 7, tt_str_c(others[i])).store_id.len, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_serial_covers_that_certificate_only),
        cmocka_unit_test(an_identity_covers_what_was_issued_at_earlier_revisions),
        cmocka_unit_test(certificate_without_revision_is_always_covered),
        cmocka_unit_test(revisions_of_two_stores_are_not_compared),
        cmocka_unit_test(restored_revisions_apply_without_current_store),
        cmocka_unit_test(certificate_may_carry_full_cluster_id),
        cmocka_unit_test(identities_are_named_by_uri_or_by_role_and_name),
        cmocka_unit_test(row_records_its_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
