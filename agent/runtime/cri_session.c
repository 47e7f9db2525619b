/* Exec, Attach and PortForward all return a short-lived, single-use streaming URL. */
#include <stdio.h>

#include "agent/runtime/cri_bundle.h"

enum { OPEN_MS = 20000, ARENA_CHUNK = 16 << 10, ARENA_MAX = 1 << 20 };

static void opened(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL) {
        const Tutti__Cri__SessionUrl *reply = (const void *)op->cri.reply;
        (void)snprintf(op->call->url, sizeof op->call->url, "%s", reply->url);
    }
    cri_op_end(op, err);
}

static int request_url(struct cri_op *op, const char *path, const ProtobufCMessage *request,
                       struct tt_err *err)
{
    op->next = opened;
    return cri_op_first(op, path, request, &tutti__cri__session_url__descriptor, OPEN_MS, err);
}

static int start_exec(struct cri_op *op, struct tt_err *err)
{
    cri_truncate_runtime_log(op);
    int r = cri_check_execs(op, op->call->session.has_priority, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct rt_call *call = op->call;
    Tutti__Cri__ExecRequest request;
    tutti__cri__exec_request__init(&request);
    request.container_id = op->id;
    request.cmd = tt_arena_alloc(arena, (call->command_count + 1) * sizeof *request.cmd);
    if (request.cmd == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the command has too many arguments");
    }
    for (size_t i = 0; i < call->command_count; i++) {
        request.cmd[request.n_cmd++] = cri_text(call->command[i]);
    }
    request.tty = call->session.has_tty;
    request.stdin_ = call->session.has_stdin;
    request.stdout_ = call->session.has_stdout;
    request.stderr_ = call->session.has_stderr;
    return request_url(op, CRI_RUNTIME "Exec", &request.base, err);
}

static int start_attach(struct cri_op *op, struct tt_err *err)
{
    const struct rt_session *session = &op->call->session;
    Tutti__Cri__AttachRequest request;
    tutti__cri__attach_request__init(&request);
    request.container_id = op->id;
    request.tty = session->has_tty;
    request.stdin_ = session->has_stdin;
    request.stdout_ = session->has_stdout;
    request.stderr_ = session->has_stderr;
    return request_url(op, CRI_RUNTIME "Attach", &request.base, err);
}

static int start_ports(struct cri_op *op, struct tt_err *err)
{
    Tutti__Cri__PortForwardRequest request;
    int32_t ports[RT_SESSION_PORTS_MAX]; /* an SPDY client specifies a port per stream instead */
    tutti__cri__port_forward_request__init(&request);
    request.pod_sandbox_id = op->id;
    request.port = ports;
    for (; request.n_port < op->call->session.port_count; request.n_port++) {
        ports[request.n_port] = op->call->session.ports[request.n_port];
    }
    return request_url(op, CRI_RUNTIME "PortForward", &request.base, err);
}

int cri_session_start(struct cri_op *op, struct tt_err *err)
{
    switch (op->call->session.kind) {
    case RT_SESSION_EXEC:
        return start_exec(op, err);
    case RT_SESSION_ATTACH:
        return start_attach(op, err);
    case RT_SESSION_PORTS:
        return start_ports(op, err);
    }
    TT_ASSERT(false);
    return TT_EINTERNAL;
}
