/* Runs the Subscription controller in a test world one step at a time, as a leader whose commits
 * can be lost or late. Requests to Services wait in a list until the test responds to them. No real
 * clock, thread or socket takes part.
 *
 * Ownership: leader_free frees everything but the registry.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_EVENTS_LEADER_H
#define TESTS_UNIT_RECONCILER_EVENTS_LEADER_H

#include "tests/unit/reconciler/settle.h"

#include "api/admission/webhook_call.h"
#include "base/loop.h"
#include "model/events/subscription.h"
#include "reconciler/engine/streams/publish.h"
#include "reconciler/events/events.h"
#include "tests/unit/store/store_support.h"

enum { LEADER_CALLS_MAX = 128 };
enum commit_fate { COMMIT_APPLIED, COMMIT_LOST, COMMIT_LATE, COMMIT_FATE_COUNT };

struct leader {
    struct world *world;
    struct tt_loop *loop; /* never runs */
    struct tt_webhook_caller caller;
    struct tt_webhook_call *calls[LEADER_CALLS_MAX]; /* in flight, oldest first */
    size_t call_count;
    /* Receives each request when it is sent, and sets its `status`. May be NULL. */
    void (*on_request)(struct leader *leader, struct tt_webhook_call *call);
    struct tt_bytes *late; /* a commit that has timed out and is still to be applied */
    size_t pass_count, commit_count;
};

static inline int leader_call(struct tt_webhook_caller *caller, struct tt_webhook_call *call)
{
    struct leader *leader = TT_CONTAINER_OF(caller, struct leader, caller);
    assert_true(leader->call_count < LEADER_CALLS_MAX);
    leader->calls[leader->call_count++] = call;
    if (leader->on_request != NULL) {
        leader->on_request(leader, call);
    }
    return TT_OK;
}

/* Hands the response of request `i` to the controller. */
static inline void leader_respond(struct leader *leader, size_t i)
{
    struct tt_webhook_call *call = leader->calls[i];
    for (leader->call_count--; i < leader->call_count; i++) {
        leader->calls[i] = leader->calls[i + 1];
    }
    call->done(call);
}

static inline void leader_start(struct leader *leader)
{
    const struct tt_loop_config config = {
        .name = "leader", .mailbox_max = 1, .stall_ms_max = UINT32_MAX};
    const struct tt_domain_env env = {.webhooks = &leader->caller};
    struct world *world = leader->world;
    struct tt_controller *controller =
        tt_subscription_controller_new_with_clock(&env, &world->clock);
    leader->loop = tt_loop_new(&config, NULL);
    assert_non_null(leader->loop);
    controller->attach(controller, leader->loop, NULL);
    world_add(world, controller);
    struct tt_version *version = tt_store_version(world->store);
    world->cursor.next_revision = tt_version_revision(version) + 1;
    tt_version_unref(version);
    world_show_all(world);
}

/* Discards all that the leader has in memory, including the responses in flight. */
static inline void leader_kill(struct leader *leader)
{
    struct world *world = leader->world;
    world->controllers[0]->attach(world->controllers[0], NULL, NULL);
    tt_loop_free(leader->loop);
    tt_controller_free(world->controllers[0]);
    tt_key_queue_free(world->queues[0]);
    tt_map_free(world->soon[0]);
    world->controller_count = 0;
    while (leader->call_count > 0) {
        tt_webhook_call_free(leader->calls[--leader->call_count]);
    }
}

static inline void leader_init(struct leader *leader, struct tt_registry *registry)
{
    *leader = (struct leader){.world = world_new_with(registry), .caller.call = leader_call};
    test_raise(leader->world->store, &leader->world->index);
    leader_start(leader);
}

static inline void leader_free(struct leader *leader)
{
    assert_null(leader->late);
    leader_kill(leader);
    leader->world->registry = NULL;
    world_free(leader->world);
}

/* Applies and releases `command`. Returns false if one of its compares has failed. */
static inline bool leader_apply(struct leader *leader, struct tt_bytes *command)
{
    struct world *world = leader->world;
    int code = test_apply(world->store, &world->index, command, world->now_ms).code;
    tt_store_publish(world->store);
    assert_true(code == TT_OK || code == TT_ECONFLICT);
    return code == TT_OK;
}

/* Creates an object from JSON text in which ' stands for ". */
static inline void leader_create(struct leader *leader, const char *kind, const char *ns,
                                 const char *name, const char *spec)
{
    char text[1024];
    (void)snprintf(text, sizeof text, "{'metadata':{'name':'%s'},'spec':{%s}}", name, spec);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    const char *version = strcmp(kind, "Service") == 0        ? "v1"
                          : strcmp(kind, "StateMachine") == 0 ? "workflow.tutti.dev/v1"
                                                              : TT_EVENTS_GROUP "/v1";
    world_create(leader->world, version, kind, ns, text);
}

