/* Each step is one RPC: `send` builds its request, and `handle` reads the response and chooses the
 * next step. Responses are copied verbatim into the operation's arena, so states go back to the
 * provider unchanged. */
#include "reconciler/terraform/operation.h"

#include "reconciler/terraform/identity.h"

enum step {
    IMPORT,
    UPGRADE,
    READ,
    VALIDATE,
    PLAN,
    PLAN_REPLACEMENT,
    PLAN_DELETION,
    APPLY,
    VALIDATE_DATA,
    DATA,
    DONE
};

#define NIL "\xc0" /* null in MessagePack */
/* Limit for a new resource's state, which must fit into the next request, encrypted and with its
 * arguments. */
enum { PLANNED_SIZE_MAX = 100 << 10 };

struct request_ctx {
    struct tf_operation *op; /* borrowed */
    enum step step;
    struct tt_err *err; /* borrowed */
    char *type_name;    /* NUL-terminated */
};

/* ---- values ---- */

static Tutti__Tfplugin__DynamicValue value_of(struct tt_str bytes)
{
    Tutti__Tfplugin__DynamicValue value;
    tutti__tfplugin__dynamic_value__init(&value);
    value.msgpack = (ProtobufCBinaryData){bytes.len, (uint8_t *)(uintptr_t)bytes.ptr};
    return value;
}

static ProtobufCBinaryData binary(struct tt_str bytes)
{
    return (ProtobufCBinaryData){bytes.len, (uint8_t *)(uintptr_t)bytes.ptr};
}

static int copy_bytes(struct tf_operation *op, ProtobufCBinaryData bytes, struct tt_str *ret,
                      struct tt_err *err)
{
    char *copy =
        tt_arena_strndup(op->arena, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
    *ret = tt_str(copy, bytes.len);
    return copy != NULL ? TT_OK
                        : TT_FAIL(err, TT_ETOOLARGE, "the provider's response is too large");
}

static int write_value(struct tf_operation *op, yyjson_mut_val *value, struct tt_str *ret,
                       struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf bytes;
    tt_buf_init(&bytes, TF_VALUE_SIZE_MAX);
    tf_value_write(&bytes, op->schema.type, value);
    return tt_buf_ok(&bytes) && value != NULL
               ? copy_bytes(op, (ProtobufCBinaryData){bytes.len, (uint8_t *)bytes.ptr}, ret, err)
               : TT_FAIL(err, TT_ETOOLARGE, "the resource's values are too large");
}

/* Copies and decodes a MessagePack value of a response. A value in JSON is an error. */
static int read_value(struct tf_operation *op, const Tutti__Tfplugin__DynamicValue *value,
                      struct tt_str *ret_bytes, yyjson_mut_val **ret_value, struct tt_err *err)
{
    struct tt_str none = TT_STR(NIL);
    if (value == NULL || value->msgpack.len == 0) {
        *ret_bytes = none;
        *ret_value = yyjson_mut_null(op->doc);
        return value == NULL || value->json.len == 0
                   ? TT_OK
                   : TT_FAIL(err, TT_EPROTO,
                             "the provider responded in JSON, which is not supported");
    }
    int r = copy_bytes(op, value->msgpack, ret_bytes, err);
    return r == TT_OK ? tf_value_read(op->doc, op->schema.type, *ret_bytes, ret_value, err) : r;
}

static bool exists(const struct tf_operation *op)
{
    return op->state != NULL && !yyjson_mut_is_null(op->state);
}

/* ---- requests ---- */

static int send_call(struct request_ctx *ctx, enum tf_rpc rpc, const ProtobufCMessage *request)
{
    return tf_session_call(ctx->op->session, rpc, request, &ctx->op->call, ctx->err);
}

static int send_import(struct request_ctx *ctx)
{
    Tutti__Tfplugin__ImportRequest request;
    tutti__tfplugin__import_request__init(&request);
    request.type_name = ctx->type_name;
    request.id = tt_arena_strndup(ctx->op->arena, ctx->op->import.ptr, ctx->op->import.len);
    return request.id != NULL ? send_call(ctx, TF_RPC_IMPORT, &request.base)
                              : TT_FAIL(ctx->err, TT_ETOOLARGE, "the ID is too long");
}

static int send_upgrade(struct request_ctx *ctx)
{
    Tutti__Tfplugin__RawState state;
    Tutti__Tfplugin__UpgradeRequest request;
    tutti__tfplugin__raw_state__init(&state);
    tutti__tfplugin__upgrade_request__init(&request);
    state.json = binary(ctx->op->state_json);
    request.type_name = ctx->type_name;
    request.version = ctx->op->state_version;
    request.raw_state = &state;
    return send_call(ctx, TF_RPC_UPGRADE, &request.base);
}

static int send_read(struct request_ctx *ctx)
{
    Tutti__Tfplugin__DynamicValue state = value_of(ctx->op->state_bytes);
    Tutti__Tfplugin__ReadRequest request;
    tutti__tfplugin__read_request__init(&request);
    request.type_name = ctx->type_name;
    request.current_state = &state;
    request.private_ = binary(ctx->op->private_bytes);
    request.current_identity = binary(ctx->op->identity);
    return send_call(ctx, TF_RPC_READ, &request.base);
}

/* Derives the missing arguments from the state. op->derived excludes the given ones, which may be
 * secrets. */
static int derive_arguments(struct tf_operation *op, struct tt_err *err)
{
    size_t i, n = op->schema.type->field_count + 1;
    yyjson_mut_val *key, *item;
    if (op->derivation.doc == NULL) {
        unsigned char *choices = tt_arena_alloc(op->arena, n);
        if (choices == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "the resource's values are too large");
        }
        op->derivation = (struct tf_derivation){op->doc, op->schema.type, op->state, op->arguments,
                                                memset(choices, 0, n)};
    }
    int r = tf_derive_arguments(&op->derivation, &op->derived, err);
    if (r != TT_OK) {
        return r;
    }
    op->arguments = tt_json_copy(op->doc, op->derived);
    bool ok = op->arguments != NULL;
    yyjson_mut_obj_foreach(op->derivation.given, i, n, key, item)
    {
        ok = ok && tt_json_put(op->doc, op->arguments, tt_json_mut_str_of(key),
                               tt_json_copy(op->doc, item));
    }
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the resource's values are too large");
}

