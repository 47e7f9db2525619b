/* A term's per-domain counts are summed again after each change. That costs a few additions per
 * node, regardless of the number of pods. */
#include "reconciler/containers/scheduler/topology.h"

#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/scheduler/pod_terms.h"

#define NO_PART UINT32_MAX

enum {
    WISH = 2000, /* an even share in the strongest preference: two empty nodes */
    NODES_MAX = 1 << 20,
};

/* The nodes, partitioned into topology domains by a label. */
struct division {
    struct tt_str key;     /* borrowed; the label key */
    bool is_strict;        /* only nodes with the keys of all required constraints */
    bool skips_unselected; /* excludes nodes that fail the selector or affinity */
    bool skips_tainted;    /* excludes nodes with untolerated taints */
    uint32_t *part_of;     /* owned; by node; NO_DOMAIN: excluded */
    uint32_t part_count;   /* domains are numbered from 0 */
};
struct term {
    struct pod_term says;              /* borrows from the pod until topology_new returns */
    const struct division *division;   /* borrowed */
    const struct headcount *headcount; /* borrowed; NULL: none, or several */
    bool counts_itself;                /* the count matches this pod too */
    uint64_t seen;                     /* change count at the last summation; 0: never */
    int64_t *pods;                     /* owned; by domain */
    int64_t total;                     /* in all domains */
    int64_t least;                     /* minimum over the domains */
};
struct topology {
    const struct cohort *cohort; /* borrowed; the pod's */
    uint32_t *places;            /* owned; each node's slot in the selector counts */
    size_t node_count;
    struct term *terms;          /* owned */
    size_t count;
    struct division *divisions;  /* owned; capacity for one per term */
    size_t division_count;
    bool is_first;               /* the first pod of a group with affinity to itself */
};

void topology_free(struct topology *topology)
{
    if (topology != NULL) {
        for (size_t i = 0; i < topology->count; i++) {
            tt_free(topology->terms[i].pods);
        }
        for (size_t i = 0; i < topology->division_count; i++) {
            tt_free(topology->divisions[i].part_of);
        }
        tt_free(topology->divisions);
        tt_free(topology->places);
        tt_free(topology->terms);
        tt_free(topology);
    }
}

bool topology_matters(const struct resident *resident)
{
    return resident->holds.count > 0 ||
           (resident->cohort != NULL && resident->cohort->refuser_count > 0);
}

/* ---- domains ---- */

static struct tt_str label_of(const struct placement_node *node, struct tt_str key)
{
    yyjson_val *labels = tt_json_get(node->view.root, "metadata.labels");
    return tt_json_str_of(yyjson_obj_getn(labels, key.ptr, key.len));
}

/* Reports whether the node has the topology keys of all required spread constraints. */
static bool has_all_labels(const struct topology *topology, const struct placement_node *node)
{
    for (size_t i = 0; i < topology->count; i++) {
        const struct pod_term *says = &topology->terms[i].says;
        if (says->kind == POD_TERM_SPREAD && says->weight == 0 &&
            label_of(node, says->key).ptr == NULL) {
            return false;
        }
    }
    return true;
}

static void divide(const struct topology *topology, const struct placement *placement,
                   const struct tt_view *pod, struct division *division)
{
    struct tt_map *parts = tt_map_new(NODES_MAX, NULL); /* label value to its first node's domain_of */
    division->part_of = tt_xcalloc(placement->node_count + 1, sizeof *division->part_of);
    struct affinity affinity = affinity_of(pod);
    for (size_t i = 0; i < placement->node_count; i++) {
        const struct placement_node *node = placement->nodes[i];
        struct tt_str value = label_of(node, division->key);
        bool is_out =
            value.ptr == NULL || (division->is_strict && !has_all_labels(topology, node)) ||
            (division->skips_unselected && !affinity_allows(&affinity, node->view.root)) ||
            (division->skips_tainted && !affinity_tolerates(pod, node->taints));
        const uint32_t *first = is_out ? NULL : tt_map_get(parts, value);
        uint32_t *part = &division->part_of[i];
        *part = first != NULL ? *first : NO_PART;
        if (!is_out && first == NULL && tt_map_set(parts, value, part, NULL) == TT_OK) {
            *part = division->part_count++;
        }
    }
    tt_map_free(parts);
}

