/* The Terraform effector:
 *
 *   request → executable (install/installer.h) → configuration with Secrets → session (host.h) →
 *   operation (operation.h) → result
 *
 * A resource's state may be secret, so it is returned encrypted and comes back with the next
 * request. A create whose response was lost is never repeated automatically, because the protocol
 * cannot determine whether it happened. */
#include "base/json.h"
#include "base/rng.h"
#include "lib/json/build.h"
#include "model/stack/interpolate.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/provider/installed.h"
#include "reconciler/terraform/claim.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/install/installer.h"
#include "reconciler/terraform/launch.h"
#include "reconciler/terraform/sensitive.h"
#include "reconciler/terraform/terraform.h"
#include "reconciler/terraform/throttle.h"

enum {
    RUNNING_MAX = 64,
    SHARE_MAX = 32,
    STARTS_PER_S = 100000, /* providers apply their own rate limits */
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 64 << 20,
    MESSAGE_SIZE_MAX = 16 << 20,
    SENSITIVE_SIZE_MAX = 64 << 10, /* they must fit into a request, next to the state */
    HEAD_SIZE_MAX = 4 << 10,       /* of a describe result, without its definitions */
    DEFINITIONS_SIZE_MAX = TT_EFFECT_RESULT_SIZE_MAX - 2 * HEAD_SIZE_MAX,
};

struct terraform_effector {
    struct tt_effector base;
    const char *dir;                          /* the providers directory, or NULL */
    const struct tt_sandbox *sandbox;         /* borrowed */
    const char *data_dir;                     /* borrowed */
    const struct tt_install_options *options; /* borrowed */
    uint64_t memory_size;                     /* of the server */
    char token_file[TT_UUID_TEXT_SIZE];       /* see launch.h */
    struct tf_installer *installer;           /* valid from open to close */
    struct tf_host *host;                     /* valid from open to close */
    struct tf_throttle throttle;              /* valid from open to close */
    struct tt_list creates;                   /* of struct tf_claim_check */
};
struct work {
    struct terraform_effector *effector;
    struct tf_throttled throttled; /* linked while the call waits for CPU time or memory */
    struct tf_install install;     /* pending while the provider is being installed */
    struct tt_effect_call *call;   /* the dispatcher's, until tt_effect_done */
    struct tt_arena *arena;        /* owned; holds secrets */
    yyjson_mut_doc *doc;           /* holds the arguments and configuration */
    struct tf_member member;       /* membership in the session */
    struct tf_secrets secrets;     /* values that no result may show */
    struct tf_operation op;        /* once the session is ready */
    struct tf_claim_check claim;   /* like op */
    bool is_running;               /* op is in progress */
    bool is_cancelled;             /* the dispatcher cancelled the call */
    bool is_aborted;               /* waiting only for the provider's exit reason */
    bool is_preview;               /* nothing is changed or stored */
};

static const char *const goals[] = {
    [TF_REFRESH] = "look", [TF_APPLY] = "apply", [TF_DELETE] = "delete", [TF_READ_DATA] = "read"};
static const char *const actions[] = {[TF_NOTHING] = "None",
                                      [TF_CREATE] = "Create",
                                      [TF_UPDATE] = "Update",
                                      [TF_REPLACE] = "Replace"};

/* ---- completion ---- */

static void finish(struct work *work, int code, struct tt_str message, struct tt_str result)
{
    TT_AUTO_BUF struct tt_buf redacted;
    tt_buf_init(&redacted, MESSAGE_SIZE_MAX);
    if (message.len > 0) {
        tf_secrets_add_results(&work->secrets, work->op.schema.type, work->op.state);
    }
    tf_secrets_redact(&work->secrets, message, &redacted);
    const struct tt_effect_end end = {.code = code,
                                      .message = message.len > 0 ? tt_buf_view(&redacted) : message,
                                      .result = result};
    tt_effect_done(work->call, &end);
    tt_list_remove(&work->throttled.link);
    tt_list_remove(&work->claim.link);
    tf_install_cancel(&work->install);
    if (work->member.session != NULL) {
        tf_session_leave(&work->member);
    }
    tt_arena_free(work->arena);
    tt_free(work);
}