/* Sends a request that has only the configuration: a validation, or a data source read. */
static int send_config(struct request_ctx *ctx)
{
    Tutti__Tfplugin__DynamicValue config;
    Tutti__Tfplugin__TypeConfig request;
    struct tf_operation *op = ctx->op;
    int r = op->derives_arguments && exists(op) ? derive_arguments(op, ctx->err) : TT_OK;
    if (r == TT_OK) {
        r = tf_settings(op->doc, op->schema.type, op->arguments, &op->settings, ctx->err);
    }
    if (r == TT_OK) {
        r = write_value(op, op->settings, &op->config, ctx->err);
    }
    if (r != TT_OK) {
        return r;
    }
    config = value_of(op->config);
    tutti__tfplugin__type_config__init(&request);
    request.type_name = ctx->type_name;
    request.config = &config;
    Tutti__Tfplugin__ClientCapabilities capabilities;
    tutti__tfplugin__client_capabilities__init(&capabilities);
    capabilities.write_only_attributes_allowed = true;
    request.client_capabilities = ctx->step == VALIDATE ? &capabilities : NULL;
    return send_call(ctx,
                     ctx->step == VALIDATE        ? TF_RPC_VALIDATE
                     : ctx->step == VALIDATE_DATA ? TF_RPC_VALIDATE_DATA
                                                  : TF_RPC_DATA,
                     &request.base);
}

