/* The pods in the parts of each term are added up again for each decision that follows a change:
 * some numbers for each node, however many pods there are. */
#include "reconciler/containers/scheduler/topology.h"

#include "reconciler/containers/scheduler/affinity.h"
#include "reconciler/containers/scheduler/pod_terms.h"

#define NO_PART UINT32_MAX

enum {
    WISH = 2000, /* what an even share counts in the pod's strongest wish: as two empty nodes */
    NODES_MAX = 1 << 20,
};

/* The nodes, divided by a label. */
struct division {
    struct tt_str key;     /* the label; borrowed */
    bool is_strict;        /* nodes count that have the labels of all constraints that must hold */
    bool skips_unselected; /* nodes do not count that the pod's selector or affinity rules out */
    bool skips_tainted;    /* likewise those whose taints it does not tolerate */
    uint32_t *part_of;     /* owned, by node; NO_PART: it does not count */
    uint32_t part_count;   /* of parts, which are numbered from 0 */
};
struct term {
    struct pod_term says;              /* borrows from the pod, until topology_new returns */
    const struct division *division;   /* borrowed */
    const struct headcount *headcount; /* borrowed; NULL: there is none, or several */
    bool counts_itself;                /* the headcount is of this pod, too */
    uint64_t seen;                     /* changes of headcounts that pods are of; 0: never */
    int64_t *pods;                     /* owned, by part */
    int64_t total;                     /* of pods */
    int64_t least;                     /* of pods in one part */
};
struct topology {
    const struct cohort *cohort; /* borrowed; of the pod */
    uint32_t *places;            /* owned; of nodes, in the census */
    size_t node_count;           /* of places */
    struct term *terms;          /* owned */
    size_t count;                /* of terms */
    struct division *divisions;  /* owned; room for one for each term */
    size_t division_count;       /* of divisions */
    bool is_first;               /* of those that must be near to each other */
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

/* ---- the nodes ---- */

static struct tt_str label_of(const struct placement_node *node, struct tt_str key)
{
    yyjson_val *labels = tt_json_get(node->view.root, "metadata.labels");
    return tt_json_str_of(yyjson_obj_getn(labels, key.ptr, key.len));
}

/* To count for constraints that must hold, a node needs the labels of all of them. */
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
    struct tt_map *parts = tt_map_new(NODES_MAX, NULL); /* value → the first node's part_of */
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

/* Terms that divide the nodes in the same way share that. */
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

/* Of all pods that keep this one away within the same label, one term. */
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

/* Of the pod's wishes the strongest counts WISH, however weights are chosen. */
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

/* Of a term for which pods keep this one away there may be several headcounts. */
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
        double share = 0; /* of its pods in this part; 1: as many as in the others */
        if (part != NO_PART && term->total > 0) {
            share = (double)term->pods[part] * parts / (double)term->total;
        } else if (part == NO_PART && term->says.kind == POD_TERM_SPREAD) {
            share = parts; /* as if all were there */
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
