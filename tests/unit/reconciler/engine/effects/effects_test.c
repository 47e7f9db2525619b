/* Tests effects with the direct proposer and a fake effector that the test controls: each effect is
 * executed once, by the leader, and every outcome is recorded. */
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
#include "store/usage.h"

enum { WAIT_MS_MAX = 60000, CALLS_MAX = 64, RUNNING_MAX = 3, SHARE_MAX = 2 };

/* A fake effector that records every call and leaves it open until the test completes it. */
struct fake {
    struct tt_effector base;
    pthread_mutex_t lock; /* guards the following members */
    struct tt_effect_call *open[CALLS_MAX];
    size_t started, cancelled, repeated;
    char token[64]; /* token of the last call */
    bool completes_inline;
};

struct fixture {
    struct tt_store *store;
    struct tt_direct *direct;
    struct fake *fake;  /* class "fake" */
    struct fake *other; /* class "other" */
    struct tt_effects *effects;
    struct tt_loop *loop; /* for the test's proposals; never run */
    struct tt_propose_op ops[64];
    size_t op_count;
    int timeout_ms; /* timeout of requested effects */
};

static void complete_call(struct tt_effect_call *call, int code)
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
    bool completes = fake->completes_inline;
    (void)pthread_mutex_unlock(&fake->lock);
    if (completes) {
        complete_call(call, TT_OK);
    }
}

static void fake_cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct fake *fake = TT_CONTAINER_OF(self, struct fake, base);
    (void)pthread_mutex_lock(&fake->lock);
    fake->cancelled++;
    (void)pthread_mutex_unlock(&fake->lock);
    complete_call(call, TT_ETIMEOUT);
}

static int fake_preview(struct tt_effector *self, const struct tt_preview_subject *subject,
                        struct tt_effect_preview_request *query, struct tt_err *err)
{
    (void)self;
    (void)err;
    query->key = TT_STR("t/effects/asked");
    query->request =
        TT_JSON_BUILD(tt_json_new(query->arena), "{name: %}", TT_IN(subject->ref->name));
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
                                      .prepare_preview = fake_preview};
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

/* Commits a change to a row and offers the row to the dispatcher. */
static void change(struct fixture *f, const struct tt_txn_op *op)
{
    commit(f, op, 1);
    tt_effects_offer(f->effects, op->key);
}

/* Commits an effect request, as a pass in `term` would. */
static void request_effect_in(struct fixture *f, const char *id, uint64_t term, const char *class,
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

static void request_effect(struct fixture *f, const char *id, uint64_t term, const char *class)
{
    request_effect_in(f, id, term, class, "default");
}

/* Reports whether the effect's row exists and contains `text`. */
static bool row_contains(struct fixture *f, const char *id, const char *text)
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

#define WAIT_UNTIL(condition)                                                                      \
    do {                                                                                           \
        uint64_t until_ = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;                              \
        while (!(condition)) {                                                                     \
            assert_true(tt_clock_ms(tt_clock_real()) < until_);                                    \
            (void)sched_yield();                                                                   \
        }                                                                                          \
    } while (0)

static void effect_is_executed_and_its_outcome_recorded(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    assert_true(row_contains(f, "a", "\"state\":\"open\""));
    complete_call(f->fake->open[0], TT_OK);
    WAIT_UNTIL(row_contains(f, "a", "\"state\":\"done\""));
    assert_true(row_contains(f, "a", "\"code\":0,\"message\":\"so\""));
    assert_true(row_contains(f, "a", "\"result\":{\"it\":\"is\"}"));
    assert_int_equal(count(f->fake, &f->fake->repeated), 0);
}

static void put_json(struct fixture *f, const char *key, const char *json)
{
    const struct tt_txn_op op = {.kind = TT_OP_PUT,
                                 .key = tt_str_c(key),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(json)}};
    commit(f, &op, 1);
}

