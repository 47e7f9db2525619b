/* Effects over the direct proposer, done by an effector that the test holds in its hands: once, by
 * who answers for them, with every end told. */
#include "reconciler/engine/effects/effects.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <pthread.h>
#include <sched.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/json/build.h"
#include "reconciler/engine/effects/preview.h"
#include "store/direct.h"

enum { WAIT_MS_MAX = 60000, CALLS_MAX = 64, RUNNING_MAX = 3, SHARE_MAX = 2 };

/* Notes every call and leaves it open until the test ends it. */
struct fake {
    struct tt_effector base;
    pthread_mutex_t lock; /* guards what follows */
    struct tt_effect_call *open[CALLS_MAX];
    size_t started, cancelled, repeated;
    char token[64]; /* of the last call */
    bool ends_at_once;
};

struct fixture {
    struct tt_store *store;
    struct tt_direct *direct;
    struct fake *fake;  /* class "fake" */
    struct fake *other; /* class "other" */
    struct tt_effects *effects;
    struct tt_loop *loop; /* of the test's own proposals; never run */
    struct tt_propose_op ops[64];
    size_t op_count;
    int timeout_ms; /* of what is wanted */
};

static void say(struct tt_effect_call *call, int code)
{
    const struct tt_effect_end end = {
        .code = code, .result = TT_STR("{\"it\":\"is\"}"), .message = TT_STR("so")};
    tt_effect_done(call, &end);
}

static void fake_start(struct tt_effector *self, struct tt_effect_call *call)
{
    struct fake *fake = TT_CONTAINER_OF(self, struct fake, base);
    (void)pthread_mutex_lock(&fake->lock);
    fake->repeated += call->is_repeated;
    (void)snprintf(fake->token, sizeof fake->token, "%.*s", TT_STR_ARG(call->token));
    fake->open[fake->started++ % CALLS_MAX] = call;
    bool ends = fake->ends_at_once;
    (void)pthread_mutex_unlock(&fake->lock);
    if (ends) {
        say(call, TT_OK);
    }
}

static void fake_cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct fake *fake = TT_CONTAINER_OF(self, struct fake, base);
    (void)pthread_mutex_lock(&fake->lock);
    fake->cancelled++;
    (void)pthread_mutex_unlock(&fake->lock);
    say(call, TT_ETIMEOUT);
}

static int fake_foresee(struct tt_effector *self, const struct tt_preview_subject *about,
                        struct tt_effect_preview_request *question, struct tt_err *err)
{
    (void)self;
    (void)err;
    question->key = TT_STR("t/effects/asked");
    question->request =
        TT_JSON_BUILD(tt_json_new(question->arena), "{name: %}", TT_IN(about->ref->name));
    return TT_OK;
}

static struct fake *fake_new(const char *class)
{
    struct fake *fake = TT_NEW(struct fake);
    assert_int_equal(pthread_mutex_init(&fake->lock, NULL), 0);
    fake->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = 100000,
                                      .start = fake_start,
                                      .cancel = fake_cancel,
                                      .preview_group = class,
                                      .prepare_preview = fake_foresee};
    return fake;
}

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->timeout_ms = WAIT_MS_MAX;
    f->store = tt_store_new();
    f->direct = tt_direct_new(f->store, tt_clock_real());
    f->fake = fake_new("fake");
    f->other = fake_new("other");
    const struct tt_effects_config config = {.name = "effects",
                                             .store = f->store,
                                             .proposer = tt_direct_proposer(f->direct),
                                             .cluster = tt_direct_cluster(f->direct),
                                             .clock = tt_clock_real(),
                                             .actor = TT_STR("test"),
                                             .effectors = {&f->fake->base, &f->other->base},
                                             .effector_count = 2};
    assert_int_equal(tt_effects_new(&config, &f->effects, NULL), 0);
    const struct tt_loop_config loop = {.name = "test", .mailbox_max = 64};
    f->loop = tt_loop_new(&loop, NULL);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_effects_free(f->effects);
    tt_direct_free(f->direct);
    tt_loop_free(f->loop);
    tt_store_free(f->store);
    tt_free(f);
    return 0;
}

static void ignore(struct tt_propose_op *op)
{
    (void)op;
}