/* Fails the call. In a preview, TT_EINVALID is reserved for arguments that the provider rejects. */
static void fail_call(struct work *work, const struct tt_err *err)
{
    bool is_inconclusive =
        work->is_preview && err->code == TT_EINVALID && !tf_operation_is_rejected(&work->op, err);
    finish(work, is_inconclusive ? TT_EUNAVAILABLE : err->code, tt_str_c(tt_err_cause(err)),
           TT_STR_NONE);
}

/* Encrypts the state for the next request: {version, private, secrets, state}. */
static int encrypt_state(struct work *work, struct tt_str *ret, struct tt_err *err)
{
    const struct tf_operation *op = &work->op;
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, TF_VALUE_SIZE_MAX);
    char *base64 = tt_arena_alloc(work->arena, tt_base64_encoded_size(op->private_bytes.len) + 1);
    yyjson_mut_val *retained = tf_secrets_retained(&work->secrets, op->state);
    if (base64 == NULL || retained == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the resource's state is too large");
    }
    size_t size = tt_base64_encode(op->private_bytes.ptr, op->private_bytes.len, base64);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_i64(&w, "version", op->schema.version);
    tt_json_str(&w, "private", tt_str(base64, size));
    tt_json_raw(&w, "secrets", TT_STR(""));
    tt_json_mut_write(&text, retained);
    tt_json_raw(&w, "state", TT_STR(""));
    tt_json_mut_write(&text, op->state);
    tt_json_object_end(&w);
    return tt_buf_ok(&text) ? tt_effect_seal(work->call, tt_buf_view(&text), ret, err)
                            : TT_FAIL(err, TT_ETOOLARGE, "the resource's state is too large");
}

/* Writes the member `key` if the operation uses a deprecated type or argument. */
static void write_warning(const struct tf_operation *op, struct tt_json_writer *w, const char *key,
                          const char *prefix)
{
    TT_AUTO_BUF struct tt_buf warning;
    tt_buf_init(&warning, HEAD_SIZE_MAX);
    tf_deprecations(&op->schema, op->arguments, &warning);
    const char *text =
        tt_arena_printf(op->arena, "%s%.*s", prefix, TT_STR_ARG(tt_buf_view(&warning)));
    if (warning.len > 0 && text != NULL) {
        tt_json_c(w, key, text);
    }
}

/* Writes the sensitive attributes, encrypted, with a version that changes when they do. */
static void write_sensitive(struct work *work, yyjson_mut_val *sensitive, struct tt_json_writer *w)
{
    yyjson_val *request = work->call->request;
    struct tt_str before = tt_json_get_str(request, "sensitive"), encrypted;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, SENSITIVE_SIZE_MAX);
    tt_json_mut_write(&text, sensitive);
    /* A data source works without an encryption key. */
    if (yyjson_mut_obj_size(sensitive) == 0 || !tt_buf_ok(&text) ||
        tt_effect_seal(work->call, tt_buf_view(&text), &encrypted, NULL) != TT_OK) {
        return;
    }
    bool is_same = before.len > 0 && tt_effect_unseal(work->call, before, &before, NULL) == TT_OK &&
                   tt_str_eq(before, tt_buf_view(&text));
    tt_json_str(w, "sensitive", encrypted);
    tt_json_i64(w, "sensitiveVersion", tt_json_get_i64(request, "sensitiveVersion", 0) + !is_same);
}

static void write_attributes(struct work *work, struct tt_json_writer *w)
{
    const struct tf_operation *op = &work->op;
    struct tf_attributes attributes;
    tf_secrets_add_results(&work->secrets, op->schema.type, op->state);
    if (tf_secrets_split(&work->secrets, op->schema.type, op->state,
                         yyjson_obj_get(work->call->request, "argumentSecrets"), &attributes)) {
        tt_json_raw(w, "attributes", TT_STR(""));
        tt_json_mut_write(w->buf, attributes.visible);
        write_sensitive(work, attributes.sensitive, w);
    }
}

/* Replaces the unknown values in `value` with TT_UNKNOWN. The document's depth bounds the
 * recursion. */
static void unmark_unknown(yyjson_mut_val *value)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (tf_is_unknown(value)) {
        (void)yyjson_mut_set_str(value, TT_UNKNOWN); /* fails only for NULL */
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        unmark_unknown(item);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        unmark_unknown(item);
    }
}

