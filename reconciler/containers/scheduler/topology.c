/* A term's per-domain counts are summed again after each change. That costs a few additions per
 * node, regardless of the number of pods. */
#include "reconciler/containers/scheduler/topology.h"

#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/scheduler/pod_terms.h"

#define NO_DOMAIN UINT32_MAX

enum {
    PREFERENCE_SCORE = 2000, /* an even share in the strongest preference: two empty nodes */
    NODES_MAX = 1 << 20,
};

/* The nodes, partitioned into topology domains by a label. */
struct partition {
    struct tt_str key;     /* borrowed; the label key */
    bool is_strict;        /* only nodes with the keys of all required constraints */
    bool skips_unselected; /* excludes nodes that fail the selector or affinity */
    bool skips_tainted;    /* excludes nodes with untolerated taints */
    uint32_t *domain_of;   /* owned; by node; NO_DOMAIN: excluded */
    uint32_t domain_count; /* domains are numbered from 0 */
};
struct term {
    struct pod_term spec;                 /* borrows from the pod until topology_new returns */
    const struct partition *partition;    /* borrowed */
    const struct selector_count *counter; /* borrowed; NULL: none, or several */
    bool counts_itself;                   /* the count matches this pod too */
    uint64_t seen;                        /* change count at the last summation; 0: never */
    int64_t *pods;                        /* owned; by domain */
    int64_t total;                        /* in all domains */
    int64_t least;                        /* minimum over the domains */
};
struct topology {
    const struct cohort *cohort; /* borrowed; the pod's */
    uint32_t *slots;             /* owned; each node's slot in the selector counts */
    size_t node_count;
    struct term *terms; /* owned */
    size_t count;
    struct partition *partitions; /* owned; capacity for one per term */
    size_t partition_count;
    bool is_first; /* the first pod of a group with affinity to itself */
};

void topology_free(struct topology *topology)
{
    if (topology != NULL) {
        for (size_t i = 0; i < topology->count; i++) {
            tt_free(topology->terms[i].pods);
        }
        for (size_t i = 0; i < topology->partition_count; i++) {
            tt_free(topology->partitions[i].domain_of);
        }
        tt_free(topology->partitions);
        tt_free(topology->slots);
        tt_free(topology->terms);
        tt_free(topology);
    }
}

bool topology_applies(const struct counted_pod *counted)
{
    return counted->holds.count > 0 ||
           (counted->cohort != NULL && counted->cohort->anti_affinity_count > 0);
}

/* ---- domains ---- */

static struct tt_str label_of(const struct node_info *node, struct tt_str key)
{
    yyjson_val *labels = tt_json_get(node->view.root, "metadata.labels");
    return tt_json_str_of(yyjson_obj_getn(labels, key.ptr, key.len));
}

/* Reports whether the node has the topology keys of all required spread constraints. */
static bool has_all_labels(const struct topology *topology, const struct node_info *node)
{
    for (size_t i = 0; i < topology->count; i++) {
        const struct pod_term *spec = &topology->terms[i].spec;
        if (spec->kind == POD_TERM_SPREAD && spec->weight == 0 &&
            label_of(node, spec->key).ptr == NULL) {
            return false;
        }
    }
    return true;
}

static void assign_domains(const struct topology *topology, const struct sched_cache *cache,
                           const struct tt_view *pod, struct partition *partition)
{
    /* Label value to its first node's domain_of. */
    struct tt_map *domains = tt_map_new(NODES_MAX, NULL);
    partition->domain_of = tt_xcalloc(cache->node_count + 1, sizeof *partition->domain_of);
    struct affinity affinity = affinity_of(pod);
    for (size_t i = 0; i < cache->node_count; i++) {
        const struct node_info *node = cache->nodes[i];
        struct tt_str value = label_of(node, partition->key);
        bool is_excluded =
            value.ptr == NULL || !tt_node_accepts(node->dedicated, pod->ref.ns) ||
            (partition->is_strict && !has_all_labels(topology, node)) ||
            (partition->skips_unselected && !affinity_allows(&affinity, node->view.root)) ||
            (partition->skips_tainted && !affinity_tolerates(pod, node->taints));
        const uint32_t *first = is_excluded ? NULL : tt_map_get(domains, value);
        uint32_t *domain = &partition->domain_of[i];
        *domain = first != NULL ? *first : NO_DOMAIN;
        if (!is_excluded && first == NULL && tt_map_set(domains, value, domain, NULL) == TT_OK) {
            *domain = partition->domain_count++;
        }
    }
    tt_map_free(domains);
}

