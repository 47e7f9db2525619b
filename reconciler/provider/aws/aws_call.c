/* The effector that calls one operation of any AWS service (lib/aws).
 *
 *   [sts:AssumeRole →] the operation → done
 *
 * It sends each request once, because the workflow's Retry rules decide about repetitions. A new
 * leader does repeat an unfinished call; the operation's idempotency token, if it has one, is the
 * effect's. The model is loaded for the request and again for the response, so that a call in
 * flight holds little memory. */
#include "base/clock.h"
#include "base/egress.h"
#include "lib/aws/aws.h"
#include "lib/json/build.h"
#include "reconciler/provider/aws/aws_account.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/web_effector.h"

enum {
    RUNNING_MAX = 256,
    SHARE_MAX = 64,
    STARTS_PER_S = 500,
    RESPONSE_SIZE_MAX = 1 << 20, /* XML is larger than the result that it becomes */
    /* A slow response holds its reservation, so namespaces have shares of this total. */
    RESPONSES_SIZE_MAX = 2 * SHARE_MAX * RESPONSE_SIZE_MAX,
    BODY_SIZE_MAX = 2 << 20,
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 24 << 20,
    SESSION_NAME_SIZE_MAX = 64,
};

struct work {
    struct tt_web_effector *self; /* borrowed */
    struct tt_effect_call *call;  /* the dispatcher's, until tt_effect_done */
    yyjson_val *input;            /* of the effect's request */
    struct aws_account account;
    struct tt_web_call *web; /* the request in flight */
    struct tt_buf body;      /* of that request */
    bool is_assuming;        /* that request is sts:AssumeRole */
    bool is_cancelled;
};

static void finish(struct work *work, int code, yyjson_mut_val *result, struct tt_str message)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    if (result != NULL) {
        tt_json_mut_write(&text, result);
    }
    bool fits = tt_buf_ok(&text) && (code != TT_OK || result != NULL);
    const struct tt_effect_end end = {
        .code = fits ? code : TT_ETOOLARGE,
        .result = fits ? tt_buf_view(&text) : TT_STR(""),
        .message = fits ? message : TT_STR("the result exceeds the size limit")};
    tt_effect_done(work->call, &end);
    tt_buf_fini(&work->body);
    tt_free(work);
}

static bool has_style(const struct work *work, const char *style)
{
    return !work->is_assuming && tt_str_eq_c(tt_json_get_str(work->input, "style"), style);
}

static int open_operation(const struct work *work, struct tt_arena *scratch,
                          struct tt_aws_operation *ret_operation, struct tt_err *err)
{
    bool is_sts = work->is_assuming;
    int r = tt_aws_operation_open(
        scratch, is_sts ? TT_STR("sts") : tt_json_get_str(work->input, "service"),
        is_sts ? TT_STR("AssumeRole") : tt_json_get_str(work->input, "operation"), ret_operation,
        err);
    ret_operation->style = has_style(work, "sdk")        ? TT_AWS_STYLE_SDK
                           : has_style(work, "jsonBody") ? TT_AWS_STYLE_JSON_BODY
                                                         : TT_AWS_STYLE_OPTIMIZED;
    return r == TT_ENOTFOUND ? TT_EINVALID : r;
}

/* Ends a call that has no usable response. The result names the error as Step Functions does. */
static void fail(struct work *work, int code, const char *why)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_aws_operation operation = {.title = TT_STR("")};
    yyjson_mut_doc *doc = tt_json_new(scratch);
    work->is_assuming = false;
    if (open_operation(work, scratch, &operation, NULL) != TT_OK) {
        operation.title = tt_json_get_str(work->input, "service");
    }
    finish(work, code,
           TT_JSON_BUILD(doc, "{service: %, exception: %, message: %}", TT_IN(operation.title),
                         TT_IN("SdkClientException"),
                         TT_IN(tt_aws_bytes_value(scratch, doc, tt_str_c(why), false))),
           tt_str_c(why));
}

/* ---- requests ---- */

/* Where a request goes, and how it is signed. */
struct target {
    struct tt_str endpoint;
    struct tt_str region, service; /* of the signature; service "": unsigned */
};