/* Returns the partition for a term, sharing it with terms that partition the nodes in the same
 * way. */
static const struct division *division_of(struct topology *topology,
                                          const struct placement *placement,
                                          const struct tt_view *pod, const struct pod_term *says)
{
    const struct division wanted = {.key = says->key,
                                    .is_strict = says->kind == POD_TERM_SPREAD && says->weight == 0,
                                    .skips_unselected = says->skips_unselected,
                                    .skips_tainted = says->skips_tainted};
    for (size_t i = 0; i < topology->division_count; i++) {
        const struct division *division = &topology->divisions[i];
        if (tt_str_eq(division->key, wanted.key) && division->is_strict == wanted.is_strict &&
            division->skips_unselected == wanted.skips_unselected &&
            division->skips_tainted == wanted.skips_tainted) {
            return division;
        }
    }
    struct division *division = &topology->divisions[topology->division_count++];
    *division = wanted;
    divide(topology, placement, pod, division);
    return division;
}

static void add(struct topology *topology, const struct pod_term *says)
{
    topology->terms = tt_xrealloc(topology->terms, (topology->count + 1) * sizeof *topology->terms);
    topology->terms[topology->count++] = (struct term){.says = *says};
}

/* Adds one term per topology key for the anti-affinity of existing pods. */
static void read_refusals(struct topology *topology)
{
    const struct headcounts *choosers = &topology->cohort->choosers;
    size_t own = topology->count;
    for (size_t i = 0; topology->cohort->refuser_count > 0 && i < choosers->count; i++) {
        const struct pod_term says = {.kind = POD_TERM_REFUSED,
                                      .key = choosers->items[i]->topology_key};
        size_t at = own;
        while (at < topology->count && !tt_str_eq(topology->terms[at].says.key, says.key)) {
            at++;
        }
        if (says.key.len > 0 && at == topology->count) {
            add(topology, &says);
        }
    }
}

/* Scales the weights so that the strongest preferred term has PREFERENCE_SCORE. */
static void scale_wishes(struct topology *topology)
{
    int64_t most = 1;
    for (size_t i = 0; i < topology->count; i++) {
        int64_t weight = topology->terms[i].says.weight;
        most = weight > most ? weight : most;
    }
    for (size_t i = 0; i < topology->count; i++) {
        topology->terms[i].says.weight = topology->terms[i].says.weight * WISH / most;
    }
}

struct topology *topology_new(const struct placement *placement, const struct tt_view *pod,
                              const struct resident *resident)
{
    struct pod_terms terms;
    struct topology *topology = TT_NEW(struct topology);
    topology->cohort = resident->cohort;
    topology->node_count = placement->node_count;
    topology->places = tt_xcalloc(placement->node_count + 1, sizeof *topology->places);
    for (size_t i = 0; i < placement->node_count; i++) {
        topology->places[i] = placement->nodes[i]->place;
    }
    pod_terms_read(pod, &terms);
    for (size_t i = 0; i < terms.count; i++) {
        add(topology, &terms.items[i]);
    }
    read_refusals(topology);
    scale_wishes(topology);
    topology->divisions = tt_xcalloc(topology->count + 1, sizeof *topology->divisions);
    for (size_t i = 0; i < topology->count; i++) {
        struct term *term = &topology->terms[i];
        term->division = division_of(topology, placement, pod, &term->says);
        term->pods = tt_xcalloc((size_t)term->division->part_count + 1, sizeof *term->pods);
        term->headcount = census_find(placement->census, term->says.text); /* "" finds none */
        term->counts_itself =
            term->headcount != NULL && headcount_chooses(term->headcount, topology->cohort);
    }
    pod_terms_fini(&terms);
    return topology;
}

/* ---- counting ---- */

static void add_up(const struct topology *topology, const struct term *term,
                   const struct headcount *headcount)
{
    for (size_t i = 0; i < topology->node_count; i++) {
        uint32_t part = term->division->part_of[i], place = topology->places[i];
        if (part != NO_PART && place < headcount->place_count) {
            const struct here *here = &headcount->places[place];
            term->pods[part] +=
                here->pods - (term->says.kind == POD_TERM_SPREAD ? here->ending : 0);
        }
    }
}