static void large_result_is_omitted_above_the_hard_limit(void **state)
{
    static const struct {
        const char *class, *key, *is_teardown;
        int size, code;
        bool is_kept;
    } cases[] = {{"fake", "shop/k", "false", 2000, TT_OK, false},
                 {"fake", "shop/k", "false", 1000, TT_OK, true},
                 {"fake", "shop/k", "true", 2000, TT_OK, true},
                 {"fake", "shop/k", "true", 2000, TT_EINVALID, false},
                 {"fake", "shop", "false", 2000, TT_OK, true},
                 {"other", "shop/k", "false", 2000, TT_OK, true}};
    struct fixture *f = *state;
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    const char *padding = tt_arena_printf(arena, "{%*s}", 1 << 20, "");
    for (int i = 0; i < 11; i++) {
        put_json(f, tt_arena_printf(arena, "o/core/configmaps/shop/m%d", i), padding);
    }
    put_json(f, "o/core/namespaces//shop",
             "{\"metadata\":{\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    tt_store_set_limits(f->store, (struct tt_store_limits){.per_namespace = 1});
    f->other->base.keeps_results = true;
    tt_effects_set_term(f->effects, 1);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct fake *fake = strcmp(cases[i].class, "fake") == 0 ? f->fake : f->other;
        size_t started = count(fake, &fake->started);
        const char *key = tt_arena_printf(arena, "t/effects/%zu", i), *id = strrchr(key, '/') + 1;
        put_json(f, key,
                 tt_arena_printf(arena,
                                 "{\"token\":\"t\",\"class\":\"%s\",\"key\":\"%s\",\"term\":1,"
                                 "\"teardown\":%s,\"timeoutMs\":60000,\"request\":{}}",
                                 cases[i].class, cases[i].key, cases[i].is_teardown));
        tt_effects_offer(f->effects, tt_str_c(key));
        WAIT_UNTIL(count(fake, &fake->started) > started);
        const struct tt_effect_end end = {
            .code = cases[i].code,
            .result = tt_str_c(tt_arena_printf(arena, "\"%*s\"", cases[i].size, ""))};
        tt_effect_done(fake->open[started], &end);
        WAIT_UNTIL(row_contains(f, id, "\"state\":\"done\""));
        int code = cases[i].is_kept ? cases[i].code : TT_ETIMEOUT;
        assert_true(row_contains(f, id, tt_arena_printf(arena, "\"code\":%d,", code)));
        assert_int_equal(row_contains(f, id, "{\"omitted\":true}"), !cases[i].is_kept);
    }
}

static void effect_is_cancelled_when_its_row_is_deleted(void **state)
{
    struct fixture *f = *state;
    const struct tt_txn_op remove = {.kind = TT_OP_DELETE, .key = TT_STR("t/effects/a")};
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    change(f, &remove);
    WAIT_UNTIL(count(f->fake, &f->fake->cancelled) == 1);
    WAIT_UNTIL(tt_effects_running(f->effects) == 0);
    assert_false(row_contains(f, "a", ""));
}

static void effect_is_cancelled_when_its_row_is_recreated(void **state)
{
    struct fixture *f = *state;
    const struct tt_txn_op remove = {.kind = TT_OP_DELETE, .key = TT_STR("t/effects/a")};
    f->timeout_ms = 2 * WAIT_MS_MAX;
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    commit(f, &remove, 1); /* the dispatcher sees only the new row */
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 2);
    assert_int_equal(count(f->fake, &f->fake->cancelled), 1);
}

static void quarantine_suspends_a_queued_effect(void **state)
{
    struct fixture *f = *state;
    const struct tt_txn_op put = {
        .kind = TT_OP_PUT,
        .key = TT_STR("o/infra.tutti.dev/quarantines//q"),
        .value = {.codec = TT_CODEC_JSON,
                  .bytes = TT_STR("{\"spec\":{\"controller\":\"c\",\"key\":\"default/k\"}}")}};
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    request_effect(f, "b", 1, "fake");
    request_effect(f, "queued", 1, "fake");
    request_effect(f, "marker", 1, "other");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 2 && count(f->other, &f->other->started) == 1);
    commit(f, &put, 1);
    complete_call(f->fake->open[0], TT_OK);
    WAIT_UNTIL(row_contains(f, "a", "\"state\":\"done\""));
    request_effect_in(f, "unrelated", 1, "fake", "shop");
    WAIT_UNTIL(count(f->fake, &f->fake->started) >= 3);
    assert_true(tt_str_eq_c(f->fake->open[2]->ns, "shop"));
    commit(f, &(struct tt_txn_op){.kind = TT_OP_DELETE, .key = put.key}, 1);
    tt_effects_offer(f->effects, TT_STR("t/effects/queued"));
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 4);
}