/* Writes the attributes that the planned action changes; a hidden one as unknown. Older providers
 * plan null for empty values that an update leaves as they are. */
static void write_planned_attributes(struct work *work, struct tt_json_writer *w)
{
    const struct tf_operation *op = &work->op;
    yyjson_mut_val *before = tf_reveal(op->doc, op->schema.type, op->state), *key, *item;
    yyjson_mut_val *after = tf_reveal(op->doc, op->schema.type, op->planned_values);
    yyjson_mut_val *changed = yyjson_mut_obj(op->doc);
    struct tf_attributes planned;
    size_t i, n;
    tf_secrets_add_results(&work->secrets, op->schema.type, op->state);
    tf_secrets_add_results(&work->secrets, op->schema.type, op->planned_values);
    bool ok = before != NULL && after != NULL && changed != NULL &&
              tf_secrets_split(&work->secrets, op->schema.type, op->planned_values,
                               yyjson_obj_get(work->call->request, "argumentSecrets"), &planned);
    yyjson_mut_obj_foreach(after, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (ok && !tt_json_equal(item, tt_json_member(before, name)) &&
            (op->action == TF_REPLACE || !yyjson_mut_is_null(item))) {
            yyjson_mut_val *visible = tt_json_member(planned.visible, name);
            ok =
                tt_json_put(op->doc, changed, name,
                            visible != NULL ? tt_json_copy(op->doc, visible) : tf_unknown(op->doc));
        }
    }
    w->buf->failed |= !ok;
    if (ok) {
        unmark_unknown(changed);
        tt_json_raw(w, "attributes", TT_STR(""));
        tt_json_mut_write(w->buf, changed);
    }
}

/* Writes the provider's plan in the format of model/stack/provider/plan.h. */
static void write_plan(struct work *work, struct tt_buf *buf)
{
    const struct tf_operation *op = &work->op;
    bool may_replace = yyjson_is_true(yyjson_obj_get(work->call->request, "mayReplace"));
    bool is_blocked = op->action == TF_REPLACE && !may_replace;
    TT_AUTO_BUF struct tt_buf why;
    struct tt_json_writer w;
    size_t i, n;
    yyjson_mut_val *name;
    tt_buf_init(&why, TT_EFFECT_RESULT_SIZE_MAX);
    yyjson_mut_arr_foreach(op->forces, i, n, name)
    {
        tt_buf_printf(&why, "%sspec.arguments.%.*s", i > 0 ? ", " : "",
                      TT_STR_ARG(tt_json_mut_str_of(name)));
    }
    tt_buf_c(&why, why.len == 0 ? "a partly created resource" : "");
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    if (is_blocked) {
        tt_json_bool(&w, "blocked", true);
        tt_buf_c(&why, " cannot be changed in place, and spec.replace is Never: the resource "
                       "remains unchanged");
    } else if (op->action == TF_REPLACE) {
        tt_json_c(&w, "action", "replace");
    }
    if (op->action == TF_REPLACE) {
        tt_json_str(&w, "why", tt_buf_view(&why));
    } else {
        write_warning(op, &w, "why", "warning: ");
    }
    if (op->action == TF_UPDATE || (op->action == TF_REPLACE && may_replace)) {
        write_planned_attributes(work, &w);
    }
    tt_json_object_end(&w);
}

/* Writes the result. `with_attributes` includes the visible attributes, which can be read again
 * later. */
