/* Resolves a container's environment, command and arguments to their final values.
 * Source: Kubernetes API, EnvVar and Container.
 *
 * Ownership: results are allocated in the arena.
 * Thread: any.
 * Errors: TT_EBUSY if an object is not fetched yet (retry later); TT_ENOTFOUND if an object or key
 * is missing; TT_EBADREQUEST for an unsupported source. */
#ifndef AGENT_POD_ENV_H
#define AGENT_POD_ENV_H

#include "agent/pod/budget.h"
#include "agent/pod/refs.h"
#include "agent/pod/tokens.h"
#include "agent/runtime/runtime.h"
#include "agent/volumes/claims.h"

struct env_context {
    const struct pod *pod;  /* borrowed */
    struct ref_source refs; /* source of ConfigMaps and Secrets */
    const char *node_name;  /* spec.nodeName; borrowed */
    const char *host_ip;    /* borrowed; also the podIP with hostNetwork */
    const char *pod_ip;     /* "" while unknown */
    /* The node's allocatable resources, which are the default for containers without a limit: */
    struct pod_resources node_size;
    int64_t node_storage;          /* size of the pods' file system, in bytes */
    struct token_source tokens;    /* for projected volumes; get NULL = none */
    struct claim_source claims;    /* volumes of claims; find NULL = none */
    const struct tt_endpoint *api; /* API server for hostNetwork pods; NULL = unknown */
    bool has_services;             /* the pod network provides cluster IPs */
    struct tt_str services;        /* borrowed; Service "NAME=VALUE" lines, or "" */
    struct budget *budget;         /* charged for lookups; NULL = one per call */
};
/* Resolves the environment variables, command and arguments of the container config->index to their
 * final values, and stores them in `config`. Variables come from Services, envFrom and env, in that
 * order; the last with a given name wins. */
int env_resolve(const struct env_context *context, struct tt_arena *arena,
                struct rt_container_config *config, struct tt_err *err) TT_MUST_USE;
/* Resolves the downward API fieldRef `path`, such as "status.podIP" or "metadata.labels['app']",
 * against the pod. *ret_value is allocated in the arena, and is "" for a missing label or
 * annotation. For a label or annotation, context->budget must not be NULL. Returns TT_EBADREQUEST
 * for an unsupported path, which includes all of "metadata.labels" without a key. */
int env_field(const struct env_context *context, struct tt_str path, struct tt_arena *arena,
              const char **ret_value, struct tt_err *err) TT_MUST_USE;
/* Returns `message`, the runtime's error for the start of the container with the spec `container`.
 * Returns a static replacement if `message` contains "exec" and the first word of the command (or
 * else of the arguments) contains "$(", because the expanded value can come from a Secret. */
const char *env_redact_start_error(yyjson_val *container, const char *message);
/* Sets config->target_id to the running container whose process namespace an ephemeral container
 * shares, if it has a targetContainerName. */
int env_resolve_target(const struct rt_pod *observed, struct tt_arena *arena,
                       struct rt_container_config *config, struct tt_err *err) TT_MUST_USE;

#endif
