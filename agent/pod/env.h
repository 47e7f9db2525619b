/* A container's environment, command and arguments, resolved to the last value.
 *
 * Ownership: results live in the arena. Thread: any. Errors: TT_EBUSY an object is not known yet
 * (ask again later) · TT_ENOTFOUND an object or key is missing · TT_EBADREQUEST a source the agent
 * does not know. Source of the rules: Kubernetes API, EnvVar and Container. */
#ifndef AGENT_POD_ENV_H
#define AGENT_POD_ENV_H

#include "agent/pod/budget.h"
#include "agent/pod/refs.h"
#include "agent/pod/tokens.h"
#include "agent/runtime/runtime.h"
#include "agent/volumes/claims.h"

struct env_context {
    const struct pod *pod;  /* borrowed; its fields, and its namespace for refs */
    struct ref_source refs; /* where ConfigMaps and Secrets are looked up */
    const char *node_name;  /* spec.nodeName; borrowed */
    const char *host_ip;    /* status.hostIP, podIP in the host's network; borrowed */
    const char *pod_ip;     /* "" while unknown */
    /* What containers without a limit may use: all that pods may use of the node. */
    struct pod_resources node_size; /* cpu and memory */
    int64_t node_storage;           /* bytes of the file system with the pods' files */
    struct token_source tokens;     /* of projected volumes; get NULL: there are none */
    struct claim_source claims;     /* the volumes of claims; find NULL: none can be had */
    const struct tt_endpoint *api;  /* where a container in the host's network finds the API;
                                       NULL: not told */
    bool has_services;              /* pods with a network of their own reach those of services */
    struct tt_str services;         /* lines "NAME=VALUE" of services; borrowed; "": none */
    struct budget *budget; /* what looking things up is paid from; NULL: one of each call's own */
};
/* Fills env, command and args of config (config->index says which container). */
int env_resolve(const struct env_context *context, struct tt_arena *arena,
                struct rt_container_config *config, struct tt_err *err) TT_MUST_USE;
/* A value of the pod that fieldRef can name; in the arena. */
int env_field(const struct env_context *context, struct tt_str path, struct tt_arena *arena,
              const char **ret_value, struct tt_err *err) TT_MUST_USE;

#endif
