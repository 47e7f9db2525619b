#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "api/watch/broadcaster.h"
#include "base/cpu_share.h"
#include "tests/support/store_fixture.h"

enum { LINES_MAX = 256, LINE_SIZE = 4096, LINE_NS = 900000 };

/* A fake client that records the lines it receives and can apply backpressure. */
struct client {
    char line[LINES_MAX][LINE_SIZE];
    size_t count;
    bool full; /* return TT_EBUSY, except for the final line */
    bool ended;
    uint64_t *clock_ns; /* not NULL: each line advances it by LINE_NS and is only counted */
    struct tt_watch *watch;
};
struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    const struct tt_kind *configmaps;
    struct tt_broadcaster *broadcaster;
    struct tt_clock clock;
    uint64_t now_ms;
    uint64_t spent_ns; /* added to now_ms */
    struct tt_cpu_share *cpu;
    struct client client[3];
    struct tt_arena *arena; /* holds the selectors */
};

static uint64_t bench_ns(void *ctx)
{
    return ((struct bench *)ctx)->now_ms * 1000000 + ((struct bench *)ctx)->spent_ns;
}

static uint64_t bench_wall(void *ctx)
{
    return ((struct bench *)ctx)->now_ms;
}

static int client_write(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type)
{
    struct client *client = ctx;
    if (client->full && type != TT_WATCH_LINE_LAST) {
        return TT_EBUSY;
    }
    if (client->clock_ns != NULL) {
        *client->clock_ns += LINE_NS;
        client->count++;
        part->release(part->owner);
        return 0;
    }
    assert_true(client->count < LINES_MAX && part->bytes.len < LINE_SIZE);
    memcpy(client->line[client->count], part->bytes.ptr, part->bytes.len);
    client->line[client->count++][part->bytes.len] = '\0';
    part->release(part->owner);
    return 0;
}

static void client_ended(void *ctx)
{
    struct client *client = ctx;
    client->ended = true;
    client->watch = NULL;
}

static int setup(void **state)
{
    struct bench *bench = TT_NEW(struct bench);
    store_fixture_init(&bench->fixture);
    bench->arena = tt_arena_new(16384, 1 << 20);
    assert_int_equal(tt_registry_new(&bench->registry, NULL), TT_OK);
    bench->kinds = tt_registry_get(bench->registry);
    bench->configmaps =
        tt_kinds_resource(bench->kinds, TT_STR(""), TT_STR("v1"), TT_STR("configmaps"));
    bench->now_ms = 1000000;
    bench->clock = (struct tt_clock){bench_ns, bench_wall, bench};
    bench->cpu = tt_cpu_share_new(&bench->clock, 10);
    bench->broadcaster =
        tt_broadcaster_new(bench->fixture.store, NULL, &bench->clock, bench->cpu, 3);
    *state = bench;
    return 0;
}

static int teardown(void **state)
{
    struct bench *bench = *state;
    tt_broadcaster_close(bench->broadcaster);
    tt_broadcaster_free(bench->broadcaster);
    tt_kinds_unref(bench->kinds);
    tt_cpu_share_free(bench->cpu);
    tt_registry_free(bench->registry);
    store_fixture_fini(&bench->fixture);
    tt_arena_free(bench->arena);
    tt_free(bench);
    return 0;
}

static void work(struct bench *bench)
{
    for (unsigned i = 0; i < 1000 && tt_broadcaster_work(bench->broadcaster); i++) {
    }
}

static void publish(struct bench *bench)
{
    struct tt_version *version = tt_store_version(bench->fixture.store);
    tt_broadcaster_publish(bench->broadcaster, version);
    tt_version_unref(version);
    work(bench);
}

static uint64_t put(struct bench *bench, const char *ns, const char *name, const char *label)
{
    char key[128];
    char json[256];
    (void)snprintf(key, sizeof key, "o/core/configmaps/%s/%s", ns, name);
    (void)snprintf(json, sizeof json,
                   "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"%s\","
                   "\"namespace\":\"%s\",\"labels\":{\"app\":\"%s\"}}}",
                   name, ns, label);
    return store_fixture_put(&bench->fixture, key, json);
}