static int send_plan(struct request_ctx *ctx)
{
    struct tf_operation *op = ctx->op;
    Tutti__Tfplugin__PlanRequest request;
    struct tt_str proposed = TT_STR(NIL), none = TT_STR(NIL);
    int r = TT_OK;
    bool has_prior = exists(op) && ctx->step != PLAN_REPLACEMENT;
    if (ctx->step != PLAN_DELETION) {
        yyjson_mut_val *prior = has_prior ? op->state : NULL;
        r = write_value(op, tf_propose(op->doc, op->schema.type, prior, op->settings), &proposed,
                        ctx->err);
    }
    Tutti__Tfplugin__DynamicValue prior = value_of(has_prior ? op->state_bytes : none);
    Tutti__Tfplugin__DynamicValue proposal = value_of(proposed);
    Tutti__Tfplugin__DynamicValue config = value_of(ctx->step != PLAN_DELETION ? op->config : none);
    tutti__tfplugin__plan_request__init(&request);
    request.type_name = ctx->type_name;
    request.prior_state = &prior;
    request.proposed_new_state = &proposal;
    request.config = &config;
    request.prior_private = binary(op->private_bytes);
    request.prior_identity = binary(exists(op) ? op->identity : TT_STR(""));
    return r == TT_OK ? send_call(ctx, TF_RPC_PLAN, &request.base) : r;
}

static int send_apply(struct request_ctx *ctx)
{
    struct tf_operation *op = ctx->op;
    struct tt_str none = TT_STR(NIL);
    bool is_deletion = op->goal == TF_DELETE;
    Tutti__Tfplugin__ApplyRequest request;
    Tutti__Tfplugin__DynamicValue prior = value_of(exists(op) ? op->state_bytes : none);
    Tutti__Tfplugin__DynamicValue planned = value_of(is_deletion ? none : op->planned);
    Tutti__Tfplugin__DynamicValue config = value_of(is_deletion ? none : op->config);
    tutti__tfplugin__apply_request__init(&request);
    request.type_name = ctx->type_name;
    request.prior_state = &prior;
    request.planned_state = &planned;
    request.config = &config;
    request.planned_private = binary(op->planned_private);
    request.planned_identity = binary(op->identity);
    int r = send_call(ctx, TF_RPC_APPLY, &request.base);
    op->is_applied = r == TT_OK;
    return r;
}

/* ---- responses ---- */

/* Returns the step that follows a read. */
static enum step after_read(struct tf_operation *op)
{
    if (op->goal != TF_DELETE) {
        return VALIDATE;
    }
    if (!exists(op)) {
        return DONE;
    }
    op->planned_private = op->private_bytes;
    return tf_session_description(op->session)->plans_deletion ? PLAN_DELETION : APPLY;
}

static int handle_import(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__ImportResponse *reply = (const void *)op->call.reply;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    for (size_t i = 0; r == TT_OK && i < reply->n_imported_resources; i++) {
        const Tutti__Tfplugin__ImportedResource *found = reply->imported_resources[i];
        if (tt_str_eq_c(op->type_name, found->type_name)) {
            *ret_next = READ;
            r = read_value(op, found->state, &op->state_bytes, &op->state, err);
            if (r == TT_OK) {
                r = copy_bytes(op, found->identity, &op->identity, err);
            }
            return r == TT_OK ? copy_bytes(op, found->private_, &op->private_bytes, err) : r;
        }
    }
    return r != TT_OK
               ? r
               : TT_FAIL(err, TT_ENOTFOUND, "the provider found no resource with the ID %.*s",
                         TT_STR_ARG(op->import));
}

static int handle_upgrade(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__UpgradeResponse *reply = (const void *)op->call.reply;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    *ret_next = READ;
    return r == TT_OK ? read_value(op, reply->upgraded_state, &op->state_bytes, &op->state, err)
                      : r;
}

/* Fails if the read may have found another resource. `planned` is NULL before the plan. */
static int verify_identity(const struct tf_operation *op, yyjson_mut_val *planned,
                           struct tt_err *err)
{
    struct tt_str name =
        tf_identity_mismatch(op->prior, op->state, op->ignores_drift ? NULL : planned);
    return name.len == 0
               ? TT_OK
               : TT_FAIL(err, TF_EMISMATCH, "the attribute %.*s differs", TT_STR_ARG(name));
}