static int write_result(struct work *work, bool with_attributes, struct tt_buf *buf,
                        struct tt_err *err)
{
    const struct tf_operation *op = &work->op;
    struct tt_json_writer w;
    struct tt_str encrypted = TT_STR("");
    bool exists = op->state != NULL && !yyjson_mut_is_null(op->state);
    int r = exists && op->goal != TF_READ_DATA ? encrypt_state(work, &encrypted, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    if (encrypted.len > 0) {
        tt_json_str(&w, "state", encrypted);
        tf_claim_write(&work->claim, op, &w);
    }
    if (exists && with_attributes) {
        write_attributes(work, &w);
    }
    if (op->changes != NULL) {
        tt_json_raw(&w, "changes", TT_STR(""));
        tt_json_mut_write(buf, op->changes);
    }
    if (op->forces != NULL) {
        tt_json_raw(&w, "forces", TT_STR(""));
        tt_json_mut_write(buf, op->forces);
    }
    if (op->derived != NULL) {
        tt_json_raw(&w, "arguments", TT_STR(""));
        tt_json_mut_write(buf, op->derived);
    }
    write_warning(op, &w, "warning", "");
    if (op->plans_values) {
        tt_json_raw(&w, "plan", TT_STR(""));
        write_plan(work, buf);
    }
    tt_json_c(&w, "action", actions[op->action]);
    tt_json_object_end(&w);
    return tt_buf_ok(buf)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the resource's state is too large to store");
}

static void report_preview(struct work *work)
{
    TT_AUTO_BUF struct tt_buf result;
    tt_buf_init(&result, TT_EFFECT_RESULT_SIZE_MAX);
    write_plan(work, &result);
    finish(work, tt_buf_ok(&result) ? TT_OK : TT_ETOOLARGE,
           tt_buf_ok(&result) ? TT_STR("") : TT_STR("the provider's plan is too large"),
           tt_buf_ok(&result) ? tt_buf_view(&result) : TT_STR_NONE);
}

static void report_outcome(struct work *work, const struct tt_err *why)
{
    TT_AUTO_BUF struct tt_buf result;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&result, TT_EFFECT_RESULT_SIZE_MAX);
    int r = write_result(work, true, &result, &err);
    if (r == TT_ETOOLARGE) {
        tt_buf_reset(&result);
        tt_err_init(&err);
        r = write_result(work, false, &result, &err);
    }
    if (r != TT_OK && work->op.is_applied) {
        /* The change was applied but its state cannot be stored, which is equivalent to a lost
         * response. */
        finish(work, TT_ETIMEOUT, tt_str_c(tt_err_cause(&err)), TT_STR_NONE);
    } else if (r != TT_OK) {
        fail_call(work, &err);
    } else {
        finish(work, why != NULL ? why->code : TT_OK,
               tt_str_c(why != NULL ? tt_err_cause(why) : ""), tt_buf_view(&result));
    }
}

static void done(struct tf_operation *op, const struct tt_err *err)
{
    struct work *work = op->ctx;
    struct tt_err own;
    work->is_running = false;
    struct tt_str exposed = tf_secrets_find(&work->secrets, op->derived);
    if (exposed.len > 0 && !op->is_applied && !op->is_lost) {
        tt_err_init(&own);
        TT_IGNORE(TT_FAIL(&own, TT_EINVALID,
                          "the imported argument %.*s contains the value of a Secret: provide it "
                          "with spec.argumentSecrets",
                          TT_STR_ARG(exposed)));
        fail_call(work, &own);
    } else if (err == NULL && work->is_preview) {
        report_preview(work);
    } else if (err == NULL || (op->is_applied && !op->is_lost)) {
        report_outcome(work, err);
    } else if (!op->is_lost) {
        fail_call(work, err);
    } else if (work->is_cancelled) {
        if (!work->is_preview) { /* a preview's timeout may be too short */
            tf_session_retire(work->member.session);
        }
        finish(work, op->is_applied ? TT_ETIMEOUT : TT_EUNAVAILABLE,
               TT_STR("the provider did not respond in time"), TT_STR_NONE);
    } else {
        work->is_aborted = true;
        tf_session_abort(&work->member);
    }
}

/* ---- describing ---- */

/* Writes definitions until one does not fit. A provider may have thousands, and the controller
 * requests the rest again. A failing type does not block the others. */
static void write_definitions(struct work *work, struct tt_json_writer *w, struct tt_buf *unusable)
{
    const struct tf_description *description = tf_session_description(work->member.session);
    size_t i, n;
    yyjson_val *item;
    yyjson_arr_foreach(yyjson_obj_get(work->call->request, "types"), i, n, item)
    {
        struct tt_err own;
        TT_AUTO_BUF struct tt_buf text;
        tt_err_init(&own);
        tt_buf_init(&text, DEFINITIONS_SIZE_MAX);
        int r = tf_definition_write(description, tt_json_str_of(item), &text, &own);
        if (r == TT_OK && text.len + w->buf->len > DEFINITIONS_SIZE_MAX + HEAD_SIZE_MAX) {
            return;
        }
        if (r == TT_OK) {
            tt_json_raw(w, NULL, tt_buf_view(&text));
        } else if (unusable->len < HEAD_SIZE_MAX / 4) {
            tt_buf_printf(unusable, "%s%s", unusable->len > 0 ? "; " : "", tt_err_cause(&own));
        }
    }
}