static struct tt_watch_config config_for(struct bench *bench, unsigned index)
{
    return (struct tt_watch_config){
        .kinds = bench->kinds,
        .kind = bench->configmaps,
        .ns = TT_STR(""),
        .client = TT_STR("spiffe://c/user/u"),
        .sink = {.write = client_write, .ended = client_ended, .ctx = &bench->client[index]},
    };
}

static int start(struct bench *bench, unsigned index, const struct tt_watch_config *config)
{
    int r = tt_watch_start(bench->broadcaster, config, &bench->client[index].watch, NULL);
    if (r == TT_OK) {
        tt_watch_run(bench->client[index].watch);
        work(bench);
    }
    return r;
}

static void start_list(struct bench *bench, unsigned index, struct tt_watch_config *config)
{
    config->start = TT_WATCH_LIST_FIRST;
    config->version = tt_store_version(bench->fixture.store);
    assert_int_equal(start(bench, index, config), TT_OK);
    tt_version_unref(config->version);
}

static void assert_line(const struct client *client, size_t index, const char *type,
                        const char *text)
{
    assert_true(index < client->count);
    char head[64];
    (void)snprintf(head, sizeof head, "{\"type\":\"%s\",", type);
    assert_true(tt_str_starts(tt_str_c(client->line[index]), tt_str_c(head)));
    assert_true(strstr(client->line[index], text) != NULL);
    assert_true(tt_str_ends(tt_str_c(client->line[index]), TT_STR("}\n")));
}

static void changes_come_once_and_in_order(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    assert_int_equal(start(bench, 0, &config), TT_OK);
    uint64_t first = put(bench, "a", "x", "1");
    (void)put(bench, "a", "x", "2");
    (void)store_fixture_delete(&bench->fixture, "o/core/configmaps/a/x");
    publish(bench);
    publish(bench);
    struct client *client = &bench->client[0];
    assert_int_equal(client->count, 3);
    char revision[64];
    (void)snprintf(revision, sizeof revision, "\"metadata\":{\"resourceVersion\":\"%llu\",",
                   (unsigned long long)first);
    assert_line(client, 0, "ADDED", revision);
    assert_line(client, 1, "MODIFIED", "\"app\":\"2\"");
    assert_line(client, 2, "DELETED", "\"app\":\"2\"");
    (void)snprintf(revision, sizeof revision, "\"resourceVersion\":\"%llu\",",
                   (unsigned long long)first + 2);
    assert_line(client, 2, "DELETED", revision);
}

static void scopes_do_not_leak(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config all = config_for(bench, 0);
    struct tt_watch_config ns = config_for(bench, 1);
    struct tt_watch_config name = config_for(bench, 2);
    ns.ns = TT_STR("a");
    name.ns = TT_STR("a");
    assert_int_equal(
        tt_field_selector_parse(bench->arena, TT_STR("metadata.name=x"), &name.fields, NULL),
        TT_OK);
    assert_int_equal(start(bench, 0, &all), TT_OK);
    assert_int_equal(start(bench, 1, &ns), TT_OK);
    assert_int_equal(start(bench, 2, &name), TT_OK);
    (void)put(bench, "a", "x", "1");
    (void)put(bench, "a", "x2", "1");
    (void)put(bench, "ab", "x", "1");
    (void)store_fixture_put(&bench->fixture, "o/core/secrets/a/x",
                            "{\"kind\":\"Secret\",\"metadata\":{\"name\":\"x\"}}");
    publish(bench);
    assert_int_equal(bench->client[0].count, 3);
    assert_int_equal(bench->client[1].count, 2);
    assert_int_equal(bench->client[2].count, 1);
}

static void put_with_status(struct bench *bench, const char *label, const char *status)
{
    char json[256];
    (void)snprintf(json, sizeof json,
                   "{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"x\","
                   "\"namespace\":\"a\",\"labels\":{\"app\":\"%s\"}}%s}",
                   label, status);
    (void)store_fixture_put(&bench->fixture, "o/core/pods/a/x", json);
}

