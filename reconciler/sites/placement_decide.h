/* Schedules the workloads of one namespace to sites. The result, a list of bindings of objects to
 * sites, is a pure function of the Placements, the workloads (objects of the kinds
 * that they list), the objects that accompany workloads, and the Sites.
 *
 * Ownership: results are allocated in the document's arena; inputs are borrowed.
 * Thread: any.
 * Errors: TT_EBADREQUEST for an invalid selector or patch or too much work, TT_ETOOLARGE. */
#ifndef RECONCILER_SITES_PLACEMENT_DECIDE_H
#define RECONCILER_SITES_PLACEMENT_DECIDE_H

#include "lib/json/json.h"
#include "model/kinds/site/placed.h"
#include "model/schema/registry.h"
#include "reconciler/engine/digest/digest.h"

enum { PLACEMENT_BINDINGS_MAX = 16384 };

/* Stored objects, sorted by name. */
struct placement_list {
    yyjson_val *const *items;
    size_t count;
};
/* The state of a workload at a selected site. */
struct placement_site_state {
    bool is_assigned;  /* delivered to the site and not withdrawn */
    uint64_t since_ms; /* Unix time at which its Delivery was created */
    int64_t replicas;  /* assigned replicas */
    int64_t ready;     /* ready replicas, as last reported */
    bool is_settled;   /* the site reports that it is up to date */
    int64_t score;     /* by spec.prefer; higher is better; CPU in nanocores */
    bool is_lost;      /* failed over: unreachable too long, or rejecting */
    bool is_reachable; /* the Site is Ready */
    bool is_rejected;  /* lost, and reachable, but rejecting the workload */
};
struct placement_input {
    struct tt_arena *arena;           /* borrowed, like all members */
    struct tt_arena *lists;           /* for the list of bindings; may equal arena */
    yyjson_mut_doc *doc;              /* receives the manifests; in the arena */
    const struct tt_kinds *kinds;     /* for patches */
    struct placement_list sites;      /* all Sites */
    struct placement_list placements; /* the namespace's Placements */
    struct placement_list workloads;  /* the namespace's selectable workloads */
    struct placement_list functions;  /* the namespace's Functions, which may name Secrets */
    struct placement_list companions; /* the namespace's objects of placement_companions */
    /* Returns a site's state. Called only if the Placement sets a count, divides replicas or
     * enables failover. Fails with TT_EUNAVAILABLE if the Delivery cannot be decrypted; any other
     * error means that a limit was exceeded. */
    int (*site_state)(void *ctx, yyjson_val *placement, yyjson_val *site, yyjson_val *workload,
                      struct placement_site_state *ret_state);
    /* Returns the manifest that was last delivered for an object that the hub lacks; in the arena,
     * or NULL. `type` is a tt_placed_type. Fails like site_state. */
    int (*delivered)(void *ctx, struct tt_str site, const char *type, struct tt_str name,
                     yyjson_val **ret_manifest);
    void *ctx;
};
/* A list of ranges of the objects of an expanded Stack. */
struct placement_need {
    size_t first, end;                 /* relative to the binding's `base`; `end` is exclusive */
    const struct placement_need *next; /* NULL: the last */
};
/* Flags for what a Secret is referenced as. */
enum { PLACEMENT_SECRET_TLS = 1, PLACEMENT_SECRET_PULL = 2 };
/* Whether the hub authorizes the privileged ports of a Service that it has not admitted. */
enum placement_ports { PLACEMENT_PORTS_UNCHECKED, PLACEMENT_PORTS_ALLOWED, PLACEMENT_PORTS_DENIED };
struct placement_binding {
    struct tt_str site;                 /* the target site */
    struct tt_str group, plural;        /* of the object */
    const char *resource;               /* tt_placed_type: "deployments", "configmaps", ... */
    struct tt_str name;                 /* of the object */
    size_t placement;                   /* index of the Placement */
    size_t wave;                        /* the site's rollout wave; 0: first */
    bool is_lost;                       /* the site keeps it while others take over */
    bool is_stranded;                   /* with is_lost: no other site takes over */
    bool is_dynamic;                    /* some dependencies are known only at run time */
    bool has_no_share;                  /* zero replicas, as there are fewer than sites */
    yyjson_mut_val *object;             /* a workload's manifest; NULL: copy the stored object */
    yyjson_val *source;                 /* the workload that `object` was derived from */
    yyjson_val *local;                  /* the fields that the site owns; may be NULL */
    yyjson_mut_val *stack;              /* the expanded Stack that contains the object, or NULL */
    yyjson_val *stored_stack;           /* `stack` as it is stored, or NULL */
    const struct placement_need *needs; /* what must be ready at the site first; may be NULL */
    size_t base;                        /* index of the first binding of `stack` at the site */
    /* Covers the site selectors of the overrides that apply to the workload or its expanded Stack,
     * and the division of its replicas. Empty for a disposable workload, such as a Deployment. */
    struct tt_digest selection;
    /* Covers the Placement and the site selectors of the overrides of the workload. Sites
     * with the same variant can run each other's manifest. Empty without waves and spec.count. */
    struct tt_digest variant;
    /* Set by pause_evaluate for a tenant's whole Stack or workflow: its scope, and the Placement's
     * and its own identity, if the scope was authorized for them. Otherwise empty and NULL. */
    struct tt_str scope;
    const struct tt_deputy *identities[2];
    enum placement_ports ports; /* set by pause_evaluate */
    /* PLACEMENT_SECRET flags if only Ingresses and ServiceAccounts reference the Secret, else 0.
     * Their authors may be unable to read it, so it is delivered only if it serves that purpose. */
    unsigned secret_uses;
    /* The workload that cannot run without this dependency; NULL: it is optional. */
    const struct placement_binding *required_by;
    /* The earlier binding that writes the same Delivery, or NULL if this one does. */
    const struct placement_binding *primary;
};
struct placement_bindings {
    struct placement_binding *items; /* the workloads, then their dependencies */
    size_t count;
    size_t wave_count; /* highest wave + 1 */
    bool has_stacks;   /* some binding is a Stack */
    /* Number of Placements processed. Also set on failure, when it is the index of the failing
     * one. */
    size_t processed;
    bool exceeds_matching_limit; /* on failure: do not match the selectors with the workloads */
};
/* Computes which workloads and dependencies (such as ConfigMaps) each site gets, with each
 * workload's manifest and replicas. Writes nothing to the store. If several Placements select a
 * workload, the first by name takes precedence; one with spec.siteNames does so only at the sites
 * where it places the workload. */
int placement_decide(const struct placement_input *input, struct placement_bindings *ret_bindings,
                     struct tt_err *err) TT_MUST_USE;
/* Sets *ret_selects to whether the Site's labels match the Placement's spec.sites and, if
 * spec.siteNames is not empty, that list has the Site's name. */
int placement_selects_site(struct tt_arena *arena, yyjson_val *placement, yyjson_val *site,
                           bool *ret_selects, struct tt_err *err) TT_MUST_USE;
/* Reports whether the Placement's spec.siteNames is empty or lists the site. */
bool placement_allows_site(yyjson_val *placement, struct tt_str site_name);
/* Reports whether `local`, a list of the fields that a site controls (spec.local), includes
 * "spec.replicas". */
bool placement_has_local_replicas(yyjson_val *local);

#endif