static void commit(struct fixture *f, const struct tt_txn_op *ops, size_t count)
{
    const struct tt_txn txn = {.ops = ops, .op_count = count, .actor = TT_STR("test")};
    assert_true(f->op_count < sizeof f->ops / sizeof f->ops[0]);
    struct tt_propose_op *propose = &f->ops[f->op_count++];
    *propose = (struct tt_propose_op){.reply = tt_loop_mailbox(f->loop), .done = ignore};
    assert_int_equal(tt_txn_encode(&txn, &propose->command, NULL), 0);
    struct tt_proposer *proposer = tt_direct_proposer(f->direct);
    assert_int_equal(proposer->propose(proposer, propose), 0);
}

/* Commits a change of a row, and offers it. */
static void change(struct fixture *f, const struct tt_txn_op *op)
{
    commit(f, op, 1);
    tt_effects_offer(f->effects, op->key);
}

/* An intent, as a plan of this term would commit it. */
static void want_of(struct fixture *f, const char *id, uint64_t term, const char *class,
                    const char *ns)
{
    char key[64], json[512];
    (void)snprintf(key, sizeof key, "t/effects/%s", id);
    (void)snprintf(json, sizeof json,
                   "{\"token\":\"token-of-%s\",\"state\":\"open\",\"class\":\"%s\","
                   "\"controller\":\"c\",\"key\":\"%s/k\",\"term\":%llu,\"timeoutMs\":%d,"
                   "\"request\":{}}",
                   id, class, ns, (unsigned long long)term, f->timeout_ms);
    const struct tt_txn_op op = {.kind = TT_OP_PUT,
                                 .key = tt_str_c(key),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(json)}};
    change(f, &op);
}

static void want(struct fixture *f, const char *id, uint64_t term, const char *class)
{
    want_of(f, id, term, class, "default");
}

/* Is the row's text in the store, with this in it? */
static bool says(struct fixture *f, const char *id, const char *text)
{
    char key[64];
    (void)snprintf(key, sizeof key, "t/effects/%s", id);
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    return item != NULL && tt_str_find_str(item->value.bytes, tt_str_c(text)) >= 0;
}

static size_t count(struct fake *fake, const size_t *counter)
{
    (void)pthread_mutex_lock(&fake->lock);
    size_t value = *counter;
    (void)pthread_mutex_unlock(&fake->lock);
    return value;
}

#define COMES(condition)                                                                           \
    do {                                                                                           \
        uint64_t until_ = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;                              \
        while (!(condition)) {                                                                     \
            assert_true(tt_clock_ms(tt_clock_real()) < until_);                                    \
            (void)sched_yield();                                                                   \
        }                                                                                          \
    } while (0)

static void what_is_wanted_is_done_and_its_end_is_in_the_row(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    want(f, "a", 1, "fake");
    COMES(count(f->fake, &f->fake->started) == 1);
    assert_true(says(f, "a", "\"state\":\"open\""));
    say(f->fake->open[0], TT_OK);
    COMES(says(f, "a", "\"state\":\"done\""));
    assert_true(says(f, "a", "\"code\":0,\"message\":\"so\""));
    assert_true(says(f, "a", "\"result\":{\"it\":\"is\"}"));
    assert_int_equal(count(f->fake, &f->fake->repeated), 0);
}

static void what_nobody_waits_for_any_more_is_told_to_end(void **state)
{
    struct fixture *f = *state;
    const struct tt_txn_op remove = {.kind = TT_OP_DELETE, .key = TT_STR("t/effects/a")};
    tt_effects_set_term(f->effects, 1);
    want(f, "a", 1, "fake");
    COMES(count(f->fake, &f->fake->started) == 1);
    change(f, &remove);
    COMES(count(f->fake, &f->fake->cancelled) == 1);
    COMES(tt_effects_running(f->effects) == 0);
    assert_false(says(f, "a", ""));
}

static void what_takes_too_long_is_told_to_end(void **state)
{
    struct fixture *f = *state;
    char code[32];
    (void)snprintf(code, sizeof code, "\"code\":%d,", TT_ETIMEOUT);
    f->timeout_ms = 30;
    tt_effects_set_term(f->effects, 1);
    want(f, "a", 1, "fake");
    COMES(count(f->fake, &f->fake->cancelled) == 1);
    COMES(says(f, "a", "\"state\":\"done\""));
    assert_true(says(f, "a", code));
}

static void nothing_is_done_without_the_leadership(void **state)
{
    struct fixture *f = *state;
    want(f, "a", 1, "fake");
    tt_effects_set_term(f->effects, 1); /* it finds what nobody offered it */
    COMES(count(f->fake, &f->fake->started) == 1);
    say(f->fake->open[0], TT_OK);
    COMES(says(f, "a", "\"state\":\"done\""));
}