/* Returns the term's i-th selector count, or NULL. Only existing anti-affinity has several. */
static const struct headcount *headcount_at(const struct topology *topology,
                                            const struct term *term, size_t i)
{
    const struct headcounts *choosers = &topology->cohort->choosers;
    if (term->says.kind != POD_TERM_REFUSED) {
        return i == 0 ? term->headcount : NULL;
    }
    return i < choosers->count ? choosers->items[i] : NULL;
}

static void count_term(const struct topology *topology, struct term *term)
{
    const struct headcount *headcount;
    uint64_t changes = 1;
    for (size_t i = 0; (headcount = headcount_at(topology, term, i)) != NULL; i++) {
        changes += headcount->changes;
    }
    if (changes == term->seen) {
        return;
    }
    term->seen = changes;
    memset(term->pods, 0, term->division->part_count * sizeof *term->pods);
    for (size_t i = 0; (headcount = headcount_at(topology, term, i)) != NULL; i++) {
        if (term->says.kind != POD_TERM_REFUSED ||
            tt_str_eq(headcount->topology_key, term->says.key)) {
            add_up(topology, term, headcount);
        }
    }
    term->total = 0;
    term->least = term->division->part_count > 0 ? INT64_MAX : 0;
    for (size_t i = 0; i < term->division->part_count; i++) {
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
        if (term->says.kind == POD_TERM_NEAR && term->says.weight == 0) {
            topology->is_first &= term->total == 0 && term->counts_itself;
        }
    }
}

/* ---- one node ---- */

static enum topology_lack judge_spread(const struct term *term, uint32_t part)
{
    if (part == NO_PART) {
        return TOPOLOGY_UNLABELLED;
    }
    int64_t least = term->division->part_count < term->says.parts_min ? 0 : term->least;
    bool is_even = term->headcount != NULL &&
                   term->pods[part] + (term->counts_itself ? 1 : 0) - least <= term->says.skew_max;
    return is_even ? TOPOLOGY_FITS : TOPOLOGY_UNEVEN;
}

enum topology_lack topology_judge(const struct topology *topology, size_t node)
{
    enum topology_lack lack = TOPOLOGY_FITS;
    for (size_t i = 0; lack == TOPOLOGY_FITS && i < topology->count; i++) {
        const struct term *term = &topology->terms[i];
        uint32_t part = term->division->part_of[node];
        int64_t pods = part != NO_PART ? term->pods[part] : 0;
        if (term->says.weight != 0) {
            continue;
        }
        switch (term->says.kind) {
        case POD_TERM_NEAR:
            lack = part != NO_PART && (pods > 0 || topology->is_first) ? lack : TOPOLOGY_TOO_FAR;
            break;
        case POD_TERM_AWAY:
            lack = pods == 0 && term->headcount != NULL ? lack : TOPOLOGY_TOO_NEAR;
            break;
        case POD_TERM_REFUSED:
            lack = pods == 0 ? lack : TOPOLOGY_REFUSED;
            break;
        case POD_TERM_SPREAD:
            lack = judge_spread(term, part);
            break;
        }
    }
    return lack;
}

double topology_wish(const struct topology *topology, size_t node)
{
    double wish = 0;
    for (size_t i = 0; i < topology->count; i++) {
        const struct term *term = &topology->terms[i];
        uint32_t part = term->division->part_of[node];
        double parts = term->division->part_count;
        double share = 0; /* of the pods in this domain; 1: an even share */
        if (part != NO_PART && term->total > 0) {
            share = (double)term->pods[part] * parts / (double)term->total;
        } else if (part == NO_PART && term->says.kind == POD_TERM_SPREAD) {
            share = parts; /* as if it held all pods */
        }
        wish +=
            (double)(term->says.kind == POD_TERM_NEAR ? term->says.weight : -term->says.weight) *
            share;
    }
    return wish;
}

bool topology_needs(const struct topology *topology, const struct resident *other)
{
    for (size_t i = 0; i < topology->count; i++) {
        const struct term *term = &topology->terms[i];
        if (term->says.kind == POD_TERM_NEAR && term->says.weight == 0 && term->headcount != NULL &&
            headcount_chooses(term->headcount, other->cohort)) {
            return true;
        }
    }
    return false;
}