static int handle_read(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__ReadResponse *reply = (const void *)op->call.reply;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    yyjson_mut_val *prior = op->state;
    op->prior = op->verifies_identity ? prior : NULL;
    if (r == TT_OK) {
        r = read_value(op, reply->new_state, &op->state_bytes, &op->state, err);
    }
    if (r == TT_OK) {
        r = copy_bytes(op, reply->private_, &op->private_bytes, err);
    }
    if (r == TT_OK) {
        r = copy_bytes(op, reply->new_identity, &op->identity, err);
    }
    if (r == TT_OK && !exists(op) && op->import.len > 0 && op->state_json.len == 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "no resource has the ID %.*s", TT_STR_ARG(op->import));
    }
    *ret_next = after_read(op);
    if (r == TT_OK && exists(op)) {
        r = op->check_read(op, prior, err);
    }
    return r == TT_OK ? verify_identity(op, NULL, err) : r;
}

/* Reports whether the diagnostics reject derived arguments, and a corrected guess is ready. */
static bool corrects_arguments(struct tf_operation *op,
                               Tutti__Tfplugin__Diagnostic *const *diagnostics, size_t count)
{
    return op->derivation.doc != NULL && tf_diagnose(diagnostics, count, NULL) != TT_OK &&
           tf_derive_after_errors(&op->derivation, diagnostics, count);
}

static int handle_validate(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__DiagnosticsResponse *reply = (const void *)op->call.reply;
    if (corrects_arguments(op, reply->diagnostics, reply->n_diagnostics)) {
        *ret_next = VALIDATE;
        return TT_OK;
    }
    *ret_next = op->goal == TF_READ_DATA ? DATA : PLAN;
    return tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
}

/* Records the names of the attributes that differ. */
static bool record_changes(struct tf_operation *op, yyjson_mut_val *planned)
{
    bool ok = true;
    op->changes = yyjson_mut_arr(op->doc);
    for (size_t i = 0; ok && exists(op) && i < op->schema.type->field_count; i++) {
        struct tt_str name = op->schema.type->fields[i].name;
        if (!tt_json_equal(tt_json_member(op->state, name), tt_json_member(planned, name))) {
            ok = yyjson_mut_arr_add_strncpy(op->doc, op->changes, name.ptr, name.len);
        }
    }
    return ok && op->changes != NULL;
}

static bool is_forced(const Tutti__Tfplugin__PlanResponse *reply, struct tt_str name)
{
    for (size_t i = 0; i < reply->n_requires_replace; i++) {
        const Tutti__Tfplugin__AttributePath *path = reply->requires_replace[i];
        if (path->n_steps > 0 && tt_str_eq_c(name, path->steps[0]->attribute_name)) {
            return true;
        }
    }
    return false;
}

/* Records the changes that force a replacement. Providers list such paths even if they are
 * unchanged. */
static bool record_forces(struct tf_operation *op, const Tutti__Tfplugin__PlanResponse *reply)
{
    size_t i, n;
    yyjson_mut_val *name;
    bool ok = true;
    op->forces = yyjson_mut_arr(op->doc);
    yyjson_mut_arr_foreach(op->changes, i, n, name)
    {
        ok = ok && (!is_forced(reply, tt_json_mut_str_of(name)) ||
                    yyjson_mut_arr_append(op->forces, tt_json_copy(op->doc, name)));
    }
    return ok && op->forces != NULL;
}

/* Copies the opaque parts of a plan, which the apply request repeats. */
static int keep_for_apply(struct tf_operation *op, const Tutti__Tfplugin__PlanResponse *reply,
                          struct tt_err *err)
{
    int r = copy_bytes(op, reply->planned_private, &op->planned_private, err);
    return r == TT_OK ? copy_bytes(op, reply->planned_identity, &op->identity, err) : r;
}

/* Returns the step that follows a plan. */
static enum step after_plan(struct tf_operation *op)
{
    if (op->plans_values && exists(op) && (op->is_tainted || op->action == TF_REPLACE)) {
        op->action = TF_REPLACE;
        return PLAN_REPLACEMENT;
    }
    /* A resource that was deleted since the refresh is created by a new request without a state.
     * Otherwise an interrupted create would be mistaken for an update. */
    bool can_apply =
        op->action == TF_UPDATE || (op->action == TF_CREATE && op->state_json.len == 0);
    return op->goal == TF_APPLY && can_apply ? APPLY : DONE;
}

