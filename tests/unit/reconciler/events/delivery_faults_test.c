/* Injects a fault at every step of a delivery, for each kind of target, and checks that no event is
 * lost, that the order for each key holds, and that Executions and forwarded events are unique.
 *
 * A step is a publication, a pass with its commit, or the arrival of a response. A fault loses the
 * step's commit, applies it late or applies it at once, and then keeps or replaces the leader. */
#include "tests/unit/reconciler/events/leader.h"

#include "base/intmath.h"

#define NS "shop"
enum { EVENT_COUNT = 9, FIRST_BATCH_COUNT = 5, SECOND_BATCH_STEP = 3, STEPS_MAX = 400 };
enum target { SERVICE, WORKFLOW, TOPIC };

/* The Service responds to an event's first `failure_count` requests with `status`. Two attempts are
 * allowed, so only a repetition after a fault lets it accept the events 0 and 1. */
static const struct {
    const char *key;
    unsigned hops, failure_count;
    int status;
} events[EVENT_COUNT] = {
    {"a", 0, 1, 400},
    {"b", 0, 2, 503},
    {"a", 0, 0, 0},
    {"b", 0, 1, 503},
    {"a", TT_EVENT_HOPS_MAX, 0, 0},
    {"a", 0, STEPS_MAX, 400},
    {"b", 0, 0, 0},
    {"a", 0, 0, 0},
    {"b", 0, 0, 0},
};

struct fault {
    size_t step; /* from 1; 0: none */
    enum commit_fate fate;
    bool is_new_leader;
    size_t late_steps; /* that run before a late commit is applied */
};
struct run {
    struct leader leader;
    enum target target;
    struct fault faults[2];
    size_t step, late_step;
    unsigned published_count;
    unsigned requests[EVENT_COUNT], accepted[EVENT_COUNT], dead[EVENT_COUNT];
    uint64_t position[EVENT_COUNT]; /* of the first acceptance; ascends with time */
    uint64_t request_count;
};

static void require(const struct run *run, bool holds, size_t id, const char *what)
{
    for (size_t i = 0; !holds && i < 2; i++) {
        const struct fault *fault = &run->faults[i];
        print_error("fault at step %zu: fate %d, new leader %d, late by %zu\n", fault->step,
                    (int)fault->fate, fault->is_new_leader, fault->late_steps);
    }
    if (!holds) {
        fail_msg("step %zu: event %zu %s", run->step, id, what);
    }
}

static size_t id_after(struct tt_str text, struct tt_str prefix)
{
    ptrdiff_t at = tt_str_find_str(text, prefix);
    assert_true(at >= 0);
    size_t id = (size_t)(text.ptr[(size_t)at + prefix.len] - '0');
    assert_true(id < EVENT_COUNT);
    return id;
}

static void note_accepted(struct run *run, size_t id, uint64_t position)
{
    if (run->accepted[id]++ == 0) {
        run->position[id] = position;
    }
}

static void count_dead_letters(struct run *run)
{
    TT_AUTO(tt_pass) pass = world_pass(run->leader.world);
    const struct tt_topic dead = tt_topic_of(leader_subscription(pass, NS, "s").item);
    struct tt_stream_reader reader = {.version = pass->version, .name = tt_str_c(dead.stream)};
    memset(run->dead, 0, sizeof run->dead);
    for (struct tt_stream_record record; tt_stream_next(&reader, &record);) {
        run->dead[id_after(record.bytes, TT_STR("\"id\":\""))]++;
    }
}

static void on_request(struct leader *leader, struct tt_webhook_call *call)
{
    struct run *run = TT_CONTAINER_OF(leader, struct run, leader);
    size_t id = id_after(call->endpoint.headers, TT_STR("ce-id: "));
    count_dead_letters(run);
    for (size_t i = 0; i < id; i++) {
        require(run, events[i].key[0] != events[id].key[0] || run->accepted[i] + run->dead[i] > 0,
                id, "is sent while its predecessor is neither accepted nor a stored dead letter");
    }
    call->status = run->requests[id]++ < events[id].failure_count ? events[id].status : 204;
    if (call->status == 204) {
        note_accepted(run, id, ++run->request_count);
    }
}

static int note_execution(void *run, const struct tt_view *view, struct tt_err *err)
{
    (void)err;
    note_accepted(run, id_after(view->item->value.bytes, TT_STR("\"id\":\"")),
                  view->item->mod_revision);
    return TT_OK;
}

static void check_result(struct run *run)
{
    TT_AUTO(tt_pass) pass = world_pass(run->leader.world);
    const struct tt_object_ref executions = world_ref("workflow.tutti.dev", "executions", NS, "");
    struct tt_topic out;
    assert_int_equal(tt_pass_each(pass, &executions, note_execution, run, NULL), TT_OK);
    assert_int_equal(tt_topic_find(pass->version, TT_STR(NS), TT_STR("out"), &out, NULL), TT_OK);
    struct tt_stream_reader reader = {.version = pass->version, .name = tt_str_c(out.stream)};
    for (struct tt_stream_record record; tt_stream_next(&reader, &record);) {
        note_accepted(run, id_after(record.bytes, TT_STR("\"id\":\"")), record.offset + 1);
    }
    count_dead_letters(run);
    uint64_t latest[2] = {0, 0};
    for (size_t id = 0; id < EVENT_COUNT; id++) {
        uint64_t *previous = &latest[events[id].key[0] - 'a'];
        bool is_good = events[id].hops == 0 && (run->target != SERVICE || events[id].status == 0);
        require(run, run->accepted[id] + run->dead[id] > 0, id, "is lost");
        require(run, run->dead[id] <= (is_good ? 0 : 1), id, "has too many dead letters");
        require(run, run->target == SERVICE || run->accepted[id] == is_good, id,
                "is not delivered exactly once");
        require(run, run->accepted[id] == 0 || run->position[id] > *previous, id,
                "is accepted before its predecessor");
        *previous = tt_u64_max(*previous, run->position[id]);
    }
    const struct tt_view view = leader_subscription(pass, NS, "s");
    assert_int_equal(tt_view_i64(&view, "status.cursor", 0), EVENT_COUNT);
}