static void effect_is_cancelled_on_timeout(void **state)
{
    struct fixture *f = *state;
    char code[32];
    (void)snprintf(code, sizeof code, "\"code\":%d,", TT_ETIMEOUT);
    f->timeout_ms = 30;
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->cancelled) == 1);
    WAIT_UNTIL(row_contains(f, "a", "\"state\":\"done\""));
    assert_true(row_contains(f, "a", code));
}

static void effects_run_only_on_the_leader(void **state)
{
    struct fixture *f = *state;
    request_effect(f, "a", 1, "fake");
    tt_effects_set_term(f->effects, 1); /* finds the row without a new offer */
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    complete_call(f->fake->open[0], TT_OK);
    WAIT_UNTIL(row_contains(f, "a", "\"state\":\"done\""));
}

static void on_preview_done(struct tt_preview *preview)
{
    *(bool *)preview->ctx = true;
}

/* The preview has more parts than are requested concurrently. Only one of the two effectors handles
 * their objects. */
static void previews_need_no_leader_and_leave_no_row(void **state)
{
    enum { PARTS = 20 };
    struct fixture *f = *state;
    struct tt_previewer *previewer = tt_effects_previewer(f->effects);
    struct tt_preview *preview = tt_preview_new(1 << 20);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    bool is_done = false;
    preview->reply = reply;
    preview->done = on_preview_done;
    preview->ctx = &is_done;
    for (size_t i = 0; i <= PARTS; i++) {
        const struct tt_object_ref ref = {.group = i < PARTS ? TT_STR("fake") : TT_STR("apps"),
                                          .name = TT_STR("x")};
        const struct tt_preview_subject subject = {.ref = &ref};
        assert_int_equal(previewer->add(previewer, preview, &subject, NULL), 0);
    }
    assert_int_equal(previewer->submit(previewer, preview), 0);
    for (size_t i = 0; i < PARTS; i++) {
        WAIT_UNTIL(count(f->fake, &f->fake->started) > i);
        complete_call(f->fake->open[i], i == 0 ? TT_EINVALID : TT_OK);
    }
    WAIT_UNTIL((tt_mailbox_drain(reply), is_done));
    size_t completed = 0;
    for (const struct tt_preview_item *part = preview->first; part != NULL; part = part->next) {
        assert_true(part->has_response);
        assert_int_equal(part->code, completed == 0 ? TT_EINVALID : TT_OK);
        assert_true(tt_str_eq_c(part->text, completed == 0 ? "so" : "{\"it\":\"is\"}"));
        completed++;
    }
    assert_int_equal(completed, PARTS);
    assert_int_equal(count(f->other, &f->other->started), 0);
    assert_false(row_contains(f, "asked", ""));
    tt_preview_free(preview);
}