static int handle_plan(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__PlanResponse *reply = (const void *)op->call.reply;
    yyjson_mut_val *planned = NULL;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    if (r == TT_OK) {
        r = read_value(op, reply->planned_state, &op->planned, &planned, err);
    }
    if (r == TT_OK) {
        r = keep_for_apply(op, reply, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (!record_changes(op, planned) || !record_forces(op, reply)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the plan is too large");
    }
    op->action = !exists(op)                             ? TF_CREATE
                 : yyjson_mut_arr_size(op->changes) == 0 ? TF_NOTHING
                 : yyjson_mut_arr_size(op->forces) > 0   ? TF_REPLACE
                                                         : TF_UPDATE;
    if (op->action == TF_CREATE && op->planned.len > PLANNED_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the resource's state would be %zu KiB, but the limit is %d",
                       op->planned.len >> 10, PLANNED_SIZE_MAX >> 10);
    }
    op->planned_values = planned;
    *ret_next = after_plan(op);
    return verify_identity(op, planned, err);
}

/* Handles a plan, unless it shows that the derived arguments need a correction. */
static int check_plan(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__PlanResponse *reply = (const void *)op->call.reply;
    bool is_corrected = corrects_arguments(op, reply->diagnostics, reply->n_diagnostics);
    if (op->derivation.doc != NULL &&
        tf_diagnose(reply->diagnostics, reply->n_diagnostics, NULL) == TT_OK) {
        yyjson_mut_val *planned = NULL;
        int r = read_value(op, reply->planned_state, &op->planned, &planned, err);
        if (r == TT_OK) {
            r = tf_derive_after_plan(&op->derivation, planned, &is_corrected, err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    *ret_next = VALIDATE;
    return is_corrected ? TT_OK : handle_plan(op, ret_next, err);
}

static int handle_plan_replacement(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__PlanResponse *reply = (const void *)op->call.reply;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    *ret_next = DONE;
    return r ? r : read_value(op, reply->planned_state, &op->planned, &op->planned_values, err);
}

static int handle_plan_deletion(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__PlanResponse *reply = (const void *)op->call.reply;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    *ret_next = APPLY;
    return r == TT_OK ? copy_bytes(op, reply->planned_private, &op->planned_private, err) : r;
}

/* Replaces the unknown values in `value` with null. The value's depth bounds the recursion. */
static void clear_unknown(yyjson_mut_val *value)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (tf_is_unknown(value)) {
        (void)yyjson_mut_set_null(value); /* fails only for NULL */
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        clear_unknown(item);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        clear_unknown(item);
    }
}

/* A response may have both a state and an error; both are kept. As in Terraform, an error without a
 * state means that nothing has changed, and unknown values are stored as null. */
static int handle_apply(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__ApplyResponse *reply = (const void *)op->call.reply;
    yyjson_mut_val *state = NULL;
    if (read_value(op, reply->new_state, &op->state_bytes, &state, err) != TT_OK) {
        return TT_FAIL(err, TT_ETIMEOUT,
                       "the change was applied, but the provider's response cannot be decoded");
    }
    clear_unknown(state);
    if (yyjson_mut_is_null(state) &&
        tf_diagnose(reply->diagnostics, reply->n_diagnostics, err) != TT_OK) {
        return TT_EINVALID;
    }
    op->state = state;
    int r = copy_bytes(op, reply->private_, &op->private_bytes, err);
    if (r == TT_OK) {
        r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    }
    if (r == TT_OK) {
        op->action = TF_NOTHING;
        op->changes = yyjson_mut_arr(op->doc);
        op->forces = NULL;
    }
    *ret_next = DONE;
    return r;
}

static int handle_data(struct tf_operation *op, enum step *ret_next, struct tt_err *err)
{
    const Tutti__Tfplugin__DataResponse *reply = (const void *)op->call.reply;
    int r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, err);
    *ret_next = DONE;
    return r == TT_OK ? read_value(op, reply->state, &op->state_bytes, &op->state, err) : r;
}

/* ---- steps ---- */

static const struct {
    int (*send)(struct request_ctx *send); /* sends the request */
    /* Reads the response in op->call.reply and chooses the next step. */
    int (*handle)(struct tf_operation *op, enum step *ret_next, struct tt_err *err);
} steps[DONE] = {
    [IMPORT] = {send_import, handle_import},
    [UPGRADE] = {send_upgrade, handle_upgrade},
    [READ] = {send_read, handle_read},
    [VALIDATE] = {send_config, handle_validate},
    [PLAN] = {send_plan, check_plan},
    [PLAN_DELETION] = {send_plan, handle_plan_deletion},
    [APPLY] = {send_apply, handle_apply},
    [VALIDATE_DATA] = {send_config, handle_validate},
    [DATA] = {send_config, handle_data},
    [PLAN_REPLACEMENT] = {send_plan, handle_plan_replacement},
};

static void on_response(struct tt_unary *call, const struct tt_err *err);

static int start_step(struct tf_operation *op, enum step step, struct tt_err *err)
{
    struct tt_str name = op->type_name;
    name = tt_str_skip(name,
                       tt_str_starts(name, TT_STR(TF_DATA_PREFIX)) ? sizeof TF_DATA_PREFIX - 1 : 0);
    struct request_ctx ctx = {.op = op,
                              .step = step,
                              .err = err,
                              .type_name = tt_arena_strndup(op->arena, name.ptr, name.len)};
    op->step = (int)step;
    op->call = (struct tt_unary){.done = on_response, .ctx = op};
    return ctx.type_name != NULL ? steps[step].send(&ctx)
                                 : TT_FAIL(err, TT_ETOOLARGE, "the type name is too long");
}

/* Converts an RPC error or undecodable response from a provider that is still running. For an
 * apply, the outcome is unknown (TT_ETIMEOUT). */
static const struct tt_err *call_error(const struct tf_operation *op, const struct tt_err *err,
                                       struct tt_err *own)
{
    int code = err->code == TT_ETIMEOUT ? TT_EUNAVAILABLE : err->code;
    TT_IGNORE(TT_FAIL(own, op->step == APPLY ? TT_ETIMEOUT : code, "%s", tt_err_cause(err)));
    return own;
}

static void handle_response(struct tt_unary *call, const struct tt_err *err)
{
    struct tf_operation *op = call->ctx;
    enum step next = DONE;
    struct tt_err own;
    tt_err_init(&own);
    if (err != NULL) {
        op->is_lost = call->grpc.status < 0 && call->grpc.decode_error == 0;
        tt_unary_fini(call);
        op->done(op, op->is_lost ? err : call_error(op, err, &own));
        return;
    }
    int r = steps[op->step].handle(op, &next, &own);
    tt_unary_fini(call);
    if (r == TT_OK && next != DONE) {
        r = start_step(op, next, &own);
        if (r == TT_OK) {
            return;
        }
    }
    op->done(op, r == TT_OK ? NULL : &own);
}

static void on_response(struct tt_unary *call, const struct tt_err *err)
{
    const struct tf_operation *op = call->ctx;
    struct tt_cpu_share *cpu = op->cpu; /* `done` may free the operation */
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, op->account);
    handle_response(call, err);
    tt_cpu_share_end(cpu, step);
}

int tf_operation_start(struct tf_operation *op, struct tt_err *err)
{
    tt_arena_hold_secret(op->arena);
    op->doc = tt_json_new(op->arena);
    op->action = TF_NOTHING;
    if (op->doc == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the operation exceeds the memory limit");
    }
    int r = tf_description_schema(tf_session_description(op->session), op->type_name, op->arena,
                                  &op->schema, err);
    if (r != TT_OK) {
        return r;
    }
    return start_step(op,
                      op->goal == TF_READ_DATA ? VALIDATE_DATA
                      : op->state_json.len > 0 ? UPGRADE
                      : op->goal == TF_DELETE  ? READ
                      : op->import.len > 0     ? IMPORT
                                               : VALIDATE,
                      err);
}

bool tf_operation_is_rejected(const struct tf_operation *op, const struct tt_err *err)
{
    return err->code == TT_EINVALID &&
           (op->step == VALIDATE || op->step == PLAN || op->step == PLAN_REPLACEMENT);
}

void tf_operation_cancel(struct tf_operation *op)
{
    tt_grpc_cancel(&op->call.grpc);
}