static void publish_until(struct run *run, unsigned end)
{
    for (unsigned id = run->published_count; id < end; id++) {
        leader_publish(&run->leader, NS,
                       (struct test_events){id, 1, events[id].key, events[id].hops, 0});
    }
    run->published_count = end;
}

/* Takes the next step, and returns false if there is none. */
static bool take_step(struct run *run, enum commit_fate fate)
{
    struct leader *leader = &run->leader;
    uint64_t due_ms = leader_observe(leader);
    if (run->step == SECOND_BATCH_STEP) {
        publish_until(run, EVENT_COUNT);
    } else if (due_ms > leader->world->now_ms && leader->call_count > 0) {
        leader_respond(leader, run->step % leader->call_count);
    } else if (due_ms != UINT64_MAX) {
        leader->world->now_ms = tt_u64_max(leader->world->now_ms, due_ms);
        leader_run_pass(leader, fate);
    } else {
        return leader->late != NULL || run->step < SECOND_BATCH_STEP;
    }
    return true;
}

/* Delivers all events. Returns the number of steps, and stores whether a commit was at the step of
 * the last fault. */
static size_t play(struct tt_registry *registry, struct run run, bool *ret_has_commit)
{
    static const char *const specs[] = {
        [SERVICE] = "'topic':'in','delivery':{'maxAttempts':2},'target':{'service':{'name':'web'}}",
        [WORKFLOW] = "'topic':'in','target':{'workflow':{'stateMachine':'flow'}}",
        [TOPIC] = "'topic':'in','target':{'topic':{'name':'out'}}"};
    struct leader *leader = &run.leader;
    leader_init(leader, registry);
    leader->on_request = on_request;
    leader_create_targets(leader, NS);
    leader_create(leader, "Subscription", NS, "s", specs[run.target]);
    publish_until(&run, FIRST_BATCH_COUNT);
    for (bool is_busy = true; is_busy;) {
        assert_true(++run.step < STEPS_MAX);
        const struct fault *fault = &run.faults[run.step > run.faults[0].step];
        bool is_hit = run.step == fault->step;
        size_t commit_count = leader->commit_count;
        is_busy = take_step(&run, is_hit ? fault->fate : COMMIT_APPLIED);
        if (is_hit) {
            *ret_has_commit = leader->commit_count > commit_count;
            run.late_step = tt_size_max(run.late_step, run.step + fault->late_steps);
        }
        if (is_hit && fault->is_new_leader) {
            leader_kill(leader);
            leader_start(leader);
            is_busy = true;
        }
        if (leader->late != NULL && run.step >= run.late_step) {
            (void)leader_apply(leader, TT_TAKE(leader->late)); /* a later commit may have won */
        }
    }
    check_result(&run);
    leader_free(leader);
    return run.step;
}

/* Plays `run` with every fault at `step` as its fault number `i`. */
static void play_faults(struct tt_registry *registry, struct run run, size_t i, size_t step)
{
    bool has_commit = false;
    run.faults[i] = (struct fault){step, COMMIT_APPLIED, true, 0};
    (void)play(registry, run, &has_commit);
    for (size_t variant = 0; has_commit && variant < 8; variant++) {
        size_t late_steps = variant / 2; /* 0: never */
        run.faults[i] = (struct fault){step, late_steps > 0 ? COMMIT_LATE : COMMIT_LOST,
                                       variant % 2 == 1, late_steps};
        (void)play(registry, run, &has_commit);
    }
}

static void sweep(struct tt_registry *registry, enum target target)
{
    struct run run = {.target = target};
    bool has_commit = false;
    size_t step_count = play(registry, run, &has_commit);
    for (size_t step = 1; step <= step_count; step++) {
        play_faults(registry, run, 0, step);
    }
    /* A second fault hits the first step of a leader that has just taken over. */
    for (size_t step = 1; step <= step_count; step++) {
        run.faults[0] = (struct fault){step, COMMIT_LOST, true, 0};
        play_faults(registry, run, 1, step + 1);
    }
}

static void a_service_receives_every_event_in_order(void **state)
{
    sweep(*state, SERVICE);
}

static void each_event_starts_exactly_one_execution(void **state)
{
    sweep(*state, WORKFLOW);
}

static void each_event_is_forwarded_exactly_once(void **state)
{
    sweep(*state, TOPIC);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_service_receives_every_event_in_order),
        cmocka_unit_test(each_event_starts_exactly_one_execution),
        cmocka_unit_test(each_event_is_forwarded_exactly_once),
    };
    return cmocka_run_group_tests(tests, leader_setup, leader_teardown);
}
