/* How many pods a selector chooses on each node, kept from changes: what affinity to other pods and
 * spreading are decided by.
 *
 *   pod ── resident ── cohort: pods of one namespace with equal labels
 *                         └── headcounts that choose it
 * A selector chooses all pods of a cohort or none, so it is asked once for each cohort, and never
 * for a pod: most pods cost a look at an empty list. A headcount lives as long as pods ask for it.
 * There are so many headcounts and no more, and the pods of one namespace can ask for an eighth of
 * them: eight namespaces whose users mean harm can have them all. Pods elsewhere that need a
 * further one wait then; nobody is placed as if it did not matter. Ownership: copies what it keeps;
 * residents are their pods'. Thread: one. Errors: beyond its bound there is no further headcount,
 * which whoever asks for it is told. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_SELECTOR_COUNTS_H
#define RECONCILER_CONTAINERS_SCHEDULER_SELECTOR_COUNTS_H

#include "base/queue.h"
#include "reconciler/engine/pass.h"

#define CENSUS_NOWHERE UINT32_MAX /* the place of a pod without a node */

struct census;
struct census_space; /* a namespace */

/* On one node. */
struct here {
    int32_t pods;   /* all that are meant */
    int32_t ending; /* of them: being deleted */
};
/* Of whom there is a headcount, and where. */
struct headcount {
    struct tt_str text;          /* that describes it (resident_hold); borrowed from the census */
    struct tt_arena *arena;      /* owned; of what was read from the text */
    struct census_scope *scopes; /* in it; a pod is chosen by all of them */
    size_t scope_count;          /* of scopes */
    struct census_space *home;   /* the only namespace with such pods; NULL: there may be several */
    struct census_space *asker;  /* whose pod asked for it first: it is of that one's share */
    struct tt_str topology_key;  /* not empty: it counts the pods that keep others away, within one
                                    value of this label, and chooses those others */
    size_t uses;                 /* residents that hold it */
    struct here *places;         /* owned, by place */
    size_t place_count;          /* of places; beyond there is nobody */
    uint64_t changes;            /* of places, so far */
};
struct headcounts {
    struct headcount **items; /* owned array; borrowed items */
    size_t count;             /* of items */
};
struct cohort {
    struct tt_list link;        /* in its namespace */
    struct census_space *space; /* borrowed */
    struct tt_str labels;       /* JSON; "": none; borrowed from the census */
    struct tt_str key;          /* likewise: its own in the census */
    struct tt_list residents;   /* struct resident by link */
    struct headcounts choosers; /* that choose its pods */
    size_t refuser_count;       /* of choosers: those with a topology_key */
};
/* A pod's part in it. Zeroes: it has none. */
struct resident {
    struct tt_list link;     /* in cohort->residents */
    struct cohort *cohort;   /* borrowed; NULL: it did not come yet */
    struct headcounts holds; /* that its own terms are about; owned array */
    uint32_t place;          /* of its node; CENSUS_NOWHERE */
    bool is_ending;          /* it is being deleted */
};

struct census *census_new(void);
void census_free(struct census *census); /* all residents left; NULL is fine */
/* A Namespace as it is now; root NULL: it is gone. True when other pods may be chosen by now. */
bool census_see_namespace(struct census *census, struct tt_str name, yyjson_val *root);

void resident_come(struct resident *resident, struct census *census, const struct tt_view *pod);
void resident_leave(struct resident *resident); /* fine when it never came */
void resident_move(struct resident *resident, uint32_t place);
void resident_end(struct resident *resident, bool is_ending);
/* Asks for the headcount that text describes, until it leaves:
 *   {"key": K, "all": [{"in": [NAMESPACE, …], "by": SELECTOR, "of": SELECTOR}, …]}
 * of the pods that all scopes choose: in the namespaces that are named or have labels of "by", with
 * labels of "of". With a key other than "" see headcount.topology_key. Equal text, one headcount.
 * False: there is none, as there are too many already. */
bool resident_hold(struct resident *resident, struct tt_str text);
/* So many more it may ask for that there are not yet. */
size_t resident_room(const struct resident *resident);

/* NULL: nobody holds such a one. */
const struct headcount *census_find(const struct census *census, struct tt_str text);
bool headcount_chooses(const struct headcount *headcount, const struct cohort *cohort);

#endif