/* Each preview holds memory for as long as its provider takes. */
static void concurrent_previews_are_limited(void **state)
{
    enum { MAX = PREVIEWS_MAX };
    struct fixture *f = *state;
    struct tt_previewer *previewer = tt_effects_previewer(f->effects);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    const struct tt_object_ref ref = {.group = TT_STR("fake"), .name = TT_STR("x")};
    const struct tt_preview_subject subject = {.ref = &ref};
    struct tt_preview *all[MAX + 1];
    bool is_done[MAX + 1] = {false};
    for (size_t i = 0; i <= MAX; i++) {
        all[i] = tt_preview_new(1 << 20);
        all[i]->user = tt_str_c(tt_arena_printf(all[i]->arena, "user-%zu", i));
        all[i]->reply = reply;
        all[i]->done = on_preview_done;
        all[i]->ctx = &is_done[i];
        assert_int_equal(previewer->add(previewer, all[i], &subject, NULL), 0);
        assert_int_equal(previewer->submit(previewer, all[i]), i < MAX ? TT_OK : TT_EBUSY);
    }
    for (size_t i = 0; i <= MAX; i++) {
        WAIT_UNTIL(count(f->fake, &f->fake->started) > i);
        complete_call(f->fake->open[i], TT_OK);
        WAIT_UNTIL((tt_mailbox_drain(reply), is_done[i]));
        assert_int_equal(i == 0 ? previewer->submit(previewer, all[MAX]) : TT_OK, TT_OK);
    }
    for (size_t i = 0; i <= MAX; i++) {
        tt_preview_free(all[i]);
    }
}

/* Providers may be slow, so one user's previews must not block all other users. */
static void one_user_gets_at_most_half_of_the_previews(void **state)
{
    enum { HALF = PREVIEWS_MAX / 2 };
    struct fixture *f = *state;
    struct tt_previewer *previewer = tt_effects_previewer(f->effects);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    const struct tt_object_ref ref = {.group = TT_STR("fake"), .name = TT_STR("x")};
    const struct tt_preview_subject subject = {.ref = &ref};
    struct tt_preview *all[HALF + 2];
    bool is_done[HALF + 2] = {false};
    for (size_t i = 0; i < HALF + 2; i++) {
        all[i] = tt_preview_new(1 << 20);
        all[i]->user = i <= HALF ? TT_STR("a") : TT_STR("b");
        all[i]->reply = reply;
        all[i]->done = on_preview_done;
        all[i]->ctx = &is_done[i];
        assert_int_equal(previewer->add(previewer, all[i], &subject, NULL), 0);
        assert_int_equal(previewer->submit(previewer, all[i]), 0);
    }
    WAIT_UNTIL((tt_mailbox_drain(reply), is_done[HALF]));
    WAIT_UNTIL(count(f->fake, &f->fake->started) == HALF + 1);
    for (size_t i = 0; i < HALF + 2; i++) {
        assert_true(is_done[i] == (i == HALF)); /* rejected immediately, without a call */
    }
    for (size_t i = 0; i <= HALF; i++) {
        complete_call(f->fake->open[i], TT_OK);
    }
    for (size_t i = 0; i < HALF + 2; i++) {
        WAIT_UNTIL((tt_mailbox_drain(reply), is_done[i]));
        assert_true(all[i]->is_rejected == (i == HALF));
        tt_preview_free(all[i]);
    }
}

/* A tenant has two clients: its user and its ServiceAccounts. */
static void previews_take_free_slots_by_their_size(void **state)
{
    static const struct {
        const char *user;
        size_t size;
        bool is_rejected;
    } cases[] = {{"a", 60 << 20, false}, {"a", 60 << 20, false}, {"a", 1, true},
                 {"b", 60 << 20, false}, {"b", 1, true},         {"c", 1, false}};
    enum { COUNT = sizeof cases / sizeof cases[0] };
    struct fixture *f = *state;
    struct tt_previewer *previewer = tt_effects_previewer(f->effects);
    struct tt_mailbox *reply = tt_loop_mailbox(f->loop);
    const struct tt_object_ref ref = {.group = TT_STR("fake"), .name = TT_STR("x")};
    const struct tt_preview_subject subject = {.ref = &ref};
    struct tt_preview *all[COUNT];
    bool is_done[COUNT] = {false};
    size_t started = 0;
    for (size_t i = 0; i < COUNT; i++) {
        all[i] = tt_preview_new(64 << 20);
        assert_non_null(tt_arena_alloc(all[i]->arena, cases[i].size));
        all[i]->user = tt_str_c(cases[i].user);
        all[i]->reply = reply;
        all[i]->done = on_preview_done;
        all[i]->ctx = &is_done[i];
        assert_int_equal(previewer->add(previewer, all[i], &subject, NULL), 0);
        assert_int_equal(previewer->submit(previewer, all[i]), 0);
        WAIT_UNTIL((tt_mailbox_drain(reply), is_done[i]) ||
                   count(f->fake, &f->fake->started) > started);
        started += !is_done[i];
    }
    for (size_t i = 0; i < started; i++) {
        complete_call(f->fake->open[i], TT_OK);
    }
    for (size_t i = 0; i < COUNT; i++) {
        WAIT_UNTIL((tt_mailbox_drain(reply), is_done[i]));
        assert_true(all[i]->is_rejected == cases[i].is_rejected);
        tt_preview_free(all[i]);
    }
}