static void status_only_changes_can_be_omitted(void **state)
{
    struct bench *bench = *state;
    for (unsigned i = 0; i < 2; i++) {
        struct tt_watch_config config = config_for(bench, i);
        config.kind = tt_kinds_resource(bench->kinds, TT_STR(""), TT_STR("v1"), TT_STR("pods"));
        config.omits_status = i == 0;
        assert_int_equal(start(bench, i, &config), TT_OK);
    }
    put_with_status(bench, "1", "");
    put_with_status(bench, "1", ",\"status\":{\"phase\":\"Pending\"}");
    put_with_status(bench, "1", ",\"status\":{\"phase\":\"Running\"}");
    put_with_status(bench, "2", ",\"status\":{\"phase\":\"Failed\"}");
    (void)store_fixture_delete(&bench->fixture, "o/core/pods/a/x");
    publish(bench);
    const struct client *client = bench->client;
    assert_int_equal(client[0].count, 3);
    assert_line(&client[0], 0, "ADDED", "\"app\":\"1\"");
    assert_line(&client[0], 1, "MODIFIED", "\"phase\":\"Failed\"");
    assert_line(&client[0], 2, "DELETED", "\"phase\":\"Failed\"");
    assert_int_equal(client[1].count, 5);
}

static void put_pod(struct bench *bench, const char *name, const char *node)
{
    char key[128];
    char json[256];
    (void)snprintf(key, sizeof key, "o/core/pods/a/%s", name);
    (void)snprintf(json, sizeof json,
                   "{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"%s\","
                   "\"namespace\":\"a\"},\"spec\":{\"nodeName\":\"%s\"}}",
                   name, node);
    (void)store_fixture_put(&bench->fixture, key, json);
}

static void watch_node(struct bench *bench, unsigned index, const char *selector)
{
    struct tt_watch_config config = config_for(bench, index);
    config.kind = tt_kinds_resource(bench->kinds, TT_STR(""), TT_STR("v1"), TT_STR("pods"));
    assert_int_equal(
        tt_field_selector_parse(bench->arena, tt_str_c(selector), &config.fields, NULL), TT_OK);
    start_list(bench, index, &config);
}

static void a_node_sees_its_own_pods(void **state)
{
    struct bench *bench = *state;
    put_pod(bench, "there", "n1");
    put_pod(bench, "elsewhere", "n2");
    watch_node(bench, 0, "spec.nodeName=n1");
    watch_node(bench, 1, "spec.nodeName=n2");
    watch_node(bench, 2, "spec.nodeName!=n2");
    put_pod(bench, "x", "");
    put_pod(bench, "x", "n1");
    publish(bench);
    put_pod(bench, "x", "n2"); /* unrealistic, but the old node must be notified */
    (void)store_fixture_delete(&bench->fixture, "o/core/pods/a/x");
    publish(bench);
    const struct client *client = bench->client;
    assert_int_equal(client[0].count, 3);
    assert_line(&client[0], 0, "ADDED", "\"name\":\"there\"");
    assert_line(&client[0], 1, "ADDED", "\"name\":\"x\"");
    assert_line(&client[0], 2, "DELETED", "\"name\":\"x\"");
    assert_int_equal(client[1].count, 3);
    assert_line(&client[1], 0, "ADDED", "\"name\":\"elsewhere\"");
    assert_line(&client[1], 1, "ADDED", "\"name\":\"x\"");
    assert_line(&client[1], 2, "DELETED", "\"name\":\"x\"");
    assert_int_equal(client[2].count, 4); /* "there", plus x added, modified and deleted */
}

/* A label called nodeName neither hides nor replaces spec.nodeName. */
static void node_name_label_is_ignored(void **state)
{
    struct bench *bench = *state;
    watch_node(bench, 0, "spec.nodeName=n1");
    watch_node(bench, 1, "spec.nodeName=n2");
    (void)store_fixture_put(&bench->fixture, "o/core/pods/a/bound",
                            "{\"metadata\":{\"name\":\"bound\",\"labels\":{\"nodeName\":\"n2\"}},"
                            "\"spec\":{\"nodeName\":\"n1\"}}");
    (void)store_fixture_put(&bench->fixture, "o/core/pods/a/waits",
                            "{\"metadata\":{\"name\":\"waits\",\"labels\":{\"nodeName\":\"n2\"}},"
                            "\"spec\":{}}");
    publish(bench);
    assert_int_equal(bench->client[0].count, 1);
    assert_line(&bench->client[0], 0, "ADDED", "\"name\":\"bound\"");
    assert_int_equal(bench->client[1].count, 0);
}

