/* Runs a probe or hook through containerd's task service and discards its output, of which ExecSync
 * would keep up to 32 MiB in containerd's memory (ADR 0822):
 *   Exec -> Start -> Wait -> DeleteProcess
 * After an error or a timeout, Kill -> Wait precede the deletion. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "agent/runtime/cri_bundle.h"
#include "base/file.h"
#include "base/rng.h"
#include "lib/json/build.h"
#include "proto/containerd.pb-c.h"

#define PROCESS_TYPE "types.containerd.io/opencontainers/runtime-spec/1/Process"
#define DISCARD      "file:///dev/null" /* without a URI, the command's writes would fail */

enum {
    CALL_MS = 5000,
    DELETE_MS = 20000, /* the shim waits up to 10 s for child processes to close the output */
    ARENA_MAX = 256 << 20,
    SPEC_SIZE_MAX = 16 << 20,
};

struct cri_task_exec {
    char id[32];
    struct tt_err result;
};

bool cri_task_exec_is_supported(const struct cri_op *op)
{
    /* In containerd 2, a container uses the shim of the sandbox that this file names. */
    TT_AUTO_FREE char *sandbox_path = cri_bundle_path(op->driver, op->id, "sandbox");
    TT_AUTO_BUF struct tt_buf sandbox = {.ptr = NULL};
    bool has_sandbox =
        tt_file_read(sandbox_path, RT_ID_SIZE, &sandbox, NULL) == TT_OK && sandbox.len > 0;
    TT_AUTO_FREE char *path =
        cri_bundle_path(op->driver, has_sandbox ? sandbox.ptr : op->id, "shim-binary-path");
    TT_AUTO_BUF struct tt_buf shim = {.ptr = NULL};
    return tt_file_read(path, PATH_MAX, &shim, NULL) == TT_OK && shim.len > 0 &&
           strstr(shim.ptr, "containerd-shim-runc-v2") != NULL;
}

static void send_request(struct cri_op *op, const char *path, uint64_t timeout_ms,
                         void (*next)(struct cri_op *op, const struct tt_err *err))
{
    Tutti__Containerd__KillRequest request = TUTTI__CONTAINERD__KILL_REQUEST__INIT;
    bool is_wait = strcmp(path, CONTAINERD_TASKS "Wait") == 0;
    request.container_id = op->id;
    request.exec_id = op->exec->id;
    request.signal = strcmp(path, CONTAINERD_TASKS "Kill") == 0 ? SIGKILL : 0;
    op->next = next;
    cri_op_send(op, path, &request.base,
                is_wait ? &tutti__containerd__wait_response__descriptor
                        : &tutti__cri__empty__descriptor,
                timeout_ms);
}

static void deleted(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err result = op->exec->result;
    void *detail = tt_map_get(op->driver->details, tt_str_c(op->id));
    if (err != NULL && op->cri.grpc.status != TT_GRPC_NOT_FOUND && detail != NULL) {
        cri_details_execs(detail)->leaked_count++;
    }
    cri_truncate_runtime_log(op);
    (void)snprintf(op->call->output, sizeof op->call->output,
                   "exit code %d (the node discarded the output)", op->call->exit_code);
    if (result.code == TT_ETIMEOUT) {
        cri_confirm_exec_timeout(op);
    } else {
        cri_op_end(op, result.code != TT_OK ? &result : NULL);
    }
}

static void delete_process(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && op->driver->closing) {
        cri_op_end(op, err);
    } else {
        send_request(op, CONTAINERD_TASKS "DeleteProcess", DELETE_MS, deleted);
    }
}

static void killed(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL) { /* it has exited, or has never started */
        delete_process(op, err);
    } else {
        send_request(op, CONTAINERD_TASKS "Wait", CALL_MS, delete_process);
    }
}