static void is_foreseen(struct tt_preview *forecast)
{
    *(bool *)forecast->ctx = true;
}

/* More than are asked at a time, about objects that one of the two effectors knows. */
static void forecasts_need_no_leader_and_leave_no_row(void **state)
{
    enum { PARTS = 20 };
    struct fixture *f = *state;
    struct tt_previewer *forecaster = tt_effects_previewer(f->effects);
    struct tt_preview *forecast = tt_preview_new(1 << 20);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    bool is_done = false;
    forecast->reply = reply;
    forecast->done = is_foreseen;
    forecast->ctx = &is_done;
    for (size_t i = 0; i <= PARTS; i++) {
        const struct tt_object_ref ref = {.group = i < PARTS ? TT_STR("fake") : TT_STR("apps"),
                                          .name = TT_STR("x")};
        const struct tt_preview_subject about = {.ref = &ref};
        assert_int_equal(forecaster->add(forecaster, forecast, &about, NULL), 0);
    }
    assert_int_equal(forecaster->submit(forecaster, forecast), 0);
    for (size_t i = 0; i < PARTS; i++) {
        COMES(count(f->fake, &f->fake->started) > i);
        say(f->fake->open[i], i == 0 ? TT_EINVALID : TT_OK);
    }
    COMES((tt_mailbox_drain(reply), is_done));
    size_t answered = 0;
    for (const struct tt_preview_item *part = forecast->first; part != NULL; part = part->next) {
        assert_true(part->has_response);
        assert_int_equal(part->code, answered == 0 ? TT_EINVALID : TT_OK);
        assert_true(tt_str_eq_c(part->text, answered == 0 ? "so" : "{\"it\":\"is\"}"));
        answered++;
    }
    assert_int_equal(answered, PARTS);
    assert_int_equal(count(f->other, &f->other->started), 0);
    assert_false(says(f, "asked", ""));
    tt_preview_free(forecast);
}

/* Each holds memory for as long as a provider takes. */
static void there_are_so_many_forecasts_at_a_time(void **state)
{
    enum { MAX = PREVIEWS_MAX };
    struct fixture *f = *state;
    struct tt_previewer *forecaster = tt_effects_previewer(f->effects);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    const struct tt_object_ref ref = {.group = TT_STR("fake"), .name = TT_STR("x")};
    const struct tt_preview_subject about = {.ref = &ref};
    struct tt_preview *all[MAX + 1];
    bool is_done[MAX + 1] = {false};
    for (size_t i = 0; i <= MAX; i++) {
        all[i] = tt_preview_new(1 << 20);
        all[i]->user = i % 2 == 0 ? TT_STR("a") : TT_STR("b");
        all[i]->reply = reply;
        all[i]->done = is_foreseen;
        all[i]->ctx = &is_done[i];
        assert_int_equal(forecaster->add(forecaster, all[i], &about, NULL), 0);
        assert_int_equal(forecaster->submit(forecaster, all[i]), i < MAX ? TT_OK : TT_EBUSY);
    }
    for (size_t i = 0; i <= MAX; i++) {
        COMES(count(f->fake, &f->fake->started) > i);
        say(f->fake->open[i], TT_OK);
        COMES((tt_mailbox_drain(reply), is_done[i]));
        assert_int_equal(i == 0 ? forecaster->submit(forecaster, all[MAX]) : TT_OK, TT_OK);
    }
    for (size_t i = 0; i <= MAX; i++) {
        tt_preview_free(all[i]);
    }
}

/* Providers may be slow: whoever waits for them does not keep everybody else waiting. */
static void a_user_has_half_of_the_forecasts(void **state)
{
    enum { HALF = PREVIEWS_MAX / 2 };
    struct fixture *f = *state;
    struct tt_previewer *forecaster = tt_effects_previewer(f->effects);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    const struct tt_object_ref ref = {.group = TT_STR("fake"), .name = TT_STR("x")};
    const struct tt_preview_subject about = {.ref = &ref};
    struct tt_preview *all[HALF + 2];
    bool is_done[HALF + 2] = {false};
    for (size_t i = 0; i < HALF + 2; i++) {
        all[i] = tt_preview_new(1 << 20);
        all[i]->user = i <= HALF ? TT_STR("a") : TT_STR("b");
        all[i]->reply = reply;
        all[i]->done = is_foreseen;
        all[i]->ctx = &is_done[i];
        assert_int_equal(forecaster->add(forecaster, all[i], &about, NULL), 0);
        assert_int_equal(forecaster->submit(forecaster, all[i]), 0);
    }
    COMES((tt_mailbox_drain(reply), is_done[HALF]));
    COMES(count(f->fake, &f->fake->started) == HALF + 1);
    for (size_t i = 0; i < HALF + 2; i++) {
        assert_true(is_done[i] == (i == HALF)); /* at once, and nobody was asked */
    }
    for (size_t i = 0; i <= HALF; i++) {
        say(f->fake->open[i], TT_OK);
    }
    for (size_t i = 0; i < HALF + 2; i++) {
        COMES((tt_mailbox_drain(reply), is_done[i]));
        assert_true(all[i]->is_rejected == (i == HALF));
        tt_preview_free(all[i]);
    }
}