/* Creates the Topics "in" and "out", the Service "web" and the StateMachine "flow". */
static inline void leader_create_targets(struct leader *leader, const char *ns)
{
    leader_create(leader, "Topic", ns, "in", "");
    leader_create(leader, "Topic", ns, "out", "");
    leader_create(leader, "Service", ns, "web", "'clusterIP':'None','ports':[{'port':80}]");
    leader_create(leader, "StateMachine", ns, "flow",
                  "'definition':'{\\'StartAt\\':\\'A\\',\\'States\\':{\\'A\\':"
                  "{\\'Type\\':\\'Succeed\\'}}}'");
}

struct test_events {
    unsigned id, count; /* the events have consecutive IDs */
    const char *key;    /* NULL: none */
    unsigned hops, data_size;
};

/* Commits events to the Topic "in". */
static inline void leader_publish(struct leader *leader, const char *ns, struct test_events events)
{
    TT_AUTO(tt_pass) pass = world_pass(leader->world);
    TT_AUTO_BUF struct tt_buf records;
    struct tt_topic topic;
    struct tt_bytes *command = NULL;
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX);
    for (unsigned id = events.id; id < events.id + events.count; id++) {
        const char *key = events.key != NULL
                              ? tt_arena_printf(pass->arena, "\"subject\":\"%s\",", events.key)
                              : "";
        const char *text = tt_arena_printf(
            pass->arena,
            "{\"specversion\":\"1.0\",\"id\":\"%u\",\"source\":\"s\",\"type\":\"t\",%s"
            "\"tuttihops\":%u,\"data\":\"%*s\"}",
            id, key, events.hops, (int)events.data_size, "");
        tt_stream_encode(&records, 0, tt_str_c(text));
    }
    assert_int_equal(tt_topic_find(pass->version, tt_str_c(ns), TT_STR("in"), &topic, NULL), TT_OK);
    assert_int_equal(tt_pass_publish(pass, &topic, tt_buf_view(&records), NULL), TT_OK);
    assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), TT_OK);
    assert_true(leader_apply(leader, command));
}

/* Observes the store as the engine does. Returns when the next pass is due, or UINT64_MAX. */
static inline uint64_t leader_observe(struct leader *leader)
{
    struct world *world = leader->world;
    struct tt_observer observer = {.queue = world->queues[0], .now_ms = world->now_ms};
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    world_observe(world);
    world->controllers[0]->poll(world->controllers[0], version, &observer);
    assert_false(observer.overflow);
    return tt_key_queue_next_due_ms(world->queues[0], world->now_ms);
}

/* Runs the pass that is due. Its commit, if it has one, meets `fate`. */
static inline void leader_run_pass(struct leader *leader, enum commit_fate fate)
{
    struct world *world = leader->world;
    struct tt_key_queue *queue = world->queues[0];
    struct tt_bytes *command = NULL;
    struct tt_str key;
    struct tt_err err;
    tt_err_init(&err);
    assert_true(tt_key_queue_take(queue, world->now_ms, &key));
    struct tt_pass *pass = world_pass_for(world, 0, key);
    if (tt_controller_reconcile(world->controllers[0], pass, key, &err) != TT_OK ||
        (pass->write_count > 0 && tt_pass_encode(pass, TT_STR("test"), &command, &err) != TT_OK)) {
        fail_msg("reconcile %.*s: %s", TT_STR_ARG(key), tt_err_cause(&err));
    }
    bool has_failed = command != NULL && fate != COMMIT_APPLIED;
    leader->pass_count++;
    leader->commit_count += command != NULL;
    if (has_failed && fate == COMMIT_LATE && leader->late == NULL) {
        leader->late = command;
    } else if (has_failed) {
        tt_bytes_unref(command);
    } else if (command != NULL) {
        assert_true(leader_apply(leader, command));
    }
    if (!has_failed && pass->requeue_after_ms > 0) {
        assert_true(tt_key_queue_add_at(queue, key, world->now_ms + pass->requeue_after_ms));
    }
    tt_pass_free(pass);
    tt_key_queue_done(queue, key, has_failed ? TT_KEY_RETRY : TT_KEY_DONE, world->now_ms);
}

/* Reads the Subscription `name` into a view that lives in `pass`. */
static inline struct tt_view leader_subscription(struct tt_pass *pass, const char *ns,
                                                 const char *name)
{
    const struct tt_object_ref ref = world_ref(TT_EVENTS_GROUP, "subscriptions", ns, name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_non_null(view.item);
    return view;
}

static inline int leader_setup(void **state)
{
    struct tt_registry *registry = NULL;
    int r = tt_registry_new(&registry, NULL);
    *state = registry;
    return r;
}

static inline int leader_teardown(void **state)
{
    tt_registry_free(*state);
    return 0;
}

#endif