static void describe(struct work *work, const struct tt_err *rejection)
{
    TT_AUTO_BUF struct tt_buf result;
    struct tt_json_writer w;
    TT_AUTO_BUF struct tt_buf unusable;
    tt_buf_init(&unusable, HEAD_SIZE_MAX);
    tt_buf_init(&result, TT_EFFECT_RESULT_SIZE_MAX);
    tt_json_begin(&w, &result);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "types", tf_description_count(tf_session_description(work->member.session)));
    tt_json_array(&w, "definitions");
    write_definitions(work, &w, &unusable);
    tt_json_array_end(&w);
    if (unusable.len > 0) {
        tt_json_str(&w, "unusable", tt_buf_view(&unusable));
    }
    if (rejection != NULL) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, MESSAGE_SIZE_MAX);
        tf_secrets_redact(&work->secrets, tt_str_c(tt_err_cause(rejection)), &text);
        tt_json_str(&w, "problem", tt_buf_view(&text));
    }
    tt_json_object_end(&w);
    finish(work, tt_buf_ok(&result) ? TT_OK : TT_ETOOLARGE, TT_STR(""),
           tt_buf_ok(&result) ? tt_buf_view(&result) : TT_STR_NONE);
}

/* ---- arguments and state ---- */

/* Sets each listed `argument` from a key of a Secret. Only a Provider's Secrets can be in another
 * namespace. */