/* Returns the partition for a term, sharing it with terms that partition the nodes in the same
 * way. */
static const struct partition *partition_of(struct topology *topology,
                                            const struct sched_cache *cache,
                                            const struct tt_view *pod, const struct pod_term *spec)
{
    const struct partition needed = {.key = spec->key,
                                     .is_strict =
                                         spec->kind == POD_TERM_SPREAD && spec->weight == 0,
                                     .skips_unselected = spec->skips_unselected,
                                     .skips_tainted = spec->skips_tainted};
    for (size_t i = 0; i < topology->partition_count; i++) {
        const struct partition *partition = &topology->partitions[i];
        if (tt_str_eq(partition->key, needed.key) && partition->is_strict == needed.is_strict &&
            partition->skips_unselected == needed.skips_unselected &&
            partition->skips_tainted == needed.skips_tainted) {
            return partition;
        }
    }
    struct partition *partition = &topology->partitions[topology->partition_count++];
    *partition = needed;
    assign_domains(topology, cache, pod, partition);
    return partition;
}

static void add(struct topology *topology, const struct pod_term *spec)
{
    topology->terms = tt_xrealloc(topology->terms, (topology->count + 1) * sizeof *topology->terms);
    topology->terms[topology->count++] = (struct term){.spec = *spec};
}

/* Adds one term per topology key for the anti-affinity of existing pods. */
static void add_existing_anti_affinity(struct topology *topology)
{
    const struct counter_list *matchers = &topology->cohort->matchers;
    size_t own = topology->count;
    for (size_t i = 0; topology->cohort->anti_affinity_count > 0 && i < matchers->count; i++) {
        const struct pod_term spec = {.kind = POD_TERM_EXISTING_ANTI,
                                      .key = matchers->items[i]->topology_key};
        size_t at = own;
        while (at < topology->count && !tt_str_eq(topology->terms[at].spec.key, spec.key)) {
            at++;
        }
        if (spec.key.len > 0 && at == topology->count) {
            add(topology, &spec);
        }
    }
}

/* Scales the weights so that the strongest preferred term has PREFERENCE_SCORE. */
static void scale_weights(struct topology *topology)
{
    int64_t most = 1;
    for (size_t i = 0; i < topology->count; i++) {
        int64_t weight = topology->terms[i].spec.weight;
        most = weight > most ? weight : most;
    }
    for (size_t i = 0; i < topology->count; i++) {
        topology->terms[i].spec.weight = topology->terms[i].spec.weight * PREFERENCE_SCORE / most;
    }
}

struct topology *topology_new(const struct sched_cache *cache, const struct tt_view *pod,
                              const struct counted_pod *counted)
{
    struct pod_terms terms;
    struct topology *topology = TT_NEW(struct topology);
    topology->cohort = counted->cohort;
    topology->node_count = cache->node_count;
    topology->slots = tt_xcalloc(cache->node_count + 1, sizeof *topology->slots);
    for (size_t i = 0; i < cache->node_count; i++) {
        topology->slots[i] = cache->nodes[i]->slot;
    }
    pod_terms_read(pod, &terms);
    for (size_t i = 0; i < terms.count; i++) {
        add(topology, &terms.items[i]);
    }
    add_existing_anti_affinity(topology);
    scale_weights(topology);
    topology->partitions = tt_xcalloc(topology->count + 1, sizeof *topology->partitions);
    for (size_t i = 0; i < topology->count; i++) {
        struct term *term = &topology->terms[i];
        term->partition = partition_of(topology, cache, pod, &term->spec);
        term->pods = tt_xcalloc((size_t)term->partition->domain_count + 1, sizeof *term->pods);
        term->counter = selector_counts_find(cache->counts, term->spec.text); /* "" finds none */
        term->counts_itself =
            term->counter != NULL && selector_count_matches(term->counter, topology->cohort);
    }
    pod_terms_fini(&terms);
    return topology;
}

/* ---- counting ---- */

static void add_up(const struct topology *topology, const struct term *term,
                   const struct selector_count *counter)
{
    for (size_t i = 0; i < topology->node_count; i++) {
        uint32_t domain = term->partition->domain_of[i], slot = topology->slots[i];
        if (domain != NO_DOMAIN && slot < counter->slot_count) {
            const struct node_tally *tally = &counter->slots[slot];
            term->pods[domain] +=
                tally->pods - (term->spec.kind == POD_TERM_SPREAD ? tally->deleting : 0);
        }
    }
}

