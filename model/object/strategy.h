/* The strategy of a kind: the properties that admission, authorization, deletion and encryption at
 * rest read instead of comparing kind names. It is a member of the kind's row in
 * model/kinds/AREA/hooks.c. Most kinds, and all custom resources, use the zero value.
 * Behaviour that belongs to a higher layer is selected by an enum value, for which that layer has
 * one function (api/auth/agent.c, api/auth/site.c).
 *
 * Ownership: static and immutable.
 * Thread: any.
 * Errors: as documented for each hook. */
#ifndef MODEL_OBJECT_STRATEGY_H
#define MODEL_OBJECT_STRATEGY_H

#include "model/object/object.h"

/* What a node's agent may do with objects of the kind; see api/auth/agent.c. */
enum tt_agent_permission {
    TT_AGENT_NOTHING = 0,
    TT_AGENT_NODE,       /* its own Node */
    TT_AGENT_LEASE,      /* its own Lease */
    TT_AGENT_PODS,       /* pods bound to its node */
    TT_AGENT_REFERENCED, /* read those that its existing pods reference */
    TT_AGENT_TOKENS,     /* request tokens for its pods' accounts */
    TT_AGENT_EVENTS,     /* Events about its node and its pods */
    TT_AGENT_VOLUMES,    /* read all; write status of those on its node */
    TT_AGENT_READER,     /* read all */
    TT_AGENT_REPORTER,   /* read all; patch their status */
    TT_AGENT_COUNT
};

/* What a site may do with objects of the kind; see api/auth/site.c. */
enum tt_site_permission {
    TT_SITE_NOTHING = 0,
    TT_SITE_SELF,       /* read its own Site and write its status */
    TT_SITE_DELIVERIES, /* read and write status in its namespace */
    TT_SITE_COUNT
};
/* Prefix of the namespace that holds a site's Deliveries. The site's name follows. */
#define TT_SITE_NAMESPACE "site-"

/* The writes of an administrator that contain a tenant, and that therefore neither the store's
 * limits nor low disk space reject (ADR 0882); see api/routes/objects/write_capacity.c. */
enum tt_containment {
    TT_CONTAINMENT_NONE = 0,
    TT_CONTAINMENT_ANY,         /* every create and update */
    TT_CONTAINMENT_SAFETY,      /* those of an object whose spec.source is Safety */
    TT_CONTAINMENT_SMALL_EDIT,  /* an update that adds little, such as a suspension */
    TT_CONTAINMENT_SHRINK_EDIT, /* an update that removes bytes, such as an unlock */
};

struct tt_strategy {
    enum tt_agent_permission agents; /* permissions of node agents */
    enum tt_site_permission sites;   /* permissions of sites */
    enum tt_containment containment; /* writes that are exempt from all limits */
    /* Encrypted at rest, never shown to a server, and deleted last with its namespace, because
     * external cleanup may need it. */
    bool is_encrypted;
    bool has_tags;                      /* changes to spec.tags keep the generation */
    const char *const *protected_names; /* undeletable names, NULL-terminated; may be NULL */
    /* Returns TT_ECONFLICT and the reason if the object is still needed and must not be deleted.
     * May be NULL. */
    int (*check_delete)(const struct tt_object *object, struct tt_err *err);
    /* Returns the grace period for a deletion in seconds, or 0 to delete immediately. requested < 0
     * selects the object's default. NULL: always 0. */
    int64_t (*grace_seconds)(const struct tt_object *object, int64_t requested);
    /* Reports whether anything other than metadata.finalizers blocks removal. May be NULL. */
    bool (*blocks_removal)(const struct tt_object *object);
    /* Updates the status when the object is first marked as deleted. Returns false if the arena is
     * full. May be NULL. */
    bool (*set_terminating)(struct tt_object *object);
    /* Converts deprecated fields to their replacements, so that merges match. Returns false if the
     * arena is full. NULL: only a pod template, if any, is normalized. */
    bool (*normalize)(yyjson_mut_doc *doc, yyjson_mut_val *root);
    /* Sets the defaults of an update that depend on the stored object, before the schema's defaults
     * apply. Returns false if the arena is full. May be NULL. */
    bool (*default_update)(struct tt_object *object, const struct tt_object *old);
};

/* Returns the strategy (rules for authorization, deletion and encryption) of an API group's plural
 * resource, or a zeroed strategy if it has none; never NULL. */
const struct tt_strategy *tt_strategy_of(struct tt_str group, struct tt_str resource);
/* Returns the strategy (rules for authorization, deletion and encryption) of a kind, or a zeroed
 * strategy if it has none; never NULL. */
const struct tt_strategy *tt_kind_strategy(const struct tt_kind *kind);

#endif