/* An annotation contains text that resembles the end of the metadata and a spec.nodeName. */
static void node_watch_sees_pod_once_bound(void **state)
{
#define MARKED                                                                                     \
    "{\"metadata\":{\"name\":\"x\",\"annotations\":{\"a\":\"}},\\\"spec\\\":{\\\"nodeName\\\":"    \
    "\\\"n2\\\"}\"}},\"spec\":{\"volumes\":[]"
    static const char *const states[] = {MARKED "}}", MARKED ",\"nodeName\":\"n1\"}}",
                                         MARKED ",\"nodeName\":\"n1\"},\"status\":{}}"};
    struct bench *bench = *state;
    watch_node(bench, 0, "spec.nodeName=n1");
    watch_node(bench, 1, "spec.nodeName=n2");
    watch_node(bench, 2, "spec.nodeName=");
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        (void)store_fixture_put(&bench->fixture, "o/core/pods/a/x", states[i]);
    }
    (void)store_fixture_delete(&bench->fixture, "o/core/pods/a/x");
    publish(bench);
    const struct client *client = bench->client;
    assert_int_equal(client[0].count, 3);
    assert_line(&client[0], 0, "ADDED", "\"nodeName\":\"n1\"");
    assert_line(&client[0], 1, "MODIFIED", "\"status\"");
    assert_line(&client[0], 2, "DELETED", "\"status\"");
    assert_int_equal(client[1].count, 0);
    assert_int_equal(client[2].count, 2);
    assert_line(&client[2], 1, "DELETED", "\"volumes\":[]}}");
}

/* In a custom resource, spec.nodeName can be a number. */
static void custom_resource_node_name_can_be_any_type(void **state)
{
    static const char json[] =
        "{\"kind\":\"CustomResourceDefinition\",\"apiVersion\":\"apiextensions.k8s.io/v1\","
        "\"metadata\":{\"name\":\"seats.x.io\"},\"spec\":{\"group\":\"x.io\",\"scope\":"
        "\"Namespaced\",\"names\":{\"plural\":\"seats\",\"kind\":\"Seat\"},\"versions\":[{\"name\":"
        "\"v1\",\"served\":true,\"storage\":true,\"schema\":{\"openAPIV3Schema\":{\"type\":"
        "\"object\",\"properties\":{\"spec\":{\"type\":\"object\",\"properties\":{\"nodeName\":{"
        "\"type\":\"integer\"}}}}}},\"selectableFields\":[{\"jsonPath\":\".spec.nodeName\"}]}]}}";
    const struct tt_definition definition = {TT_STR("seats.x.io"), TT_STR(json), 1};
    struct bench *bench = *state;
    tt_registry_define(bench->registry, &definition, 1, 1);
    tt_kinds_unref(bench->kinds);
    bench->kinds = tt_registry_get(bench->registry);
    struct tt_watch_config config = config_for(bench, 0);
    config.kind = tt_kinds_resource(bench->kinds, TT_STR("x.io"), TT_STR("v1"), TT_STR("seats"));
    assert_non_null(config.kind);
    assert_int_equal(
        tt_field_selector_parse(bench->arena, TT_STR("spec.nodeName=5"), &config.fields, NULL),
        TT_OK);
    assert_int_equal(start(bench, 0, &config), TT_OK);
    (void)store_fixture_put(&bench->fixture, "o/x.io/seats/a/x",
                            "{\"kind\":\"Seat\",\"apiVersion\":\"x.io/v1\",\"metadata\":{\"name\":"
                            "\"x\"},\"spec\":{\"nodeName\":5}}");
    publish(bench);
    assert_int_equal(bench->client[0].count, 1);
}