/* Starts the cleanup and returns true if `err` is set. */
static bool has_failed(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && op->driver->closing) {
        cri_op_end(op, err);
    } else if (err != NULL) {
        op->exec->result = *err;
        send_request(op, CONTAINERD_TASKS "Kill", CALL_MS, killed);
    }
    return err != NULL;
}

static void exited(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__WaitResponse *reply = (const void *)op->cri.reply;
    if (!has_failed(op, err)) {
        op->call->exit_code = (int)reply->exit_status;
        delete_process(op, NULL);
    }
}

static void started(struct cri_op *op, const struct tt_err *err)
{
    if (!has_failed(op, err)) {
        send_request(op, CONTAINERD_TASKS "Wait",
                     op->call->timeout_ms > 0 ? op->call->timeout_ms : CALL_MS, exited);
    }
}

static void created(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && err->code != TT_ETIMEOUT) {
        cri_op_end(op, err);
    } else if (!has_failed(op, err)) {
        send_request(op, CONTAINERD_TASKS "Start", op->call->timeout_ms + CALL_MS, started);
    }
}

/* Writes the container's OCI process with op's command. As with ExecSync, the command thus has the
 * container's user, capabilities and environment. */
static int write_process(const struct cri_op *op, struct tt_buf *out, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_MAX);
    TT_AUTO_FREE char *path = cri_bundle_path(op->driver, op->id, "config.json");
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    yyjson_doc *spec = NULL;
    yyjson_mut_doc *doc = NULL;
    int r = tt_file_read(path, SPEC_SIZE_MAX, &text, err);
    if (r == TT_OK) {
        r = tt_json_read_large(arena, tt_buf_view(&text), SPEC_SIZE_MAX, &spec, err);
    }
    if (r == TT_OK) {
        r = tt_json_mutable(arena, yyjson_doc_get_root(spec), &doc, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read the container's OCI specification");
    }
    yyjson_mut_val *process = yyjson_mut_obj_get(yyjson_mut_doc_get_root(doc), "process");
    yyjson_mut_val *args = yyjson_mut_arr(doc);
    bool is_valid = yyjson_mut_is_obj(process) && args != NULL;
    for (size_t i = 0; is_valid && i < op->call->command_count; i++) {
        is_valid = yyjson_mut_arr_add_str(doc, args, op->call->command[i]);
    }
    is_valid = is_valid && tt_json_put(doc, process, TT_STR("args"), args);
    if (is_valid) {
        (void)tt_json_remove(process, TT_STR("terminal")); /* may be absent */
        tt_json_mut_write(out, process);
    }
    return is_valid && tt_buf_ok(out) ? TT_OK
                                      : TT_FAIL(err, TT_EBADREQUEST, "cannot encode the command");
}

int cri_task_exec_start(struct cri_op *op, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf process;
    tt_buf_init(&process, SPEC_SIZE_MAX);
    int r = write_process(op, &process, err);
    if (r != TT_OK) {
        return r;
    }
    Tutti__Containerd__Any spec = TUTTI__CONTAINERD__ANY__INIT;
    Tutti__Containerd__ExecRequest request = TUTTI__CONTAINERD__EXEC_REQUEST__INIT;
    op->exec = TT_NEW(struct cri_task_exec);
    (void)snprintf(op->exec->id, sizeof op->exec->id, "tutti-%" PRIx64, tt_random_u64());
    spec.type_url = cri_text(PROCESS_TYPE);
    spec.value = (ProtobufCBinaryData){process.len, (uint8_t *)process.ptr};
    request.container_id = op->id;
    request.exec_id = op->exec->id;
    request.stdout_uri = request.stderr_uri = cri_text(DISCARD);
    request.spec = &spec;
    op->next = created;
    r = cri_op_first(op, CONTAINERD_TASKS "Exec", &request.base, &tutti__cri__empty__descriptor,
                     op->call->timeout_ms + CALL_MS, err);
    if (r != TT_OK) {
        tt_free(TT_TAKE(op->exec));
    }
    return r;
}
