/* The objects that this node's pods name (enum pod_object_kind), each kept up to date by a watch.
 *
 * A node may read exactly those objects, each by name; so each has its own small watch, started
 * when a pod names it and ended when none does. While the servers are away, what was known stays.
 * Ownership: owns the objects; what get returns is borrowed until the next turn of the loop.
 * Thread: that of the loop. Errors: none; beyond REFS_MAX objects the next is not watched. */
#ifndef AGENT_POD_REFS_H
#define AGENT_POD_REFS_H

#include "agent/pod/pod.h"
#include "api/client/api_client.h"

enum { REFS_MAX = 512 };
enum ref_state {
    REF_UNKNOWN, /* not heard yet */
    REF_NO_ROOM, /* REFS_MAX others are watched: it is not */
    REF_ABSENT,
    REF_PRESENT
};
/* How others look objects up (tests have their own). */
struct ref_source {
    /* ret_object: set for REF_PRESENT only */
    enum ref_state (*get)(void *ctx, enum pod_object_kind kind, struct tt_str ns,
                          struct tt_str name, yyjson_val **ret_object);
    void *ctx; /* of get */
};

struct ref_query {
    enum pod_object_kind kind; /* what is looked for */
    bool is_optional;          /* that it is absent is fine */
    struct tt_str name;        /* in the namespace of the pod that names it */
};
/* ret_object: NULL with TT_OK: absent, but optional. TT_EBUSY: not known yet, ask again ·
 * TT_ENOTFOUND · TT_ETOOLARGE: the pod, or the node's pods together, name too many. */
int ref_find(const struct ref_source *source, const struct pod *pod, const struct ref_query *query,
             yyjson_val **ret_object, struct tt_err *err) TT_MUST_USE;
/* How the runtime calls the class that the pod names: copied into the arena; "" when it names none.
 * Fails as ref_find. */
int ref_handler(const struct ref_source *source, const struct pod *pod, struct tt_arena *arena,
                const char **ret_handler, struct tt_err *err) TT_MUST_USE;

struct refs;
struct refs *refs_new(struct tt_loop *loop, struct tt_api_client *client,
                      void (*changed)(void *ctx), void *ctx);
/* Mark and sweep: begin, one want for each pod, end. */
void refs_begin(struct refs *refs);
void refs_want(struct refs *refs, const struct pod *pod);
void refs_end(struct refs *refs);
struct ref_source refs_source(struct refs *refs);
void refs_close(struct refs *refs, void (*closed)(void *ctx), void *ctx); /* frees itself */

#endif