static void leaving_the_selector_is_a_deletion(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    assert_int_equal(tt_label_selector_parse(bench->arena, TT_STR("app=web"), &config.labels, NULL),
                     TT_OK);
    assert_int_equal(start(bench, 0, &config), TT_OK);
    (void)put(bench, "a", "x", "db");
    (void)put(bench, "a", "x", "web");
    (void)put(bench, "a", "x", "web");
    (void)put(bench, "a", "x", "db");
    (void)put(bench, "a", "x", "db");
    publish(bench);
    struct client *client = &bench->client[0];
    assert_int_equal(client->count, 3);
    assert_line(client, 0, "ADDED", "\"app\":\"web\"");
    assert_line(client, 1, "MODIFIED", "\"app\":\"web\"");
    assert_line(client, 2, "DELETED", "\"app\":\"web\"");
}

static void resuming_gives_exactly_what_was_missed(void **state)
{
    struct bench *bench = *state;
    uint64_t first = put(bench, "a", "x", "1");
    (void)put(bench, "a", "y", "1");
    (void)put(bench, "a", "z", "1");
    publish(bench);
    struct tt_watch_config config = config_for(bench, 0);
    config.revision = first;
    assert_int_equal(start(bench, 0, &config), TT_OK);
    assert_int_equal(bench->client[0].count, 2);
    (void)put(bench, "a", "w", "1");
    publish(bench);
    assert_int_equal(bench->client[0].count, 3);
    assert_line(&bench->client[0], 2, "ADDED", "\"name\":\"w\"");
}

static void initial_events_precede_changes(void **state)
{
    struct bench *bench = *state;
    (void)put(bench, "a", "x", "1");
    (void)put(bench, "a", "y", "1");
    struct tt_watch_config config = config_for(bench, 0);
    config.initial_end_bookmark = true;
    start_list(bench, 0, &config);
    (void)put(bench, "a", "x", "2");
    publish(bench); /* also publishes the first two writes */
    struct client *client = &bench->client[0];
    assert_int_equal(client->count, 4);
    assert_line(client, 0, "ADDED", "\"name\":\"x\"");
    assert_line(client, 1, "ADDED", "\"name\":\"y\"");
    assert_line(client, 2, "BOOKMARK", "\"k8s.io/initial-events-end\":\"true\"");
    assert_line(client, 3, "MODIFIED", "\"app\":\"2\"");
}

static void a_slow_client_misses_nothing(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    struct client *client = &bench->client[0];
    assert_int_equal(start(bench, 0, &config), TT_OK);
    (void)put(bench, "a", "x", "1");
    publish(bench);
    client->full = true;
    (void)put(bench, "a", "x", "2");
    publish(bench);
    (void)put(bench, "a", "x", "3");
    publish(bench);
    assert_int_equal(client->count, 1);
    client->full = false;
    tt_watch_drained(client->watch);
    work(bench);
    (void)put(bench, "a", "x", "4");
    publish(bench);
    assert_int_equal(client->count, 4);
    assert_line(client, 1, "MODIFIED", "\"app\":\"2\"");
    assert_line(client, 2, "MODIFIED", "\"app\":\"3\"");
    assert_line(client, 3, "MODIFIED", "\"app\":\"4\"");
}

static void an_emptied_store_repeats_nothing(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    struct client *client = &bench->client[0];
    assert_int_equal(start(bench, 0, &config), TT_OK);
    (void)put(bench, "a", "x", "1");
    (void)put(bench, "a", "x", "2");
    publish(bench);
    client->full = true;
    (void)put(bench, "a", "x", "3");
    publish(bench);
    tt_store_clear(bench->fixture.store); /* a snapshot is about to be installed */
    client->full = false;
    tt_watch_drained(client->watch);
    work(bench);
    bench->fixture.index = 100;
    for (char label[] = "1"; label[0] <= '4'; label[0]++) {
        (void)put(bench, "a", "x", label); /* the snapshot's contents, with full history */
    }
    publish(bench);
    assert_int_equal(client->count, 4);
    assert_line(client, 2, "MODIFIED", "\"app\":\"3\"");
    assert_line(client, 3, "MODIFIED", "\"app\":\"4\"");
}