static void the_next_leader_goes_on_and_is_told_to_ask_first(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    want(f, "a", 1, "fake");
    COMES(count(f->fake, &f->fake->started) == 1);
    tt_direct_lead(f->direct, false);
    tt_effects_set_term(f->effects, 0);
    COMES(count(f->fake, &f->fake->cancelled) == 1);
    COMES(tt_effects_running(f->effects) == 0);
    assert_true(says(f, "a", "\"state\":\"open\"")); /* the end of a lost leadership is not told */
    tt_direct_lead(f->direct, true);
    tt_effects_set_term(f->effects, 2);
    COMES(count(f->fake, &f->fake->started) == 2);
    assert_int_equal(count(f->fake, &f->fake->repeated), 1);
    assert_string_equal(f->fake->token, "token-of-a");
    assert_true(says(f, "a", "\"term\":2")); /* claimed before it was done */
    say(f->fake->open[1], TT_OK);
    COMES(says(f, "a", "\"state\":\"done\""));
    assert_true(says(f, "a", "\"repeated\":true"));
}

/* A leader that was paused finds a row that another has claimed. */
static void who_leads_no_more_does_nothing(void **state)
{
    struct fixture *f = *state;
    tt_direct_lead(f->direct, false);
    tt_direct_lead(f->direct, true); /* term 2, of which the dispatcher has not heard */
    tt_effects_set_term(f->effects, 1);
    want(f, "old", 1, "fake");
    want(f, "new", 2, "fake");
    tt_effects_set_term(f->effects, 2);
    COMES(count(f->fake, &f->fake->started) == 2);
    assert_int_equal(count(f->fake, &f->fake->repeated), 1);
    assert_int_equal(count(f->fake, &f->fake->cancelled), 0);
    say(f->fake->open[0], TT_OK);
    say(f->fake->open[1], TT_OK);
    COMES(says(f, "old", "\"state\":\"done\"") && says(f, "new", "\"state\":\"done\""));
}

static void a_class_has_its_own_bound(void **state)
{
    struct fixture *f = *state;
    char id[16];
    tt_effects_set_term(f->effects, 1);
    for (int i = 0; i < 10; i++) {
        (void)snprintf(id, sizeof id, "e%d", i);
        want(f, id, 1, "fake");
    }
    want(f, "other", 1, "nobody");
    COMES(says(f, "other", "this server does no effects of class nobody"));
    COMES(tt_effects_running(f->effects) == SHARE_MAX);
    for (size_t i = 0; i < 10; i++) {
        COMES(count(f->fake, &f->fake->started) > i);
        assert_true(tt_effects_running(f->effects) <= SHARE_MAX);
        say(f->fake->open[i], TT_OK);
    }
    COMES(says(f, "e9", "\"state\":\"done\""));
}

static void a_class_begins_so_many_calls_a_second(void **state)
{
    struct fixture *f = *state;
    char id[16];
    f->fake->ends_at_once = true;
    f->fake->base.starts_per_s = 50;
    tt_effects_set_term(f->effects, 1);
    uint64_t begin_ms = tt_clock_ms(tt_clock_real());
    for (int i = 0; i < 11; i++) {
        (void)snprintf(id, sizeof id, "e%d", i);
        want(f, id, 1, "fake");
    }
    COMES(count(f->fake, &f->fake->started) == 11);
    assert_true(tt_clock_ms(tt_clock_real()) - begin_ms >= 150); /* 200, and what is made up for */
}

static void assert_last_token(struct fake *fake, const char *expected)
{
    (void)pthread_mutex_lock(&fake->lock);
    assert_string_equal(fake->token, expected);
    (void)pthread_mutex_unlock(&fake->lock);
}