static void next_leader_resumes_an_effect_as_repeated(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    tt_direct_lead(f->direct, false);
    tt_effects_set_term(f->effects, 0);
    WAIT_UNTIL(count(f->fake, &f->fake->cancelled) == 1);
    WAIT_UNTIL(tt_effects_running(f->effects) == 0);
    /* No outcome is recorded after losing leadership. */
    assert_true(row_contains(f, "a", "\"state\":\"open\""));
    tt_direct_lead(f->direct, true);
    tt_effects_set_term(f->effects, 2);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 2);
    assert_int_equal(count(f->fake, &f->fake->repeated), 1);
    assert_string_equal(f->fake->token, "token-of-a");
    assert_true(row_contains(f, "a", "\"term\":2")); /* claimed before execution */
    complete_call(f->fake->open[1], TT_OK);
    WAIT_UNTIL(row_contains(f, "a", "\"state\":\"done\""));
    assert_true(row_contains(f, "a", "\"repeated\":true"));
}

/* A leader that was paused finds a row that another leader has claimed. */
static void deposed_leader_executes_nothing(void **state)
{
    struct fixture *f = *state;
    tt_direct_lead(f->direct, false);
    tt_direct_lead(f->direct, true); /* term 2, not yet known to the dispatcher */
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "old", 1, "fake");
    request_effect(f, "new", 2, "fake");
    tt_effects_set_term(f->effects, 2);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 2);
    assert_int_equal(count(f->fake, &f->fake->repeated), 1);
    assert_int_equal(count(f->fake, &f->fake->cancelled), 0);
    complete_call(f->fake->open[0], TT_OK);
    complete_call(f->fake->open[1], TT_OK);
    WAIT_UNTIL(row_contains(f, "old", "\"state\":\"done\"") &&
               row_contains(f, "new", "\"state\":\"done\""));
}

static void a_class_has_its_own_bound(void **state)
{
    struct fixture *f = *state;
    char id[16];
    tt_effects_set_term(f->effects, 1);
    for (int i = 0; i < 10; i++) {
        (void)snprintf(id, sizeof id, "e%d", i);
        request_effect(f, id, 1, "fake");
    }
    request_effect(f, "other", 1, "unknown");
    WAIT_UNTIL(row_contains(f, "other", "this server has no effector for class unknown"));
    WAIT_UNTIL(tt_effects_running(f->effects) == SHARE_MAX);
    for (size_t i = 0; i < 10; i++) {
        WAIT_UNTIL(count(f->fake, &f->fake->started) > i);
        assert_true(tt_effects_running(f->effects) <= SHARE_MAX);
        complete_call(f->fake->open[i], TT_OK);
    }
    WAIT_UNTIL(row_contains(f, "e9", "\"state\":\"done\""));
}

static void class_start_rate_is_limited(void **state)
{
    struct fixture *f = *state;
    char id[16];
    f->fake->completes_inline = true;
    f->fake->base.starts_per_s = 50;
    tt_effects_set_term(f->effects, 1);
    uint64_t begin_ms = tt_clock_ms(tt_clock_real());
    for (int i = 0; i < 11; i++) {
        (void)snprintf(id, sizeof id, "e%d", i);
        request_effect(f, id, 1, "fake");
    }
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 11);
    /* 200 ms, less the catch-up allowance. */
    assert_true(tt_clock_ms(tt_clock_real()) - begin_ms >= 150);
}

