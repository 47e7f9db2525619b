/* Tests the next action of a server pool in each state. Each member is written as a letter:
 *
 *   c i j   being prepared: creating, installing, joining
 *   s       serving
 *   f X l   failing, failed, leaving
 *   ?       its machine cannot be created, and another location may be used
 *   !       prefix: the member has failed before
 *
 * An upper-case letter other than X is the same step with an outdated template. */
#include "reconciler/infrastructure/pool/pool_decide.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <ctype.h>
#include <string.h>

#include <cmocka.h>

enum { MEMBERS_MAX = 16 };

static const struct {
    const char *what;
    size_t replicas;
    const char *members;
    bool wants_new;
    int64_t leaving;
} cases[] = {
    {"an empty pool is filled", 2, "", true, POOL_NO_MEMBER},
    {"all members are created in parallel", 3, "cc", true, POOL_NO_MEMBER},
    {"new members are waited for", 3, "cij", false, POOL_NO_MEMBER},
    {"a full pool is unchanged", 2, "ss", false, POOL_NO_MEMBER},
    {"a member that may recover is waited for", 2, "sf", false, POOL_NO_MEMBER},
    {"a failed member is replaced", 2, "sX", true, POOL_NO_MEMBER},
    {"it is kept while its replacement is created", 2, "sXc", false, POOL_NO_MEMBER},
    {"it is kept while its replacement is installed", 2, "sXi", false, POOL_NO_MEMBER},
    {"it is kept while its replacement joins", 2, "sXj", false, POOL_NO_MEMBER},
    {"it is deleted once its replacement serves", 2, "sXs", false, 1},
    {"no action follows the replacement", 2, "sls", false, POOL_NO_MEMBER},
    {"a member that recovers in time is kept instead of its replacement", 2, "s!sc", false, 2},
    {"a member that recovers late is deleted, not its replacement", 2, "s!ss", false, 1},
    {"the first of two failed members is replaced", 2, "XXc", false, POOL_NO_MEMBER},
    {"the second failed member is replaced afterwards", 2, "XXs", true, 1},
    {"replacement stays sequential when replacements fail", 2, "sXX", true, 2},
    {"a member that fails before serving is waited for", 1, "Xi", false, POOL_NO_MEMBER},
    {"a single member is replaced the same way", 1, "Xs", false, 0},
    {"a new template replaces one member at a time", 2, "SS", true, POOL_NO_MEMBER},
    {"an outdated member serves until it is replaced", 2, "SSj", false, POOL_NO_MEMBER},
    {"the rollout continues once the replacement serves", 2, "SSs", true, 1},
    {"a pending member of the old template is deleted", 2, "ssC", false, 2},
    {"it is deleted before another member is created", 2, "SfC", false, 2},
    {"the pool scales down", 1, "sss", false, 2},
    {"members that are not serving yet are deleted first", 1, "scs", false, 1},
    {"a failed creation moves to another location", 2, "s?", true, POOL_NO_MEMBER},
    {"the failed member is kept during that creation", 2, "s?c", false, POOL_NO_MEMBER},
    {"the failed member is deleted once its replacement serves", 2, "s?s", false, 1},
    {"scaling to zero deletes a member whose creation failed", 0, "?", false, 0},
    {"the pool scales to zero", 0, "s", false, 0},
    {"scaling to zero deletes a failed member", 0, "X", false, 0},
};

static size_t read_members(const char *text, struct pool_member *members)
{
    static const char letters[] = "cijsfXl?";
    size_t count = 0;
    for (; *text != '\0'; text++) {
        struct pool_member member = {.failed_ms = *text == '!'};
        text += *text == '!';
        bool is_upper = isupper((unsigned char)*text) && *text != 'X';
        char letter = (char)(is_upper ? tolower((unsigned char)*text) : *text);
        const char *at = strchr(letters, letter);
        assert_non_null(at);
        member.is_stuck = letter == '?';
        member.step = member.is_stuck ? POOL_CREATING : (enum pool_step)(at - letters);
        member.is_outdated = is_upper;
        member.has_served = member.step >= POOL_SERVING;
        members[count++] = member;
        assert_true(count <= MEMBERS_MAX);
    }
    return count;
}