static void stalled_client_gets_final_bookmark(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    struct client *client = &bench->client[0];
    assert_int_equal(start(bench, 0, &config), TT_OK);
    uint64_t first = put(bench, "a", "x", "1");
    publish(bench);
    client->full = true;
    (void)put(bench, "a", "x", "2");
    publish(bench);
    bench->now_ms += 4000;
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms);
    assert_false(client->ended);
    bench->now_ms += 1000;
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms);
    assert_true(client->ended);
    char revision[64];
    (void)snprintf(revision, sizeof revision, "\"resourceVersion\":\"%llu\"",
                   (unsigned long long)first);
    assert_line(client, 1, "BOOKMARK", revision);
}

static void bookmarks_carry_the_newest_revision(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    struct tt_watch_config no_bookmarks = config_for(bench, 1);
    config.bookmarks = true;
    config.ns = TT_STR("quiet");
    no_bookmarks.ns = TT_STR("quiet");
    assert_int_equal(start(bench, 0, &config), TT_OK);
    assert_int_equal(start(bench, 1, &no_bookmarks), TT_OK);
    uint64_t newest = put(bench, "a", "x", "1");
    publish(bench);
    bench->now_ms += 1000;
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms);
    char revision[64];
    (void)snprintf(revision, sizeof revision, "\"resourceVersion\":\"%llu\"",
                   (unsigned long long)newest);
    assert_int_equal(bench->client[0].count, 1);
    assert_line(&bench->client[0], 0, "BOOKMARK", revision);
    assert_int_equal(bench->client[1].count, 0);
}

static void compact(struct bench *bench, uint64_t revision)
{
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(revision));
}

/* Advances the clock by one second and returns the first client's line count. */
static size_t lines_after_a_second(struct bench *bench)
{
    publish(bench);
    bench->now_ms += 1000;
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms);
    return bench->client[0].count;
}

static void throttled_bookmarks_stay_ahead_of_compaction(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    uint64_t revision = 0;
    for (int i = 0; i < 3000; i++) {
        revision = put(bench, "a", "x", "1");
    }
    config.bookmarks = true;
    config.sparse_bookmarks = true;
    config.ns = TT_STR("quiet");
    config.revision = revision;
    assert_int_equal(start(bench, 0, &config), TT_OK);
    for (int i = 0; i < 59; i++) {
        (void)put(bench, "a", "x", "1");
        assert_int_equal(lines_after_a_second(bench), 0);
    }
    assert_int_equal(lines_after_a_second(bench), 1); /* once a minute */
    for (int i = 0; i < 1001; i++) {
        (void)put(bench, "a", "x", "1");
    }
    for (int i = 0; i < 9; i++) {
        assert_int_equal(lines_after_a_second(bench), 1);
    }
    assert_int_equal(lines_after_a_second(bench), 2); /* sooner after many changes */
    revision = put(bench, "a", "x", "1");
    compact(bench, revision - 20);
    assert_int_equal(lines_after_a_second(bench), 2);
    for (int i = 0; i < 20; i++) {
        revision = put(bench, "a", "x", "1");
    }
    compact(bench, revision - 30); /* its last revision is in the history's older half */
    assert_int_equal(lines_after_a_second(bench), 3);
    assert_int_equal(lines_after_a_second(bench), 3);
}

static void compacted_revision_is_rejected(void **state)
{
    struct bench *bench = *state;
    uint64_t first = put(bench, "a", "x", "1");
    (void)put(bench, "a", "x", "2");
    uint64_t newest = put(bench, "a", "x", "3");
    compact(bench, newest - 1);
    struct tt_watch_config config = config_for(bench, 0);
    config.revision = first;
    assert_int_equal(start(bench, 0, &config), TT_EEXPIRED);
    assert_int_equal(tt_broadcaster_count(bench->broadcaster), 0);
}