/* The workflow chooses the host of an API, so the operator must allow it. */
static int prepare_gateway(const struct work *work, struct tt_arena *scratch,
                           struct tt_aws_request *request, struct target *target,
                           struct tt_err *err)
{
    yyjson_val *parameters = yyjson_obj_get(work->input, "parameters");
    struct tt_str host = tt_json_get_str(parameters, "ApiEndpoint");
    struct tt_str auth = tt_json_get_str(parameters, "AuthType");
    target->endpoint = tt_str_c(tt_arena_printf(scratch, "https://%.*s", TT_STR_ARG(host)));
    if (host.len == 0 || tt_egress_host(target->endpoint).len != host.len) {
        return TT_FAIL(err, TT_EINVALID, "the field \"ApiEndpoint\" must be a host name");
    }
    if (!tt_egress_allows(target->endpoint, work->self->hosts)) {
        return TT_FAIL(
            err, TT_EFORBIDDEN,
            "calls to %.*s are not allowed: add the host to the servers' --egress option",
            TT_STR_ARG(target->endpoint));
    }
    ptrdiff_t at = tt_str_find_str(host, TT_STR(".execute-api."));
    struct tt_str rest = tt_str_skip(host, (size_t)at + sizeof ".execute-api." - 1);
    if (at >= 0) {
        (void)tt_str_cut(&rest, '.', &target->region);
    }
    bool is_signed = auth.len > 0 && !tt_str_eq_c(auth, "NO_AUTH");
    target->service = is_signed ? TT_STR("execute-api") : TT_STR("");
    return tt_aws_gateway_request(scratch, parameters, request, err);
}

/* Returns the parameters of sts:AssumeRole. CloudTrail shows the session's name. */
static yyjson_val *role_parameters(const struct work *work, struct tt_arena *scratch)
{
    yyjson_mut_doc *doc = tt_json_new(scratch);
    yyjson_alc alc;
    struct tt_str name =
        tt_str_c(tt_arena_printf(scratch, "tutti-%.*s", TT_STR_ARG(work->call->ns)));
    tt_json_alc(scratch, &alc);
    return yyjson_doc_get_root(yyjson_mut_val_imut_copy(
        TT_JSON_BUILD(doc, "{RoleArn: %, RoleSessionName: %, DurationSeconds: %}",
                      TT_IN(tt_json_get_str(work->call->request, "roleArn")),
                      TT_IN(tt_str_head(name, SESSION_NAME_SIZE_MAX)), TT_IN("900")),
        &alc));
}