static void assert_last_token(struct fake *fake, const char *expected)
{
    (void)pthread_mutex_lock(&fake->lock);
    assert_string_equal(fake->token, expected);
    (void)pthread_mutex_unlock(&fake->lock);
}

/* Uses up the namespace's time slice. The namespace "slowest" also outlasts CONFIRMATION_MS. */
static void slow_start(struct tt_effector *self, struct tt_effect_call *call)
{
    uint64_t end_ms =
        tt_clock_ms(tt_clock_real()) + (tt_str_eq_c(call->ns, "slowest") ? 300 : TT_CPU_SLICE_MS);
    while (tt_clock_ms(tt_clock_real()) <= end_ms) {
        (void)sched_yield();
    }
    fake_start(self, call);
}

static void slow_starts_of_one_namespace_let_others_overtake(void **state)
{
    struct fixture *f = *state;
    f->fake->base.start = slow_start;
    f->fake->base.is_cpu_metered = true;
    request_effect(f, "a", 1, "fake");
    request_effect(f, "b", 1, "fake");
    request_effect_in(f, "d", 1, "fake", "other");
    tt_effects_set_term(f->effects, 1);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 3);
    assert_last_token(f->fake, "token-of-b");
}

static struct {
    int (*read_index)(struct tt_cluster *cluster, struct tt_read_op *op); /* the original */
    atomic_int count;
} reads;

static int count_read(struct tt_cluster *cluster, struct tt_read_op *op)
{
    reads.count++;
    return reads.read_index(cluster, op);
}

static void start_that_has_waited_long_confirms_leadership_again(void **state)
{
    struct fixture *f = *state;
    struct tt_cluster *cluster = tt_direct_cluster(f->direct);
    reads.read_index = cluster->read_index;
    cluster->read_index = count_read;
    f->fake->base.start = slow_start;
    f->fake->base.is_cpu_metered = true;
    request_effect(f, "a", 1, "fake");
    request_effect(f, "b", 1, "fake"); /* waits for a time slice, and then for d */
    request_effect_in(f, "d", 1, "fake", "slowest");
    tt_effects_set_term(f->effects, 1);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 3);
    assert_true(reads.count > 3);
}

static void namespace_at_its_limit_does_not_block_others(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    request_effect(f, "b", 1, "fake");
    request_effect(f, "c", 1, "fake"); /* waits for a or b */
    request_effect_in(f, "d", 1, "fake", "other");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == RUNNING_MAX);
    assert_int_equal(tt_effects_running(f->effects), RUNNING_MAX);
    assert_last_token(f->fake, "token-of-d");
    complete_call(f->fake->open[0], TT_OK);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 4);
    assert_last_token(f->fake, "token-of-c");
    for (size_t i = 1; i < 4; i++) {
        complete_call(f->fake->open[i], TT_OK);
    }
    WAIT_UNTIL(row_contains(f, "c", "\"state\":\"done\""));
}

static void large_request_delays_only_its_namespace(void **state)
{
    struct fixture *f = *state;
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, TT_VALUE_SIZE_MAX);
    tt_buf_c(&row, "{\"token\":\"t\",\"state\":\"open\",\"class\":\"fake\",\"controller\":\"c\","
                   "\"key\":\"default/k\",\"term\":1,\"timeoutMs\":600000,\"request\":{\"a\":[");
    for (int i = 0; i < 125000; i++) {
        tt_buf_c(&row, "0,");
    }
    tt_buf_c(&row, "0]}}");
    tt_effects_set_term(f->effects, 1);
    change(f, &(struct tt_txn_op){.kind = TT_OP_PUT,
                                  .key = TT_STR("t/effects/a"),
                                  .value = {.codec = TT_CODEC_JSON, .bytes = tt_buf_view(&row)}});
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    request_effect(f, "b", 1, "fake");
    request_effect_in(f, "c", 1, "fake", "other");
    WAIT_UNTIL(count(f->fake, &f->fake->started) >= 2);
    assert_last_token(f->fake, "token-of-c");
    assert_int_equal(count(f->fake, &f->fake->started), 2);
    complete_call(f->fake->open[0], TT_OK);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 3);
    complete_call(f->fake->open[1], TT_OK);
    complete_call(f->fake->open[2], TT_OK);
    WAIT_UNTIL(row_contains(f, "b", "\"state\":\"done\""));
}

