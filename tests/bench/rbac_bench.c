/* Measures the CPU time of one RBAC decision and of compiling the roles and bindings. Uses 300
 * roles of 12 rules each, the given number of bindings, and callers that belong to 5 groups.
 *
 * Usage: rbac_bench [bindings]. Prints one line per case, with the median of 9 batches. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "api/auth/rbac.h"
#include "base/rng.h"
#include "tests/support/store_fixture.h"

enum {
    BATCHES = 9,
    ROUNDS = 100000,
    ROLES = 300,
    RULES = 12,
    USERS = 2000,
    NAMESPACES = 100,
    QUERIES = 4096,
    GROUPS = 5,
    TEXT_SIZE = 48
};

static double cpu_us(void)
{
    struct timespec ts;
    if (clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &ts) != 0) {
        abort();
    }
    return (double)ts.tv_sec * 1e6 + (double)ts.tv_nsec / 1e3;
}

static int cmp_double(const void *a, const void *b)
{
    const double *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

static const char *const resources[] = {"pods",     "services", "configmaps", "secrets",
                                        "jobs",     "nodes",    "events",     "leases",
                                        "replicas", "routes",   "volumes",    "deployments"};

static void put_role(struct store_fixture *f, unsigned index)
{
    TT_AUTO_BUF struct tt_buf json;
    char key[128];
    tt_buf_init(&json, 1 << 16);
    tt_buf_c(&json, "{\"metadata\":{},\"rules\":[");
    for (unsigned i = 0; i < RULES; i++) {
        tt_buf_printf(
            &json, "%s{\"verbs\":[\"%s\",\"list\"],\"apiGroups\":[\"%s\"],\"resources\":[\"%s\"]}",
            i > 0 ? "," : "", (index + i) % 3 == 0 ? "create" : "get", index % 2 == 0 ? "" : "apps",
            resources[(index * 5 + i) % 12]);
    }
    tt_buf_c(&json, "]}");
    tt_buf_append(&json, "", 1);
    (void)snprintf(key, sizeof key, TT_RBAC_PREFIX "clusterroles//r%u", index);
    (void)store_fixture_put(f, key, json.ptr);
}

/* Subject and namespace of a binding. */
struct bound {
    unsigned ns, name;
    bool is_group;
};

static struct bound put_binding(struct store_fixture *f, struct tt_rng *rng, unsigned index)
{
    char key[128];
    char json[512];
    struct bound bound = {(unsigned)tt_rng_below(rng, NAMESPACES),
                          (unsigned)tt_rng_below(rng, USERS), index % 4 == 0};
    (void)snprintf(key, sizeof key, TT_RBAC_PREFIX "rolebindings/ns%u/b%u", bound.ns, index);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{},\"roleRef\":{\"kind\":\"ClusterRole\",\"name\":\"r%u\"},"
                   "\"subjects\":[{\"kind\":\"%s\",\"name\":\"%s%u\"}]}",
                   (unsigned)tt_rng_below(rng, ROLES), bound.is_group ? "Group" : "User",
                   bound.is_group ? "team" : "user", bound.name);
    (void)store_fixture_put(f, key, json);
    return bound;
}

struct query {
    char user[TEXT_SIZE], ns[TEXT_SIZE], team[GROUPS][TEXT_SIZE];
    struct tt_str groups[GROUPS];
    struct tt_subject subject;
    struct tt_rbac_request request;
};

/* Creates QUERIES requests. Each caller has a binding in the request's namespace, either directly
 * or through one of its groups. */
static struct query *create_queries(struct tt_rng *rng, const struct bound *bound,
                                    uint64_t bound_count)
{
    struct query *all = tt_xcalloc(QUERIES, sizeof *all);
    for (unsigned i = 0; i < QUERIES; i++) {
        struct query *q = &all[i];
        const struct bound *of = &bound[tt_rng_below(rng, bound_count)];
        (void)snprintf(q->user, TEXT_SIZE, "user%u",
                       of->is_group ? (unsigned)tt_rng_below(rng, USERS) : of->name);
        (void)snprintf(q->ns, TEXT_SIZE, "ns%u", of->ns);
        for (unsigned g = 0; g < GROUPS; g++) {
            (void)snprintf(q->team[g], TEXT_SIZE, "team%u",
                           of->is_group && g == GROUPS / 2 ? of->name
                                                           : (unsigned)tt_rng_below(rng, USERS));
            q->groups[g] = tt_str_c(q->team[g]);
        }
        q->subject = (struct tt_subject){
            .user = tt_str_c(q->user), .groups = q->groups, .group_count = GROUPS};
        q->request = (struct tt_rbac_request){.verb = TT_STR("get"),
                                              .group = TT_STR(""),
                                              .resource = tt_str_c(resources[i % 12]),
                                              .subresource = TT_STR(""),
                                              .ns = tt_str_c(q->ns),
                                              .name = TT_STR("web")};
    }
    return all;
}

static void print_decision(const struct tt_rbac *rbac, const struct query *queries)
{
    double us[BATCHES];
    unsigned allowed = 0;
    for (unsigned batch = 0; batch < BATCHES; batch++) {
        double start = cpu_us();
        for (unsigned i = 0; i < ROUNDS; i++) {
            const struct query *q = &queries[i % QUERIES];
            struct tt_rbac_grant grant;
            allowed += tt_rbac_allows(rbac, &q->subject, &q->request, &grant);
        }
        us[batch] = (cpu_us() - start) / ROUNDS;
    }
    qsort(us, BATCHES, sizeof us[0], cmp_double);
    printf("decision %.3f us (%u of %u allowed)\n", us[BATCHES / 2], allowed, BATCHES * ROUNDS);
}

static struct tt_rbac *print_build(struct store_fixture *f)
{
    double ms[BATCHES];
    struct tt_rbac *rbac = NULL;
    struct tt_version *version = tt_store_version(f->store);
    for (unsigned batch = 0; batch < BATCHES; batch++) {
        tt_rbac_unref(rbac);
        double start = cpu_us();
        rbac = tt_rbac_new(version);
        ms[batch] = (cpu_us() - start) / 1e3;
    }
    tt_version_unref(version);
    qsort(ms, BATCHES, sizeof ms[0], cmp_double);
    printf("compile %.2f ms\n", ms[BATCHES / 2]);
    return rbac;
}

int main(int argc, char **argv)
{
    uint64_t bindings = 10000;
    struct store_fixture fixture;
    struct tt_rng rng;
    if (argc > 2 ||
        (argc == 2 && (!tt_str_to_u64(tt_str_c(argv[1]), &bindings) || bindings == 0))) {
        (void)fprintf(stderr, "usage: rbac_bench [bindings]\n");
        return 2;
    }
    tt_rng_seed(&rng, 1);
    store_fixture_init(&fixture);
    for (unsigned i = 0; i < ROLES; i++) {
        put_role(&fixture, i);
    }
    struct bound *bound = tt_xcalloc(bindings, sizeof *bound);
    for (uint64_t i = 0; i < bindings; i++) {
        bound[i] = put_binding(&fixture, &rng, (unsigned)i);
    }
    struct query *queries = create_queries(&rng, bound, bindings);
    struct tt_rbac *rbac = print_build(&fixture);
    print_decision(rbac, queries);
    tt_rbac_unref(rbac);
    tt_free(queries);
    tt_free(bound);
    store_fixture_fini(&fixture);
    return 0;
}
