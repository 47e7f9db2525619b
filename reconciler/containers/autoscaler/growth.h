/* The state of a pass that grows the pools (grow.c), and its limits on tenants (tenant.c).
 *
 * Ownership: grow_reconcile owns the state for one pass.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_AUTOSCALER_GROWTH_H
#define RECONCILER_CONTAINERS_AUTOSCALER_GROWTH_H

#include "model/object/selector.h"
#include "reconciler/containers/autoscaler/node_pool.h"

enum {
    POOLS_MAX = 128,
    POOLS_PER_NAMESPACE_MAX = 16,
    PODS_MAX = 1024,
    PODS_PER_NAMESPACE_MAX = 256,
    DAEMONS_MAX = 256,
    NEW_NODES_MAX = 512,
    SCRATCH_CHUNK = 16 << 10,
    NOTE_PERIOD_MS = 1800000, /* shorter than the lifetime of an Event */
    WORK_MAX = 4000000,       /* node evaluations per pass */
    CHOICES_MAX = 4,          /* pools from which a pass picks one to grow */
    UNUSABLE_NODES_MAX = 2,   /* see tenant_is_displaced */
    /* The budget of a namespace whose nodes are not shared: */
    TENANT_DAEMONS_MAX = 32,
    TENANT_NEW_NODES_MAX = 128,  /* that are being created and are dedicated to it */
    TENANT_SIZE_MAX = 2 << 20,   /* of its pods; pools get 1/4 of this, DaemonSets 1/8 */
    TENANT_ARENA_MAX = 16 << 20, /* for its objects and its simulated nodes */
    TENANT_CPU_NS_MAX = 250000000,
    TENANTS_MAX = PODS_MAX + POOLS_MAX + DAEMONS_MAX,
};

/* What the objects of one namespace have cost in this pass. */
struct tenant {
    bool is_trusted; /* an administrator shares its nodes, so it needs no budget */
    bool has_tenants;
    bool is_done; /* its pods cause no further growth in this pass */
    size_t pod_size, pool_size, daemon_size, daemon_count, arena_size;
    uint64_t cpu_ns;
    uint64_t samples_id;    /* for which the following members were computed; 0: none */
    bool has_share;         /* the default quota is enabled for it */
    bool has_default_limit; /* no explicit quota replaces the default limit on CPU */
    int64_t used_count;     /* Nodes of the pool that count toward its share */
};

struct daemon {
    struct tt_view template;
    const struct tt_label_selector *node_selector; /* of its namespace */
    bool is_global; /* it also counts in the pools of other namespaces */
};

/* A member's Node, with the requests of the DaemonSet pods that are bound to it. */
struct sample {
    const struct node_info *node;
    uint64_t create_revision;
    struct resources overhead;
    struct resources fixed_overhead; /* the part that a reservation would admit */
};
struct samples {
    const struct node_pool *pool; /* borrowed */
    int64_t location;
    uint64_t id;          /* unique in the pass */
    struct sample *items; /* owned */
    size_t count;
};

/* What a simulated node represents. */
struct origin {
    const struct node_pool *pool; /* borrowed */
    int64_t location;
    struct tt_str member; /* "": the pool has not created it yet */
};

struct growth {
    const struct autoscaler *scaler; /* borrowed */
    struct node_pool pools[POOLS_MAX];
    size_t pool_count;
    struct movable pods[PODS_MAX];
    size_t pod_count;
    struct daemon daemons[DAEMONS_MAX];
    size_t daemon_count;
    struct node_info *nodes[NEW_NODES_MAX]; /* simulated, in order of addition */
    struct origin origins[NEW_NODES_MAX];   /* of each */
    size_t node_count;
    const char *obstacles[PODS_MAX]; /* for each pod, why a pool that suits it cannot grow */
    struct growth_option best;
    struct node_pool *best_pool; /* NULL: no location fits */
    int64_t best_location;
    bool is_packed[PODS_MAX];  /* for each pod, whether the last evaluated option has room for it */
    bool is_in_best[PODS_MAX]; /* the same for `best` */
    bool has_displaced;        /* tenant_is_displaced has returned true */
    bool may_reserve;          /* no location fits a pod without a reservation */
    uint64_t last_samples_id;
    struct tt_map *tenants; /* owned; namespace → struct tenant */
    struct tenant others;   /* shared by the namespaces beyond TENANTS_MAX */
    uint64_t charged_ns;    /* the thread's CPU time at the last charge */
    size_t charged_size;    /* the arena's size at the last charge */
};

/* Returns the state of the namespace `ns`, which the first call creates. */
struct tenant *tenant_of(struct growth *growth, struct tt_str ns);
/* Charges the CPU time and memory used since the last call to `tenant`, unless it is NULL. */
void tenant_charge(struct growth *growth, struct tenant *tenant);
/* Reports whether the namespace has spent its budget for the pass. */
bool tenant_is_spent(const struct tenant *tenant);

/* Samples the ready, shared Nodes of a location. Call samples_fini on the result. */
struct samples samples_collect(struct growth *growth, const struct node_pool *pool,
                               int64_t location);
void samples_fini(struct samples *samples);

/* Reports whether DaemonSet pods leave no room for the pod on most of the nodes that have joined
 * while it waited. The simulation omits tenants' DaemonSets, so it would keep adding such nodes.
 * If growth->may_reserve is set, ignores the DaemonSet pods that a reservation excludes. */
bool tenant_is_displaced(struct growth *growth, const struct movable *pod,
                         const struct samples *samples);
/* Reserves the joining nodes on which the simulation has placed a displaced pod (ADR 0606). */
int tenant_reserve_nodes(struct growth *growth, struct tt_err *err) TT_MUST_USE;
/* Reports whether the share of the pod's namespace allows the last simulated node, which follows
 * `added` other new members at the location of `samples` (ADR 0607). */
bool tenant_may_add_node(struct growth *growth, const struct pod_info *pod,
                         const struct samples *samples, int64_t added);
/* Reports whether the headroom (ADR 0685) would let the scheduler bind the pod to its simulated
 * node, which has the location of `samples`. Visits every node. */
bool tenant_keeps_headroom(struct growth *growth, struct pod_info *pod,
                           const struct samples *samples);

#endif
