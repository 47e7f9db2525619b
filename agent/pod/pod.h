/* A pod as the API describes it, parsed once: the desired side of everything the agent does.
 *
 * Ownership: reference-counted; owns its JSON. Immutable once made. Thread: the agent's loop.
 * Errors: TT_EBADREQUEST for an object without uid, name or containers. */
#ifndef AGENT_POD_POD_H
#define AGENT_POD_POD_H

#include "lib/json/json.h"

enum { POD_CONTAINERS_MAX = 64, POD_OBJECTS_MAX = 128 };

enum pod_restart { POD_RESTART_ALWAYS, POD_RESTART_ON_FAILURE, POD_RESTART_NEVER };

struct pod_container {
    const char *name;  /* unique in the pod */
    const char *image; /* as in the spec; "" when absent */
    yyjson_val *spec;  /* the whole entry */
    bool is_init;      /* runs to its end before those behind it start */
    bool is_sidecar;   /* an init container that goes on: they start once it has started */
    bool is_ephemeral; /* added to look into the pod: never started again, never waited for */
};
enum pod_object_kind { POD_CONFIG_MAP, POD_SECRET, POD_RUNTIME_CLASS, POD_OBJECT_KINDS };
struct pod_object {            /* of the pod's namespace, if its kind has one */
    const char *name;          /* never "" */
    enum pod_object_kind kind; /* what it is */
};
struct pod_resources {
    int64_t cpu_milli; /* thousandths of a core */
    int64_t memory;    /* bytes */
};
struct pod {
    uint32_t refs;                    /* freed at 0 */
    struct tt_arena *arena;           /* owned; holds all that is parsed */
    yyjson_val *root;                 /* the whole object; never NULL */
    yyjson_val *spec;                 /* never NULL */
    yyjson_val *status;               /* may be NULL */
    const char *uid;                  /* metadata.uid; never "" */
    const char *namespace;            /* metadata.namespace; never "" */
    const char *name;                 /* metadata.name; never "" */
    enum pod_restart restart;         /* spec.restartPolicy; ALWAYS when absent */
    uint64_t grace_s;                 /* spec.terminationGracePeriodSeconds */
    bool is_deleting;                 /* it has a metadata.deletionTimestamp */
    uint64_t deletion_grace_s;        /* metadata.deletionGracePeriodSeconds */
    uint64_t deletion_ms;             /* metadata.deletionTimestamp: when its grace is over */
    bool host_network;                /* spec.hostNetwork: it has the node's addresses */
    bool is_finished;                 /* status.phase was Succeeded or Failed when it came */
    struct pod_container *containers; /* the init containers first, in their order */
    size_t container_count;           /* of all kinds; 1 to POD_CONTAINERS_MAX */
    size_t main_end;                  /* behind the last one that makes up the pod */
    size_t init_count;                /* of them, at the front */
    struct pod_object *objects;       /* that it names, each once */
    size_t object_count;              /* at most POD_OBJECTS_MAX */
    bool has_more_objects;            /* it names others beyond these */
};

int pod_new(struct tt_str json, struct pod **ret_pod, struct tt_err *err) TT_MUST_USE;
struct pod *pod_ref(struct pod *pod);
void pod_unref(struct pod *pod); /* NULL is fine */
/* Index into containers, or container_count. */
size_t pod_find(const struct pod *pod, struct tt_str container);
/* What it needs at any time: all containers together, or one init container, with the sidecars. */
struct pod_resources pod_requests(const struct pod *pod);
/* A resource quantity "resources.<kind>.<name>" of a container; false when absent. cpu in milli. */
bool pod_quantity(const struct pod_container *container, const char *kind, const char *name,
                  int64_t *ret_value);
/* A member of a container's securityContext, else of the pod's; NULL when neither says it. */
yyjson_val *pod_security(const struct pod *pod, const struct pod_container *container,
                         const char *name);
/* The group that volumes made for the pod belong to; 0: none of its own. */
unsigned pod_fs_group(const struct pod *pod);
struct pod_apparmor {
    struct tt_str type;    /* "RuntimeDefault", "Localhost", "Unconfined"; "": nothing is said */
    struct tt_str profile; /* its name, of Localhost */
};
/* From the fields, else from the annotation that came before them. */
struct pod_apparmor pod_apparmor(const struct pod *pod, const struct pod_container *container);
/* Both want the same port of their node: one of them cannot have it. */
bool pod_ports_clash(const struct pod *a, const struct pod *b);
/* What it calls itself: spec.hostname or its name, as much of it as a label of DNS holds. */
struct tt_str pod_hostname(const struct pod *pod);
/* "Guaranteed", "Burstable", "BestEffort". */
const char *pod_qos(const struct pod *pod);

#endif