static void compaction_under_a_blocked_watch_is_an_error_event(void **state)
{
    struct bench *bench = *state;
    struct client *client = &bench->client[0];
    struct tt_watch_config config = config_for(bench, 0);
    assert_int_equal(start(bench, 0, &config), TT_OK);
    client->full = true;
    (void)put(bench, "a", "x", "1");
    publish(bench);
    (void)put(bench, "a", "x", "2");
    uint64_t newest = put(bench, "a", "x", "3");
    compact(bench, newest);
    publish(bench);
    client->full = false;
    tt_watch_drained(client->watch);
    work(bench);
    assert_true(client->ended);
    assert_int_equal(client->count, 1);
    assert_line(client, 0, "ERROR", "\"code\":410");
}

static void compaction_ends_slow_initial_events(void **state)
{
    struct bench *bench = *state;
    struct client *client = &bench->client[0];
    struct tt_watch_config config = config_for(bench, 0);
    (void)put(bench, "a", "x", "1");
    config.account = tt_cpu_account(TT_STR("a"));
    client->full = true;
    start_list(bench, 0, &config);
    compact(bench, put(bench, "a", "x", "2"));
    publish(bench);
    bench->now_ms += 4000;
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms);
    assert_false(client->ended);
    tt_watch_drained(client->watch); /* the client is slow, but not stalled */
    work(bench);
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms + 1000);
    assert_true(client->ended);
    assert_line(client, 0, "ERROR", "\"code\":410");
}

/* A table's first event is encoded separately for each watch. */
static void many_table_watches_cause_no_lost_events(void **state)
{
    enum { WATCHES = 40, VALUES = 200000 };
    struct bench *bench = *state;
    uint64_t unused_ns = 0;
    TT_AUTO_BUF struct tt_buf json;
    bench->client[0].clock_ns = &unused_ns;
    for (unsigned i = 0; i < WATCHES; i++) {
        struct tt_watch_config config = config_for(bench, 0);
        config.form = TT_WATCH_TABLE;
        config.client = tt_str_c(tt_arena_printf(bench->arena, "u%u", i));
        assert_int_equal(start(bench, 0, &config), TT_OK);
    }
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"x\"},"
                    "\"a\":[0");
    for (unsigned i = 0; i < VALUES; i++) {
        tt_buf_c(&json, ",0");
    }
    tt_buf_append(&json, "]}", 3);
    (void)store_fixture_put(&bench->fixture, "o/core/configmaps/a/x", json.ptr);
    publish(bench);
    assert_int_equal(bench->client[0].count, WATCHES);
}

static void an_encoding_failure_is_an_error_event(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    config.form = TT_WATCH_TABLE;
    (void)put(bench, "a", "x", "\\x"); /* invalid JSON */
    assert_int_equal(start(bench, 0, &config), TT_OK);
    assert_line(&bench->client[0], 0, "ERROR", "cannot be encoded");
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms);
    assert_true(bench->client[0].ended);
}

static void the_number_of_watches_is_bounded_per_client(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    for (unsigned i = 0; i < 3; i++) {
        config.sink.ctx = &bench->client[i];
        assert_int_equal(start(bench, i, &config), TT_OK);
    }
    struct tt_watch *more = NULL;
    assert_int_equal(tt_watch_start(bench->broadcaster, &config, &more, NULL), TT_EBUSY);
    tt_watch_cancel(bench->client[0].watch);
    bench->client[0].watch = NULL;
    assert_int_equal(start(bench, 0, &config), TT_OK);
}

static void a_watch_ends_at_its_deadline(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    config.deadline_ms = bench->now_ms + 10000;
    assert_int_equal(start(bench, 0, &config), TT_OK);
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms + 9999);
    assert_false(bench->client[0].ended);
    tt_broadcaster_tick(bench->broadcaster, bench->now_ms + 10000);
    assert_true(bench->client[0].ended);
}

static void tables_define_their_columns_once(void **state)
{
    struct bench *bench = *state;
    struct tt_watch_config config = config_for(bench, 0);
    config.form = TT_WATCH_TABLE;
    assert_int_equal(start(bench, 0, &config), TT_OK);
    (void)put(bench, "a", "x", "1");
    (void)put(bench, "a", "y", "1");
    publish(bench);
    struct client *client = &bench->client[0];
    assert_int_equal(client->count, 2);
    assert_true(strstr(client->line[0], "\"columnDefinitions\":[{") != NULL);
    assert_true(strstr(client->line[1], "\"columnDefinitions\":[{") == NULL);
}