static void failed_result_write_is_retried_with_backoff(void **state)
{
    struct fixture *f = *state;
    tt_effects_set_term(f->effects, 1);
    request_effect(f, "a", 1, "fake");
    WAIT_UNTIL(count(f->fake, &f->fake->started) == 1);
    tt_direct_fail_next(f->direct, 5, TT_ENOSPACE);
    uint64_t begin_ms = tt_clock_ms(tt_clock_real());
    complete_call(f->fake->open[0], TT_OK);
    WAIT_UNTIL(row_contains(f, "a", "\"state\":\"done\""));
    assert_true(tt_clock_ms(tt_clock_real()) - begin_ms >= 20 + 40 + 80 + 160 + 320);
    assert_int_equal(count(f->fake, &f->fake->started), 1);
}

static void many_effects_each_run_once(void **state)
{
    struct fixture *f = *state;
    char id[16];
    f->fake->completes_inline = true;
    tt_effects_set_term(f->effects, 1);
    for (int i = 0; i < 50; i++) {
        (void)snprintf(id, sizeof id, "m%d", i);
        request_effect(f, id, 1, "fake");
    }
    for (int i = 0; i < 50; i++) {
        (void)snprintf(id, sizeof id, "m%d", i);
        WAIT_UNTIL(row_contains(f, id, "\"state\":\"done\""));
    }
    assert_int_equal(count(f->fake, &f->fake->started), 50);
}

enum { BATCHES = 50, BATCH = 100 };

/* Commits more effects than the dispatcher tracks at a time, in ten namespaces, without offering
 * them. */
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

/* No other activity triggers a scan for the remaining effects. */
static void effects_beyond_the_tracking_limit_all_run(void **state)
{
    struct fixture *f = *state;
    commit_very_many(f);
    f->fake->completes_inline = true;
    tt_effects_set_term(f->effects, 1);
    WAIT_UNTIL(count(f->fake, &f->fake->started) == BATCHES * BATCH);
}

static void slow_class_does_not_block_other_classes(void **state)
{
    struct fixture *f = *state;
    commit_very_many(f);
    request_effect(f, "z", 1, "other"); /* sorts last in the store */
    tt_effects_set_term(f->effects, 1);
    WAIT_UNTIL(count(f->other, &f->other->started) == 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(effect_is_executed_and_its_outcome_recorded),
        TEST(large_result_is_omitted_above_the_hard_limit),
        TEST(effect_is_cancelled_when_its_row_is_deleted),
        TEST(effect_is_cancelled_when_its_row_is_recreated),
        TEST(quarantine_suspends_a_queued_effect),
        TEST(effect_is_cancelled_on_timeout),
        TEST(effects_run_only_on_the_leader),
        TEST(previews_need_no_leader_and_leave_no_row),
        TEST(concurrent_previews_are_limited),
        TEST(one_user_gets_at_most_half_of_the_previews),
        TEST(previews_take_free_slots_by_their_size),
        TEST(next_leader_resumes_an_effect_as_repeated),
        TEST(deposed_leader_executes_nothing),
        TEST(a_class_has_its_own_bound),
        TEST(class_start_rate_is_limited),
        TEST(namespace_at_its_limit_does_not_block_others),
        TEST(slow_starts_of_one_namespace_let_others_overtake),
        TEST(start_that_has_waited_long_confirms_leadership_again),
        TEST(large_request_delays_only_its_namespace),
        TEST(failed_result_write_is_retried_with_backoff),
        TEST(many_effects_each_run_once),
        TEST(effects_beyond_the_tracking_limit_all_run),
        TEST(slow_class_does_not_block_other_classes),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