/* Returns the term's i-th selector count, or NULL. Only existing anti-affinity has several. */
static const struct selector_count *counter_at(const struct topology *topology,
                                               const struct term *term, size_t i)
{
    const struct counter_list *matchers = &topology->cohort->matchers;
    if (term->spec.kind != POD_TERM_EXISTING_ANTI) {
        return i == 0 ? term->counter : NULL;
    }
    return i < matchers->count ? matchers->items[i] : NULL;
}

static void count_term(const struct topology *topology, struct term *term)
{
    const struct selector_count *counter;
    uint64_t changes = 1;
    for (size_t i = 0; (counter = counter_at(topology, term, i)) != NULL; i++) {
        changes += counter->changes;
    }
    if (changes == term->seen) {
        return;
    }
    term->seen = changes;
    memset(term->pods, 0, term->partition->domain_count * sizeof *term->pods);
    for (size_t i = 0; (counter = counter_at(topology, term, i)) != NULL; i++) {
        if (term->spec.kind != POD_TERM_EXISTING_ANTI ||
            tt_str_eq(counter->topology_key, term->spec.key)) {
            add_up(topology, term, counter);
        }
    }
    term->total = 0;
    term->least = term->partition->domain_count > 0 ? INT64_MAX : 0;
    for (size_t i = 0; i < term->partition->domain_count; i++) {
        term->total += term->pods[i];
        term->least = term->pods[i] < term->least ? term->pods[i] : term->least;
    }
}

void topology_count(struct topology *topology)
{
    topology->is_first = true;
    for (size_t i = 0; i < topology->count; i++) {
        struct term *term = &topology->terms[i];
        count_term(topology, term);
        if (term->spec.kind == POD_TERM_AFFINITY && term->spec.weight == 0) {
            topology->is_first &= term->total == 0 && term->counts_itself;
        }
    }
}

/* ---- one node ---- */

static enum topology_result filter_spread(const struct term *term, uint32_t domain)
{
    if (domain == NO_DOMAIN) {
        return TOPOLOGY_UNLABELLED;
    }
    int64_t least = term->partition->domain_count < term->spec.domains_min ? 0 : term->least;
    bool is_even =
        term->counter != NULL &&
        term->pods[domain] + (term->counts_itself ? 1 : 0) - least <= term->spec.skew_max;
    return is_even ? TOPOLOGY_FITS : TOPOLOGY_SKEW;
}

enum topology_result topology_filter(const struct topology *topology, size_t node)
{
    enum topology_result result = TOPOLOGY_FITS;
    for (size_t i = 0; result == TOPOLOGY_FITS && i < topology->count; i++) {
        const struct term *term = &topology->terms[i];
        uint32_t domain = term->partition->domain_of[node];
        int64_t pods = domain != NO_DOMAIN ? term->pods[domain] : 0;
        if (term->spec.weight != 0) {
            continue;
        }
        switch (term->spec.kind) {
        case POD_TERM_AFFINITY:
            result = domain != NO_DOMAIN && (pods > 0 || topology->is_first) ? result
                                                                             : TOPOLOGY_AFFINITY;
            break;
        case POD_TERM_ANTI_AFFINITY:
            result = pods == 0 && term->counter != NULL ? result : TOPOLOGY_ANTI_AFFINITY;
            break;
        case POD_TERM_EXISTING_ANTI:
            result = pods == 0 ? result : TOPOLOGY_EXISTING_ANTI;
            break;
        case POD_TERM_SPREAD:
            result = filter_spread(term, domain);
            break;
        }
    }
    return result;
}

double topology_score(const struct topology *topology, size_t node)
{
    double score = 0;
    for (size_t i = 0; i < topology->count; i++) {
        const struct term *term = &topology->terms[i];
        uint32_t domain = term->partition->domain_of[node];
        double domains = term->partition->domain_count;
        double share = 0; /* of the pods in this domain; 1: an even share */
        if (domain != NO_DOMAIN && term->total > 0) {
            share = (double)term->pods[domain] * domains / (double)term->total;
        } else if (domain == NO_DOMAIN && term->spec.kind == POD_TERM_SPREAD) {
            share = domains; /* as if it held all pods */
        }
        score += (double)(term->spec.kind == POD_TERM_AFFINITY ? term->spec.weight
                                                               : -term->spec.weight) *
                 share;
    }
    return score;
}

bool topology_needs(const struct topology *topology, const struct counted_pod *other)
{
    for (size_t i = 0; i < topology->count; i++) {
        const struct term *term = &topology->terms[i];
        if (term->spec.kind == POD_TERM_AFFINITY && term->spec.weight == 0 &&
            term->counter != NULL && selector_count_matches(term->counter, other->cohort)) {
            return true;
        }
    }
    return false;
}