static void who_has_used_up_its_share_holds_nobody_up(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    want(f, "a", 1, "fake");
    want(f, "b", 1, "fake");
    want(f, "c", 1, "fake"); /* waits for a or b */
    want_of(f, "d", 1, "fake", "other");
    COMES(tt_effects_running(f->effects) == RUNNING_MAX);
    assert_last_token(f->fake, "token-of-d");
    say(f->fake->open[0], TT_OK);
    COMES(count(f->fake, &f->fake->started) == 4);
    assert_last_token(f->fake, "token-of-c");
    for (size_t i = 1; i < 4; i++) {
        say(f->fake->open[i], TT_OK);
    }
    COMES(says(f, "c", "\"state\":\"done\""));
}

static void a_result_that_cannot_be_written_is_written_later(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    want(f, "a", 1, "fake");
    COMES(count(f->fake, &f->fake->started) == 1);
    tt_direct_fail_next(f->direct, 3, TT_ENOSPACE);
    say(f->fake->open[0], TT_OK);
    COMES(says(f, "a", "\"state\":\"done\""));
    assert_int_equal(count(f->fake, &f->fake->started), 1);
}

static void many_are_all_done_once(void **state)
{
    struct fixture *f = *state;
    char id[16];
    f->fake->ends_at_once = true;
    tt_effects_set_term(f->effects, 1);
    for (int i = 0; i < 50; i++) {
        (void)snprintf(id, sizeof id, "m%d", i);
        want(f, id, 1, "fake");
    }
    for (int i = 0; i < 50; i++) {
        (void)snprintf(id, sizeof id, "m%d", i);
        COMES(says(f, id, "\"state\":\"done\""));
    }
    assert_int_equal(count(f->fake, &f->fake->started), 50);
}

enum { BATCHES = 50, BATCH = 100 };

/* More than are known at a time, of ten namespaces, and nobody is told of them. */
static void commit_very_many(struct fixture *f)
{
    enum { KEY_SIZE = 48, JSON_SIZE = 256 };
    static char keys[BATCH][KEY_SIZE], json[BATCH][JSON_SIZE];
    struct tt_txn_op ops[BATCH];
    for (int i = 0; i < BATCHES; i++) {
        for (int k = 0; k < BATCH; k++) {
            (void)snprintf(keys[k], KEY_SIZE, "t/effects/%d-%d", i, k);
            (void)snprintf(json[k], JSON_SIZE,
                           "{\"token\":\"t\",\"state\":\"open\",\"class\":\"fake\","
                           "\"controller\":\"c\",\"key\":\"ns%d/k\",\"term\":1,"
                           "\"timeoutMs\":60000,\"request\":{}}",
                           i / 5);
            ops[k] =
                (struct tt_txn_op){.kind = TT_OP_PUT,
                                   .key = tt_str_c(keys[k]),
                                   .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(json[k])}};
        }
        commit(f, ops, BATCH);
    }
}

/* Nothing else happens that would have the others looked for. */
static void none_of_very_many_is_forgotten(void **state)
{
    struct fixture *f = *state;
    commit_very_many(f);
    f->fake->ends_at_once = true;
    tt_effects_set_term(f->effects, 1);
    COMES(count(f->fake, &f->fake->started) == BATCHES * BATCH);
}

static void what_is_slow_leaves_room_for_other_classes(void **state)
{
    struct fixture *f = *state;
    commit_very_many(f);
    want(f, "z", 1, "other"); /* the last one in the store */
    tt_effects_set_term(f->effects, 1);
    COMES(count(f->other, &f->other->started) == 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(what_is_wanted_is_done_and_its_end_is_in_the_row),
        TEST(what_nobody_waits_for_any_more_is_told_to_end),
        TEST(what_takes_too_long_is_told_to_end),
        TEST(nothing_is_done_without_the_leadership),
        TEST(forecasts_need_no_leader_and_leave_no_row),
        TEST(there_are_so_many_forecasts_at_a_time),
        TEST(a_user_has_half_of_the_forecasts),
        TEST(the_next_leader_goes_on_and_is_told_to_ask_first),
        TEST(who_leads_no_more_does_nothing),
        TEST(a_class_has_its_own_bound),
        TEST(a_class_begins_so_many_calls_a_second),
        TEST(who_has_used_up_its_share_holds_nobody_up),
        TEST(a_result_that_cannot_be_written_is_written_later),
        TEST(many_are_all_done_once),
        TEST(none_of_very_many_is_forgotten),
        TEST(what_is_slow_leaves_room_for_other_classes),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