static int add_secrets(struct work *work, yyjson_val *list, yyjson_mut_val *to, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    struct tt_str own_ns = tt_json_get_str(work->call->request, "namespace"), text = TT_STR("");
    bool is_argument = list == yyjson_obj_get(work->call->request, "argumentSecrets");
    yyjson_arr_foreach(list, i, n, item)
    {
        struct tt_str ns = is_argument ? own_ns : tt_json_get_str(item, "namespace");
        struct tt_str argument = tt_json_get_str(item, "argument");
        int r =
            tt_effect_secret(work->call, ns.len > 0 ? ns : own_ns, tt_json_get_str(item, "secret"),
                             tt_json_get_str(item, "entry"), &text, err);
        if (r == TT_OK) {
            tf_secrets_add(&work->secrets, is_argument ? TF_FROM_ARGUMENT : TF_FROM_PROVIDER, text);
        } else if (r == TT_ENOTFOUND && is_argument && work->is_preview &&
                   work->op.state_json.len == 0) {
            text = TT_STR(TT_UNKNOWN); /* the same apply may create the Secret */
        } else {
            return r;
        }
        r = tf_argument_set(work->doc, to, argument, text, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int settings_of(struct work *work, yyjson_val *given, yyjson_val *secrets,
                       yyjson_mut_val **ret, struct tt_err *err)
{
    *ret = given != NULL ? yyjson_val_mut_copy(work->doc, given) : yyjson_mut_obj(work->doc);
    return *ret != NULL ? add_secrets(work, secrets, *ret, err)
                        : TT_FAIL(err, TT_ETOOLARGE, "the arguments exceed the size limit");
}

static int load_private(struct work *work, struct tt_str base64, struct tt_err *err)
{
    char *bytes = tt_arena_alloc(work->arena, base64.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(base64, bytes, base64.len) : -1;
    if (size < 0) {
        return TT_FAIL(err, TT_EINVALID, "cannot decode the resource's private state");
    }
    work->op.private_bytes = tt_str(bytes, (size_t)size);
    return TT_OK;
}

/* Loads a state exported from Terraform. Only the key "attributes" is required. */
static int load_imported_state(struct work *work, struct tt_str secret, struct tt_err *err)
{
    struct tt_str ns = tt_json_get_str(work->call->request, "namespace");
    struct tt_str version = TT_STR("0"), private_text = TT_STR("");
    int r =
        tt_effect_secret(work->call, ns, secret, TT_STR("attributes"), &work->op.state_json, err);
    if (r != TT_OK) {
        return r;
    }
    if (tt_effect_secret(work->call, ns, secret, TT_STR("schema_version"), &version, NULL) ==
            TT_ETOOLARGE ||
        tt_effect_secret(work->call, ns, secret, TT_STR("private"), &private_text, NULL) ==
            TT_ETOOLARGE) {
        return TT_TOO_LARGE(err, "the imported state");
    }
    return tt_str_to_i64(version, &work->op.state_version)
               ? load_private(work, private_text, err)
               : TT_FAIL(err, TT_EINVALID, "the imported schema_version is not a number");
}

static int load_stored_state(struct work *work, struct tt_str encrypted, struct tt_err *err)
{
    struct tt_str plain = TT_STR("");
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TF_VALUE_SIZE_MAX);
    int r = tt_effect_unseal(work->call, encrypted, &plain, err);
    if (r == TT_OK) {
        r = tt_json_read(work->arena, plain, &doc, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    tf_secrets_restore(&work->secrets, yyjson_obj_get(root, "secrets"));
    tt_json_write(&text, yyjson_obj_get(root, "state"));
    char *state = tt_buf_ok(&text) ? tt_arena_strndup(work->arena, text.ptr, text.len) : NULL;
    if (state == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the resource's state is too large");
    }
    work->op.state_json = tt_str(state, text.len);
    work->op.state_version = tt_json_get_i64(root, "version", 0);
    return load_private(work, tt_json_get_str(root, "private"), err);
}

/* Loads the prior state. An apply without a stored state is a create, because the preceding refresh
 * found nothing. */
static int load_state(struct work *work, struct tt_err *err)
{
    struct tt_str encrypted = tt_json_get_str(work->call->request, "state");
    struct tt_str foreign = tt_json_get_str(work->call->request, "importSecret");
    if (encrypted.len > 0) {
        return load_stored_state(work, encrypted, err);
    }
    return foreign.len > 0 && work->op.goal != TF_APPLY ? load_imported_state(work, foreign, err)
                                                        : TT_OK;
}

/* ---- starting ---- */

static int check_read(struct tf_operation *op, yyjson_mut_val *prior, struct tt_err *err)
{
    return tf_claim_check(&((struct work *)op->ctx)->claim, op, prior, err);
}

static int start_operation(struct work *work, struct tt_err *err)
{
    yyjson_val *request = work->call->request;
    struct tt_str goal = tt_json_get_str(request, "do");
    struct tf_operation *op = &work->op;
    *op = (struct tf_operation){
        .session = work->member.session,
        .arena = work->arena,
        .cpu = work->effector->base.cpu->share,
        .account = work->throttled.account,
        .type_name = tt_json_get_str(request, "type"),
        .derives_arguments = yyjson_obj_get(request, "arguments") == NULL &&
                             (yyjson_obj_get(request, "import") != NULL ||
                              yyjson_obj_get(request, "importSecret") != NULL),
        .import = tt_json_get_str(request, "import"),
        .plans_values = work->is_preview || yyjson_obj_get(request, "proposal") != NULL,
        .is_tainted = tt_json_get_str(request, "flaw").len > 0,
        .verifies_identity = resource_needs_verification(work->call),
        .ignores_drift = yyjson_is_true(tt_json_get(request, "verify.ignoreDrift")),
        .done = done,
        .check_read = check_read,
        .ctx = work};
    for (size_t i = 0; i < sizeof goals / sizeof goals[0]; i++) {
        op->goal = tt_str_eq_c(goal, goals[i]) ? (enum tf_goal)i : op->goal;
    }
    work->secrets.has_user_input = true;
    tf_claim_begin(&work->claim, &work->effector->creates, work->call);
    int r = load_state(work, err);
    if (r == TT_OK && op->goal == TF_APPLY) { /* create nothing whose state cannot be encrypted */
        struct tt_str unused;
        r = tt_effect_seal(work->call, TT_STR("{}"), &unused, err);
    }
    if (r == TT_OK && op->goal != TF_DELETE) { /* delete needs none, and Secrets may be deleted */
        r = settings_of(work, yyjson_obj_get(request, "arguments"),
                        yyjson_obj_get(request, "argumentSecrets"), &op->arguments, err);
    }
    if (r == TT_OK && op->plans_values) {
        tf_mark_unknown(op->arguments);
    }
    if (r == TT_OK) {
        r = tf_operation_start(op, err);
    }
    work->is_running = r == TT_OK;
    return r;
}

static void ready(struct tf_member *member, const struct tt_err *problem)
{
    struct work *work = TT_CONTAINER_OF(member, struct work, member);
    TT_CRASH_SCOPE(work->call->crash_context);
    struct tt_cpu_share *cpu = work->effector->base.cpu->share;
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, work->throttled.account);
    struct tt_err err;
    tt_err_init(&err);
    if (work->is_aborted) {
        finish(work, work->op.is_applied ? TT_ETIMEOUT : problem->code,
               tt_str_c(tt_err_cause(problem)), TT_STR_NONE);
    } else if (tt_str_eq_c(tt_json_get_str(work->call->request, "do"), "describe") &&
               tf_session_description(member->session) != NULL) {
        describe(work, problem);
    } else if (problem != NULL) {
        fail_call(work, problem);
    } else if (start_operation(work, &err) != TT_OK) {
        fail_call(work, &err);
    }
    tt_cpu_share_end(cpu, step);
}

/* Joins the session of the request's Provider. */
static int join(struct work *work, struct tf_launch launch, struct tt_err *err)
{
    const struct terraform_effector *self = work->effector;
    yyjson_val *provider = yyjson_obj_get(work->call->request, "provider");
    yyjson_mut_val *settings = NULL;
    struct tf_session_config config = {.launch = launch,
                                       .crash_context = work->call->shared_crash_context,
                                       .provider = tt_json_get_str(work->call->request, "by"),
                                       .ns = tt_json_get_str(work->call->request, "namespace")};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TF_VALUE_SIZE_MAX);
    const struct tf_launch_source source = {self->options, self->token_file, work->call,
                                            work->arena};
    tf_launch_isolate(&source, &config);
    if (!tf_host_admit(self->host, &config)) {
        tf_throttle_defer(&work->effector->throttle, &work->throttled);
        return TT_OK;
    }
    int r = tf_launch_prepare(&source, &config.launch, err);
    if (r == TT_OK) {
        r = settings_of(work, yyjson_obj_get(provider, "configuration"),
                        yyjson_obj_get(provider, "secrets"), &settings, err);
    }
    if (r != TT_OK) {
        return r;
    }
    tt_json_mut_write(&text, settings);
    config.settings = tt_buf_view(&text);
    return tt_buf_ok(&text) ? tf_session_join(self->host, &config, &work->member, err)
                            : TT_FAIL(err, TT_ETOOLARGE, "the configuration is too large");
}

static void on_installed(struct tf_install *install, const struct tf_installed *installed,
                         const struct tt_err *problem)
{
    struct work *work = TT_CONTAINER_OF(install, struct work, install);
    TT_CRASH_SCOPE(work->call->crash_context);
    const char *dir = work->effector->dir;
    struct tt_err err;
    tt_err_init(&err);
    if (problem != NULL) {
        fail_call(work, problem);
    } else if (tt_str_eq_c(tt_json_get_str(work->call->request, "do"), "install")) {
        finish(work, TT_OK, TT_STR(""), tt_str_c(installed->lock));
    } else {
        TT_AUTO_FREE char *profile =
            dir != NULL ? tt_xasprintf("%s/%s.sandbox", dir, installed->address) : tt_xstrdup("");
        const struct tf_launch launch = {
            .path = installed->path, .sha256 = tt_str_c(installed->sha256), .profile = profile};
        if (join(work, launch, &err) != TT_OK) {
            fail_call(work, &err);
        }
    }
}

/* Finds or installs the executable of the request's Provider, and then joins its session. */
static int locate(struct work *work, struct tt_err *err)
{
    yyjson_val *provider = yyjson_obj_get(work->call->request, "provider");
    struct tf_launch launch = {.sha256 = tt_json_get_str(provider, "sha256")};
    if (yyjson_obj_get(provider, "source") != NULL) {
        TT_CRASH_SCOPE(work->call->shared_crash_context);
        tf_install_start(work->effector->installer, provider, &work->install);
        return TT_OK;
    }
    int r = tt_installed_find(work->effector->dir, tt_json_get_str(provider, "program"),
                              work->arena, &launch.path, err);
    return r != TT_OK ? r : join(work, launch, err);
}

/* Reports whether the call must fail because its result, which is stored regardless of the store's
 * limits, would add to an excess. Delaying it instead would block the deletion of its object. */
static bool lacks_room(const struct work *work)
{
    const struct tt_effect_call *call = work->call;
    return !work->is_preview && work->throttled.account != TT_CPU_EXEMPT &&
           !tt_str_eq_c(tt_json_get_str(call->request, "do"), "delete") &&
           !tt_effect_has_room(call->config->store, call->ns);
}

static void start_work(struct tf_throttled *throttled)
{
    struct work *work = TT_CONTAINER_OF(throttled, struct work, throttled);
    TT_CRASH_SCOPE(work->call->crash_context);
    struct tt_err err;
    tt_err_init(&err);
    if (lacks_room(work)) {
        finish(work, TT_ENOSPACE,
               TT_STR("the provider was not called, because the namespace or the store has "
                      "exceeded its size limit; delete objects or raise the limit"),
               TT_STR_NONE);
    } else if (locate(work, &err) != TT_OK) {
        fail_call(work, &err);
    }
}

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct terraform_effector *self = TT_CONTAINER_OF(base, struct terraform_effector, base);
    struct work *work = TT_NEW(struct work);
    struct tt_str ns = tt_json_get_str(call->request, "namespace"); /* empty for a Provider */
    work->throttled = (struct tf_throttled){
        .account = ns.len > 0 ? tt_cpu_account(ns) : TT_CPU_EXEMPT, .start = start_work};
    tt_list_init(&work->throttled.link);
    call->work = work;
    work->call = call;
    work->is_preview = tt_str_eq_c(tt_json_get_str(call->request, "do"), "preview");
    work->effector = self;
    work->install.done = on_installed;
    tt_list_init(&work->install.link);
    tt_list_init(&work->claim.link);
    work->member.ready = ready;
    work->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(work->arena);
    work->doc = tt_json_new(work->arena);
    work->secrets.doc = work->doc;
    if (resource_create_was_interrupted(call)) {
        finish(work, TT_ETIMEOUT, TT_STR("a server stopped while the resource was being created"),
               TT_STR_NONE);
    } else {
        tf_throttle_submit(&self->throttle, call->config->clock, &work->throttled);
    }
}

static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    work->is_cancelled = true;
    if (work->is_running) {
        tf_operation_cancel(&work->op);
    } else if (!work->is_aborted) {
        finish(work, TT_EUNAVAILABLE, TT_STR("the provider was not ready in time"), TT_STR_NONE);
    }
}

static void open_effector(struct tt_effector *base)
{
    struct terraform_effector *self = TT_CONTAINER_OF(base, struct terraform_effector, base);
    tf_throttle_open(&self->throttle, base->loop, base->cpu->share);
    self->host = tf_host_new(base->loop, self->sandbox, self->memory_size);
    self->installer = tf_installer_new(base->loop, self->options, self->data_dir);
}

static void close_effector(struct tt_effector *base)
{
    struct terraform_effector *self = TT_CONTAINER_OF(base, struct terraform_effector, base);
    tf_installer_close(self->installer);
    tf_host_close(self->host);
    tf_throttle_close(&self->throttle);
}

struct tt_effector *tt_terraform_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct terraform_effector *self = TT_NEW(struct terraform_effector);
    self->dir = env->providers_dir;
    self->sandbox = env->sandbox;
    self->memory_size = env->memory;
    self->data_dir = env->data_dir;
    self->options = env->install;
    tt_list_init(&self->creates);
    tt_uuid_v4(self->token_file);
    self->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = STARTS_PER_S,
                                      .keeps_results = true,
                                      .shared_owner = {.controller = "provider", .key_path = "by"},
                                      .open = open_effector,
                                      .start = start,
                                      .cancel = cancel,
                                      .preview_group = TF_GROUP,
                                      .prepare_preview = resource_preview,
                                      .close = close_effector};
    return &self->base;
}
