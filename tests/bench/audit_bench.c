/* Fills an audit log through a store, and times searches and verification.
 * Usage: audit_bench DIR RECORDS. Prints one "name<TAB>unit<TAB>value" line per result.
 * The records come from 1,000 users and name 100,000 objects in 200 namespaces. Most searches match
 * few records or none, so that they cannot stop early. */
#include <stdio.h>
#include <stdlib.h>

#include "audit/log.h"
#include "base/clock.h"
#include "store/store.h"

#define START_MS UINT64_C(1800000000000)

static void on_fatal(void *ctx, const struct tt_err *err)
{
    (void)ctx;
    (void)fprintf(stderr, "%s\n", tt_err_cause(err));
    exit(1);
}

static void apply(struct tt_store *store, uint64_t index, struct tt_bytes *command)
{
    struct tt_apply_result result;
    TT_ASSERT(tt_command_stamp((uint8_t *)(uintptr_t)command->ptr, command->size, START_MS + index,
                               NULL) == TT_OK);
    TT_ASSERT(tt_store_apply(store, index, tt_bytes_view(command), &result, NULL) == TT_OK);
    tt_bytes_unref(command);
}

static void fill(struct tt_store *store, uint64_t count)
{
    static const char *const verbs[] = {"get", "update", "patch", "create"};
    static const char *const resources[] = {"secrets", "pods", "configmaps", "services"};
    TT_AUTO_BUF struct tt_buf events;
    tt_buf_init(&events, TT_TXN_SIZE_MAX);
    apply(store, 1, tt_command_feature_level(TT_FEATURE_LEVEL_MAX));
    uint64_t noise = 1;
    for (uint64_t i = 0; i < count; i++) {
        noise = noise * 6364136223846793005u + 1442695040888963407u;
        unsigned user = (unsigned)(noise >> 32) % 1000, object = (unsigned)(noise >> 44) % 100000;
        char name[64], key[128], source[32];
        (void)snprintf(name, sizeof name, "user-%u@example.com", user);
        (void)snprintf(key, sizeof key, "o/core/%s/team-%u/object-%u", resources[object % 4],
                       object % 200, object);
        (void)snprintf(source, sizeof source, "10.0.%u.%u", user / 250, user % 250);
        tt_buf_reset(&events);
        tt_audit_event_encode(
            &events, &(struct tt_audit_event){.verb = tt_str_c(verbs[object % 4]),
                                              .user = tt_str_c(name),
                                              .key = tt_str_c(key),
                                              .source = tt_str_c(source),
                                              .binding = TT_STR("ClusterRoleBinding/developers"),
                                              .is_system = i % 4 == 0});
        struct tt_bytes *command = NULL;
        TT_ASSERT(tt_txn_encode(&(struct tt_txn){.audit = tt_buf_view(&events)}, &command, NULL) ==
                  0);
        apply(store, i + 2, command);
    }
    tt_store_publish(store);
}

static void ignore(void *ctx, const struct tt_audit_record *record)
{
    (void)ctx;
    (void)record;
}

static double seconds_since(uint64_t start_ns)
{
    return (double)(tt_clock_ns(tt_clock_real()) - start_ns) / 1e9;
}

static void time_searches(struct tt_audit_log *log, uint64_t count)
{
    const struct {
        const char *name;
        struct tt_audit_query query;
    } cases[] = {
        {"one object",
         {.resource = TT_STR("secrets"), .ns = TT_STR("team-4"), .name = TT_STR("object-4")}},
        {"user and namespace", {.user = TT_STR("user-7@example.com"), .ns = TT_STR("team-4")}},
        {"user and verb", {.user = TT_STR("user-7@example.com"), .verb = TT_STR("get")}},
        {"common terms, no match", {.verb = TT_STR("get"), .resource = TT_STR("pods")}},
        {"unknown user", {.user = TT_STR("nobody")}},
        {"time range", {.since_ms = START_MS + count / 2, .until_ms = START_MS + count / 2 + 1000}},
    };
    for (size_t i = 0; i < 3 * (sizeof cases / sizeof cases[0]); i++) {
        struct tt_audit_page page;
        uint64_t start_ns = tt_clock_ns(tt_clock_real());
        TT_ASSERT(tt_audit_search(log, &cases[i / 3].query, ignore, NULL, &page, NULL) == TT_OK);
        (void)printf("search %s\ts\t%.4f\n", cases[i / 3].name, seconds_since(start_ns));
    }
}

int main(int argc, char **argv)
{
    uint64_t count;
    if (argc != 3 || !tt_str_to_u64(tt_str_c(argv[2]), &count) || count == 0) {
        (void)fputs("usage: audit_bench DIR RECORDS\n", stderr);
        return 2;
    }
    TT_AUTO(tt_store) store = tt_store_new();
    const struct tt_audit_config config = {
        .dir = argv[1], .store = store, .size_max = UINT64_MAX, .fatal = on_fatal};
    TT_AUTO(tt_audit_log) log = NULL;
    TT_ASSERT(tt_audit_log_new(&config, &log, NULL) == TT_OK);
    uint64_t cpu_ns = tt_clock_thread_ns();
    fill(store, count);
    (void)printf("generate and apply a record\tus\t%.3f\n",
                 (double)(tt_clock_thread_ns() - cpu_ns) / 1e3 / (double)count);
    struct tt_audit_report *report = TT_NEW(struct tt_audit_report);
    uint64_t start_ns = tt_clock_ns(tt_clock_real());
    TT_ASSERT(tt_audit_verify(log, NULL, report, NULL) == TT_OK && report->problem_count == 0);
    tt_free(report);
    (void)printf("verify\ts\t%.3f\n", seconds_since(start_ns));
    struct tt_audit_stats stats;
    tt_audit_log_stats(log, &stats);
    (void)printf("disk space per record\tB\t%.1f\n",
                 (double)(stats.size[TT_AUDIT_USERS] + stats.size[TT_AUDIT_SYSTEM]) /
                     (double)count);
    time_searches(log, count);
    return 0;
}
