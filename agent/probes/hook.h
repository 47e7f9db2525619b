/* What a container asks for right after its start or before its stop: a command in it, a GET
 * request, a pause.
 *
 * Ownership: a hook is the caller's until done, with all it points to. Thread: that of the loop.
 * Errors: a start that fails calls no done; every other one ends with exactly one done, never
 * inside start or cancel: TT_ECANCELED after cancel. Any answer to a request will do, whatever its
 * status: as Kubernetes. Source: Kubernetes API, LifecycleHandler. */
#ifndef AGENT_PROBES_HOOK_H
#define AGENT_PROBES_HOOK_H

#include "agent/probes/probe_target.h"
#include "agent/runtime/runtime.h"

struct hook {
    /* Set before start. */
    struct rt_driver *driver; /* runs commands */
    struct tt_loop *loop;     /* of requests and pauses */
    struct probe_about about; /* the container; own_ip is read by start only */
    const char *id;           /* the running instance of it */
    yyjson_val *action;       /* of hook_find */
    uint64_t timeout_ms;      /* a pause ends then, too: well */
    /* Once, as the last thing: it may free the hook. err NULL: it went well. */
    void (*done)(struct hook *hook, const struct tt_err *err);
    void *ctx; /* the caller's, for done */
    /* The hook's. */
    struct rt_call call;   /* of exec */
    const char **words;    /* owned; of the command, borrowed from the pod */
    struct probe probe;    /* of httpGet */
    struct tt_buf request; /* owned; HTTP text that probe borrows */
    struct tt_timer pause; /* of sleep */
    bool is_canceled;      /* of a request or a pause */
    enum { HOOK_IDLE, HOOK_RUNS_COMMAND, HOOK_ASKS, HOOK_SLEEPS } state; /* says what runs */
};
/* moment: "postStart" or "preStop". NULL: the container has none, or none that is done here. */
yyjson_val *hook_find(const struct pod *pod, size_t index, const char *moment);
/* How long it sleeps; 0: it does something else. */
uint64_t hook_sleep_ms(yyjson_val *action);
int hook_start(struct hook *hook, struct tt_err *err) TT_MUST_USE;
/* Ends a request or a pause. A command is ended by the driver's close. */
void hook_cancel(struct hook *hook);

#endif