static void each_pool_has_its_next_step(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct pool_member members[MEMBERS_MAX + 1];
        const struct pool_desired desired = {cases[i].replicas, 1, true};
        size_t count = read_members(cases[i].members, members);
        struct pool_decision choice = pool_decide(&desired, members, count);
        if (choice.needs_new != cases[i].wants_new || choice.leaving != cases[i].leaving) {
            fail_msg("%s (%s): new %d, leaving %d", cases[i].what, cases[i].members,
                     choice.needs_new, (int)choice.leaving);
        }
    }
}

/* For any combination of members, a decision never removes a serving member that is needed, and
 * never grows the pool without bound. */
static void no_decision_removes_a_needed_member(void **state)
{
    static const char letters[] = "cijsfXSF";
    (void)state;
    for (unsigned seed = 0; seed < 8 * 8 * 8 * 8; seed++) {
        char text[5] = {0};
        for (unsigned i = 0, rest = seed; i < 4; i++, rest /= 8) {
            text[i] = letters[rest % 8];
        }
        struct pool_member members[MEMBERS_MAX + 1];
        const struct pool_desired desired = {.replicas = 2, .max_replacements = 1};
        size_t count = read_members(text, members), serving = 0;
        struct pool_decision choice = pool_decide(&desired, members, count);
        for (size_t i = 0; i < count; i++) {
            serving += members[i].step == POOL_SERVING && (int64_t)i != choice.leaving;
        }
        bool takes_one =
            choice.leaving != POOL_NO_MEMBER && members[choice.leaving].step == POOL_SERVING;
        if (takes_one && serving < desired.replicas) {
            fail_msg("%s: removing member %d leaves %zu serving", text, (int)choice.leaving,
                     serving);
        }
        if (choice.needs_new && choice.leaving == POOL_NO_MEMBER &&
            count >= 2 * desired.replicas + 1) {
            fail_msg("%s: the pool exceeds its size limit", text);
        }
    }
}

static void creation_attempts_are_bounded(void **state)
{
    struct pool_member members[MEMBERS_MAX + 1];
    const struct pool_desired desired = {.replicas = 2, .max_replacements = 1};
    size_t count = read_members("s??", members);
    struct pool_decision choice = pool_decide(&desired, members, count);
    (void)state;
    assert_false(choice.needs_new);
    assert_int_equal(choice.leaving, POOL_NO_MEMBER);
}

static void a_member_takes_its_steps_in_order(void **state)
{
    static const struct {
        struct pool_observation input;
        enum pool_step step;
    } steps[] = {
        {{.is_known = true}, POOL_CREATING},
        {{.is_known = true, .is_server_ready = true}, POOL_INSTALLING},
        {{.is_known = true, .is_server_ready = true, .is_installed = true}, POOL_JOINING},
        {{.is_known = true, .is_server_ready = true, .is_installed = true, .is_joined = true},
         POOL_SERVING},
        {{.is_known = true, .has_served = true, .is_joined = true}, POOL_SERVING},
        {{.is_known = true, .has_served = true, .is_server_ready = true}, POOL_FAILING},
        {{.is_known = true, .has_served = true, .is_grace_over = true}, POOL_FAILED},
        {{.has_served = true, .is_grace_over = true}, POOL_SERVING}, /* health is unknown */
        {{.has_served = true, .was_failing = true, .is_grace_over = true}, POOL_FAILING},
        {{.has_served = true, .had_failed = true}, POOL_FAILED},
        {{.is_known = true, .has_served = true, .is_joined = true, .is_leaving = true},
         POOL_LEAVING},
    };
    (void)state;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        assert_int_equal(pool_step(&steps[i].input), steps[i].step);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_pool_has_its_next_step),
                                       cmocka_unit_test(no_decision_removes_a_needed_member),
                                       cmocka_unit_test(creation_attempts_are_bounded),
                                       cmocka_unit_test(a_member_takes_its_steps_in_order)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
