/* The strategy of a kind: the properties that admission, authorization, deletion and encryption at
 * rest read instead of comparing kind names. It is a member of the kind's row in
 * model/kinds/AREA/hooks.c. Most kinds, and all custom resources, use the zero value.
 *
 * Layers above this one name their part of a row by a value of an enum and keep one function for
 * each (api/auth/agent.c, api/auth/site.c).
 * Ownership: static, immutable. Thread: any. Errors: as the functions say. */
#ifndef MODEL_OBJECT_STRATEGY_H
#define MODEL_OBJECT_STRATEGY_H

#include "model/object/object.h"

/* What the agent of a node may do with objects of the kind; api/auth/agent.c. */
enum tt_agent_right {
    TT_AGENT_NOTHING = 0,
    TT_AGENT_NODE,    /* its own */
    TT_AGENT_LEASE,   /* its own */
    TT_AGENT_PODS,    /* those bound to it */
    TT_AGENT_NEEDED,  /* reads those that its pods name, for as long as they are there */
    TT_AGENT_TOKENS,  /* for accounts of its pods */
    TT_AGENT_EVENTS,  /* about itself and its pods */
    TT_AGENT_VOLUMES, /* reads all of them, and says what became of those on its node */
    TT_AGENT_READER,  /* reads all of them: what they say is no secret among nodes */
    TT_AGENT_COUNT
};

/* What another cluster may do with objects of the kind; api/auth/site.c. */
enum tt_site_right {
    TT_SITE_NOTHING = 0,
    TT_SITE_SELF,       /* reads the Site of its own name, and writes its status */
    TT_SITE_DELIVERIES, /* the same with those in the namespace that is the site's */
    TT_SITE_COUNT
};
/* The namespace of a site's Deliveries is this and the site's name. */
#define TT_SITE_NAMESPACE "site-"

struct tt_behaviour {
    enum tt_agent_right agents; /* of node agents */
    enum tt_site_right sites;   /* of other clusters */
    /* Stored encrypted, shown to no server, and deleted last with its namespace: whoever cleans up
     * outside may need it. */
    bool is_sealed;
    bool has_tags; /* spec.tags is for people: metadata.generation does not count its changes */
    const char *const *lasting; /* names that cannot be deleted, NULL at the end; NULL: none */
    /* Whoever wants it gone: TT_ECONFLICT and why, while it is needed. NULL: it never is. */
    int (*check_delete)(const struct tt_object *object, struct tt_err *err);
    /* Graceful deletion: seconds it may take to end, 0 when nothing has to. asked < 0: its own
     * default. NULL: it goes at once. */
    int64_t (*grace_seconds)(const struct tt_object *object, int64_t asked);
    /* Does anything but metadata.finalizers hold it? NULL: no. */
    bool (*is_held)(const struct tt_object *object);
    /* Its status when it is first marked as deleted; false: no room. NULL: stays. */
    bool (*set_ending)(struct tt_object *object);
    /* Older names of fields become the newer ones, so that merges meet; false: no room. NULL: those
     * of a pod template, if it has one. */
    bool (*fold)(yyjson_mut_doc *doc, yyjson_mut_val *root);
};

/* Never NULL: without a row, that of a kind with nothing special. */
const struct tt_behaviour *tt_behaviour_of(struct tt_str group, struct tt_str resource);
const struct tt_behaviour *tt_kind_behaviour(const struct tt_kind *kind);

#endif