/* Starts an expensive watch as client 0 and another account's cheap one as client 1. */
static void start_two_accounts(struct bench *bench)
{
    for (unsigned i = 0; i < 2; i++) {
        struct tt_watch_config config = config_for(bench, i);
        config.ns = i == 0 ? TT_STR("a") : TT_STR("b");
        config.account = tt_cpu_account(config.ns);
        assert_int_equal(start(bench, i, &config), TT_OK);
    }
    bench->client[0].clock_ns = &bench->spent_ns;
    work(bench);
}

static void expensive_watches_yield_and_miss_nothing(void **state)
{
    struct bench *bench = *state;
    start_two_accounts(bench);
    for (int i = 0; i < 200; i++) {
        (void)put(bench, "a", "x", i % 2 ? "1" : "2");
    }
    (void)put(bench, "b", "y", "1");
    struct tt_version *version = tt_store_version(bench->fixture.store);
    tt_broadcaster_publish(bench->broadcaster, version);
    tt_version_unref(version);
    size_t live = bench->client[0].count;
    assert_in_range(live, 50, 60);
    assert_int_equal(bench->client[1].count, 1);
    assert_true(tt_broadcaster_work(bench->broadcaster));
    assert_in_range(bench->client[0].count - live, 1, 3);
    work(bench);
    assert_int_equal(bench->client[0].count, 200);
}

static void watches_pause_beyond_their_share(void **state)
{
    struct bench *bench = *state;
    struct client *expensive = &bench->client[0];
    size_t written = 0;
    start_two_accounts(bench);
    while (expensive->count == written) {
        assert_true(written++ < 10000);
        tt_cpu_share_end(bench->cpu, tt_cpu_share_begin(bench->cpu, TT_CPU_EXEMPT)); /* contends */
        (void)put(bench, "a", "x", written % 2 ? "1" : "2");
        publish(bench);
    }
    assert_true(written > TT_CPU_BURST_MS);
    assert_false(tt_broadcaster_has_work(bench->broadcaster));
    uint64_t now_ms = tt_clock_ms(&bench->clock);
    assert_int_equal(tt_cpu_share_wait_ms(bench->cpu, tt_cpu_account(TT_STR("a")), 0, now_ms), 0);
    (void)put(bench, "b", "y", "1");
    publish(bench);
    assert_int_equal(bench->client[1].count, 1);
    assert_int_equal(expensive->count, written - 1);
    bench->now_ms += 250;
    tt_broadcaster_tick(bench->broadcaster, now_ms + 250);
    work(bench);
    assert_int_equal(expensive->count, written);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(changes_come_once_and_in_order),
        TEST(scopes_do_not_leak),
        TEST(status_only_changes_can_be_omitted),
        TEST(a_node_sees_its_own_pods),
        TEST(node_name_label_is_ignored),
        TEST(node_watch_sees_pod_once_bound),
        TEST(custom_resource_node_name_can_be_any_type),
        TEST(leaving_the_selector_is_a_deletion),
        TEST(resuming_gives_exactly_what_was_missed),
        TEST(initial_events_precede_changes),
        TEST(a_slow_client_misses_nothing),
        TEST(an_emptied_store_repeats_nothing),
        TEST(stalled_client_gets_final_bookmark),
        TEST(bookmarks_carry_the_newest_revision),
        TEST(throttled_bookmarks_stay_ahead_of_compaction),
        TEST(compacted_revision_is_rejected),
        TEST(compaction_under_a_blocked_watch_is_an_error_event),
        TEST(compaction_ends_slow_initial_events),
        TEST(many_table_watches_cause_no_lost_events),
        TEST(an_encoding_failure_is_an_error_event),
        TEST(the_number_of_watches_is_bounded_per_client),
        TEST(expensive_watches_yield_and_miss_nothing),
        TEST(watches_pause_beyond_their_share),
        TEST(a_watch_ends_at_its_deadline),
        TEST(tables_define_their_columns_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
