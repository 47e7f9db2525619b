/* Runs a container's postStart or preStop hook: exec, httpGet or sleep. As in Kubernetes, any HTTP
 * response counts as success, and tcpSocket always fails. Source: Kubernetes API, LifecycleHandler.
 *
 * Ownership: the caller owns the struct; it and what it points to must stay valid until `done`.
 * Thread: the loop thread. `done` is never called from within start or cancel.
 * Errors: if start fails, `done` is not called. Otherwise it is called exactly once, with
 * TT_ECANCELED after a cancel. */
#ifndef AGENT_PROBES_HOOK_H
#define AGENT_PROBES_HOOK_H

#include "agent/probes/probe_target.h"
#include "agent/runtime/runtime.h"

struct hook {
    /* Set before start: */
    struct rt_driver *driver;     /* for exec */
    struct tt_loop *loop;         /* for httpGet and sleep */
    struct probe_subject subject; /* the container; read only by start */
    const char *id;               /* the running instance */
    yyjson_val *action;           /* result of hook_find; read only by start */
    uint64_t timeout_ms;          /* a sleep is cut off here and still succeeds */
    /* Called exactly once, last; may free the hook. `err` is NULL on success. */
    void (*done)(struct hook *hook, const struct tt_err *err);
    void *ctx;
    /* Internal state: */
    struct rt_call call;         /* for exec */
    const char **argv;           /* owned array; read only by rt_start */
    struct probe probe;          /* for httpGet */
    struct tt_buf request;       /* owned; HTTP request, borrowed by probe */
    struct tt_timer sleep_timer; /* for sleep */
    bool is_canceled;            /* httpGet and sleep only */
    bool is_unsupported;         /* the handler is tcpSocket */
    enum { HOOK_IDLE, HOOK_EXEC, HOOK_HTTP_GET, HOOK_SLEEP } state;
};
/* Returns the lifecycle handler `hook_name` ("postStart" or "preStop") of the container `index`, or
 * NULL unless it has an exec command, an httpGet, a tcpSocket or a positive sleep. */
yyjson_val *hook_find(const struct pod *pod, size_t index, const char *hook_name);
/* Returns the duration of a sleep handler, or 0 for other handlers. */
uint64_t hook_sleep_ms(yyjson_val *action);
int hook_start(struct hook *hook, struct tt_err *err) TT_MUST_USE;
/* Cancels a running httpGet or sleep hook, whose `done` later receives TT_ECANCELED. Does nothing
 * for an exec hook, which is canceled only by closing the driver. */
void hook_cancel(struct hook *hook);

#endif