static int prepare_operation(const struct work *work, struct tt_arena *scratch,
                             struct tt_aws_request *request, struct target *target,
                             struct tt_err *err)
{
    struct tt_aws_operation operation;
    yyjson_val *parameters = work->is_assuming ? role_parameters(work, scratch)
                                               : yyjson_obj_get(work->input, "parameters");
    int r = open_operation(work, scratch, &operation, err);
    if (r == TT_OK) {
        r = tt_aws_request_build(&operation, parameters, work->call->token, request, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str own = tt_aws_endpoint(&operation, request, &target->region);
    target->endpoint = work->account.endpoint.len > 0 ? work->account.endpoint : own;
    target->endpoint.len -= tt_str_ends(target->endpoint, TT_STR("/"));
    target->service = operation.signing_name;
    return TT_OK;
}

static void done(void *ctx, const struct tt_web_result *end);

static int send_request(struct work *work, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    const struct aws_account *account = &work->account;
    struct tt_aws_request request = {0};
    struct tt_web_header headers[TT_AWS_HEADERS_MAX];
    struct target target = {.region = account->region};
    int r = has_style(work, "gateway") ? prepare_gateway(work, scratch, &request, &target, err)
                                       : prepare_operation(work, scratch, &request, &target, err);
    const struct tt_aws_signer signer = {account->key_id,  account->key,
                                         account->session, target.region,
                                         target.service,   tt_clock_wall_ms(tt_clock_real())};
    if (r == TT_OK && target.service.len > 0) {
        r = tt_aws_sign(scratch, &signer, target.endpoint, &request, err);
    }
    if (r != TT_OK) {
        return r;
    }
    for (size_t i = 0; i < request.header_count; i++) {
        headers[i] = (struct tt_web_header){request.headers[i].name, request.headers[i].value};
    }
    tt_buf_reset(&work->body);
    tt_buf_str(&work->body, request.body);
    const struct tt_web_request web = {
        .method = request.method,
        .url = tt_str_c(tt_arena_printf(scratch, "%.*s%.*s%s%.*s", TT_STR_ARG(target.endpoint),
                                        TT_STR_ARG(request.path), request.query.len > 0 ? "?" : "",
                                        TT_STR_ARG(request.query))),
        .headers = headers,
        .header_count = request.header_count,
        .body = tt_buf_view(&work->body),
        .ca_pem = account->ca_pem,
        .tenant = work->call->ns,
        .response_size_max = RESPONSE_SIZE_MAX,
        .allows_plain = tt_egress_is_plain(target.endpoint), /* the allowlist has permitted it */
        .keeps_path = true,
        .done = done,
        .ctx = work};
    return tt_buf_ok(&work->body) ? tt_web_start(work->self->client, &web, &work->web, err)
                                  : TT_TOO_LARGE(err, "the request");
}

static void send_or_fail(struct work *work)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = send_request(work, &err);
    if (r != TT_OK) {
        fail(work, r, tt_err_cause(&err));
    }
}

/* ---- responses ---- */

static struct tt_str keep(const struct work *work, yyjson_mut_val *result, const char *path)
{
    struct tt_str text = tt_json_mut_get_text(result, path);
    return tt_str_c(tt_arena_strndup(work->call->arena, text.ptr, text.len));
}

/* Continues with the role's credentials. */
static void assumed(struct work *work, yyjson_mut_val *result)
{
    struct aws_account *account = &work->account;
    int64_t status = tt_json_mut_get_i64(result, "status", 0);
    account->key_id = keep(work, result, "output.Credentials.AccessKeyId");
    account->key = keep(work, result, "output.Credentials.SecretAccessKey");
    account->session = keep(work, result, "output.Credentials.SessionToken");
    work->is_assuming = false;
    if (account->key_id.len > 0 && account->key.len > 0) {
        send_or_fail(work);
        return;
    }
    bool is_busy = status >= 500 || tt_str_eq_c(tt_json_mut_get_str(result, "code"), "Throttling");
    TT_AUTO_FREE char *why =
        tt_xasprintf("cannot assume the role %.*s: %.*s",
                     TT_STR_ARG(tt_json_get_str(work->call->request, "roleArn")),
                     TT_STR_ARG(tt_json_mut_get_text(result, "message")));
    fail(work, is_busy ? TT_EUNAVAILABLE : TT_EFORBIDDEN, why);
}

static bool add_headers(struct tt_arena *scratch, yyjson_mut_doc *doc, yyjson_mut_val *result,
                        const struct tt_aws_response *response)
{
    yyjson_mut_val *all = yyjson_mut_obj(doc);
    for (size_t i = 0; i < response->header_count; i++) {
        const struct tt_aws_header *header = &response->headers[i];
        if (!yyjson_mut_obj_put(all, tt_aws_bytes_value(scratch, doc, header->name, false),
                                tt_aws_bytes_value(scratch, doc, header->value, false))) {
            return false;
        }
    }
    return tt_json_put(doc, result, TT_STR("headers"), all);
}

/* Redacts the session token from decoded strings, because the response may have escaped it. The
 * caller has checked the depth. */
static void redact_decoded(const struct aws_account *account, struct tt_arena *arena,
                           yyjson_mut_val *value)
{
    struct tt_str text = tt_json_mut_str_of(value);
    yyjson_mut_val *key, *item;
    size_t i, n;
    if (text.len > 0 && tt_str_find_str(text, account->session) >= 0) {
        text = aws_account_redact(account, arena, text);
        (void)yyjson_mut_set_strn(value, text.ptr, text.len); /* it is a string */
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        redact_decoded(account, arena, item);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        redact_decoded(account, arena, item);
    }
}

static int read_response(const struct work *work, struct tt_arena *scratch,
                         const struct tt_web_result *end, yyjson_mut_val **ret_result,
                         struct tt_err *err)
{
    struct tt_web_header received[TT_AWS_HEADERS_MAX];
    struct tt_aws_header headers[TT_AWS_HEADERS_MAX];
    struct tt_aws_operation operation;
    const struct tt_aws_response response = {
        end->status, headers, tt_web_headers(end, received, TT_AWS_HEADERS_MAX),
        aws_account_redact(&work->account, scratch, end->body)};
    yyjson_mut_doc *doc = tt_json_new(scratch);
    for (size_t i = 0; i < response.header_count; i++) {
        headers[i] = (struct tt_aws_header){
            received[i].name, aws_account_redact(&work->account, scratch, received[i].value)};
    }
    int r = TT_OK;
    if (has_style(work, "gateway")) {
        *ret_result = TT_JSON_BUILD(doc, "{status: %, output: %}", TT_IN((int64_t)end->status),
                                    TT_IN(tt_aws_bytes_value(scratch, doc, response.body, true)));
    } else {
        r = open_operation(work, scratch, &operation, err);
        if (r == TT_OK) {
            r = tt_aws_response_read(&operation, &response, doc, ret_result, err);
        }
    }
    if (r != TT_OK) {
        return r;
    }
    /* The effect's row, which adds two levels, must stay readable. */
    return *ret_result != NULL &&
                   (has_style(work, "sdk") || add_headers(scratch, doc, *ret_result, &response))
               ? tt_json_check(TT_JSON_BUILD(doc, "[[%]]", TT_IN(*ret_result)), SIZE_MAX, err)
               : TT_TOO_LARGE(err, "the response");
}

static void done(void *ctx, const struct tt_web_result *end)
{
    struct work *work = ctx;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_mut_val *result = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (work->is_assuming) {
        tt_arena_hold_secret(scratch);
    }
    if (work->is_cancelled) {
        fail(work, TT_ETIMEOUT, "no response arrived in time");
        return;
    }
    if (end->code != TT_OK) {
        fail(work, end->is_too_large ? TT_ETOOLARGE : end->code, end->message);
        return;
    }
    int r = read_response(work, scratch, end, &result, &err);
    if (r == TT_OK && work->account.session.len > 0) {
        redact_decoded(&work->account, scratch, result);
    }
    if (r != TT_OK) {
        fail(work, r, tt_err_cause(&err));
    } else if (work->is_assuming) {
        assumed(work, result);
    } else {
        finish(work, TT_OK, result, TT_STR(""));
    }
}

/* ---- the effector ---- */

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct work *work = TT_NEW(struct work);
    struct tt_err err;
    tt_err_init(&err);
    call->work = work;
    work->self = TT_CONTAINER_OF(base, struct tt_web_effector, base);
    work->call = call;
    work->input = yyjson_obj_get(call->request, "input");
    work->is_assuming = tt_json_get_str(call->request, "roleArn").len > 0;
    tt_buf_init(&work->body, BODY_SIZE_MAX);
    if (aws_account_read(call, work->self->hosts, &work->account, &err) != TT_OK) {
        fail(work, TT_EFORBIDDEN, tt_err_cause(&err));
        return;
    }
    send_or_fail(work);
}

static void cancel(struct tt_effector *base, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)base;
    work->is_cancelled = true;
    tt_web_cancel(work->web);
}

struct tt_effector *tt_aws_call_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct tt_web_effector *self = TT_NEW(struct tt_web_effector);
    self->hosts = env->egress_hosts;
    self->limits =
        (struct tt_web_limits){.calls_max = RUNNING_MAX, .responses_size_max = RESPONSES_SIZE_MAX};
    self->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = STARTS_PER_S,
                                      .waits_for_room = true,
                                      .is_cpu_metered = true,
                                      .open = tt_web_effector_open,
                                      .start = start,
                                      .cancel = cancel,
                                      .close = tt_web_effector_close};
    return &self->base;
}
