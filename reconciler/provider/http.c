/* The HTTP effector sends one request of a workflow task to a host that the operator allows.
 *
 * The request has the fields of Step Functions' `http:invoke`. Workflow authors choose the URL, so
 * the host is checked against a list that only the operator can change; lib/curl handles TLS and
 * forbidden addresses. Credentials are read from a Secret in the workflow's namespace and are not
 * stored elsewhere, so they are redacted from a response that repeats them. Functions use a
 * separate effect class, because they may run for many minutes. */
#include <ctype.h>

#include "base/egress.h"
#include "base/json.h"
#include "lib/curl/client.h"
#include "lib/redact/redact.h"
#include "model/kinds/workflow/resource.h"
#include "reconciler/provider/form.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/web_effector.h"

enum {
    RUNNING_MAX = 256,
    SHARE_MAX = 64,
    STARTS_PER_S = 1000,
    RESPONSE_SIZE_MAX = 256 << 10, /* the payload limit */
    RESPONSES_SIZE_MAX = 32 << 20, /* total of all responses being read */
    RESPONSE_HEADERS_MAX = 256,
    URL_SIZE_MAX = 8 << 10,
    BODY_SIZE_MAX = TT_EFFECT_REQUEST_SIZE_MAX, /* the body is part of the effect's request */
    SCRATCH_CHUNK = 16 << 10,
    SCRATCH_MAX = 8 << 20, /* memory for parsing a response as JSON */
};

struct work {
    struct tt_effect_call *call; /* the dispatcher's, until tt_effect_done */
    struct tt_web_call *request; /* while in flight */
    struct tt_buf url, body;     /* of the request */
    struct tt_str user, secret;  /* the credentials, in the call's arena; may be empty */
};

/* ---- completion ---- */

static void finish(struct work *work, const struct tt_effect_end *end)
{
    struct tt_effect_call *call = work->call;
    tt_effect_done(call, end);
    tt_buf_fini(&work->url);
    tt_buf_fini(&work->body);
    tt_free(work);
}

/* Writes the response headers as lists of values under lowercase names. */
static void write_headers(struct tt_json_writer *w, struct tt_arena *arena,
                          yyjson_mut_val *credentials, const struct tt_web_result *end)
{
    struct tt_web_header headers[RESPONSE_HEADERS_MAX];
    size_t count = end->code == TT_OK ? tt_web_headers(end, headers, RESPONSE_HEADERS_MAX) : 0;
    for (size_t i = 0; i < count; i++) {
        headers[i].value = tt_redact_text(arena, credentials, headers[i].value);
        if (headers[i].name.len >= TT_REDACT_SUBSTRING_SIZE_MIN) {
            headers[i].name = tt_redact_text(arena, credentials, headers[i].name);
        }
    }
    tt_json_object(w, "Headers");
    for (size_t i = 0; i < count; i++) {
        struct tt_str name = headers[i].name;
        char *lower = name.len > 0 ? tt_arena_strndup(arena, name.ptr, name.len) : NULL;
        if (lower == NULL || !tt_utf8_valid(name)) {
            continue;
        }
        for (size_t c = 0; c < name.len; c++) {
            lower[c] = (char)tolower((unsigned char)lower[c]);
        }
        tt_json_array(w, lower);
        for (size_t j = i; j < count; j++) {
            if (tt_str_eq_nocase(headers[j].name, name)) {
                tt_json_str(w, NULL, headers[j].value);
                headers[j].name = TT_STR(""); /* written */
            }
        }
        tt_json_array_end(w);
    }
    tt_json_object_end(w);
}

/* Builds the result as Step Functions does: a JSON body becomes a value, any other body a
 * string. */
static void done(void *ctx, const struct tt_web_result *end)
{
    struct work *work = ctx;
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO(tt_arena) secrets = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(secrets);
    yyjson_mut_val *credentials =
        tt_redact_credentials(secrets, work->user, work->secret, end->status >= 300);
    if (credentials == NULL) {
        finish(work, &(struct tt_effect_end){.code = TT_ETOOLARGE,
                                             .message = TT_STR("the credentials are too large")});
        return;
    }
    struct tt_json_writer w;
    yyjson_doc *doc = NULL;
    bool is_json = end->code == TT_OK && end->body.len > 0 &&
                   tt_json_read(scratch, end->body, &doc, NULL) == TT_OK;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "StatusCode", end->status);
    write_headers(&w, scratch, credentials, end);
    if (is_json) {
        tt_redact_json(scratch, credentials, yyjson_doc_get_root(doc));
        tt_json_raw(&w, "ResponseBody", TT_STR(""));
        tt_json_write(&text, yyjson_doc_get_root(doc));
    } else {
        tt_json_str(&w, "ResponseBody", tt_redact_text(scratch, credentials, end->body));
    }
    tt_json_object_end(&w);
    const struct tt_effect_end outcome = {
        .code = end->is_too_large || (end->code == TT_OK && !tt_buf_ok(&text)) ? TT_ETOOLARGE
                                                                               : end->code,
        .result = end->code == TT_OK && tt_buf_ok(&text) ? tt_buf_view(&text) : TT_STR_NONE,
        .message = tt_redact_text(scratch, credentials,
                                  tt_str_c(end->message != NULL ? end->message : ""))};
    finish(work, &outcome);
}

/* ---- the request ---- */

/* Returns a string unchanged, and any other value as JSON. */
static struct tt_str text_of(struct tt_arena *arena, yyjson_val *value)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    if (yyjson_is_str(value)) {
        return tt_json_str_of(value);
    }
    tt_buf_init(&text, BODY_SIZE_MAX);
    tt_json_write(&text, value);
    char *copy = tt_buf_ok(&text) ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
    return tt_str(copy, copy != NULL ? text.len : 0);
}

static bool is_form(yyjson_val *input)
{
    return tt_str_eq_c(tt_json_get_str(input, "Transform.RequestBodyEncoding"), "URL_ENCODED");
}

/* Writes the body. With isJson, a string is JSON-encoded too. */
static int write_body(struct work *work, yyjson_val *input, struct tt_err *err)
{
    yyjson_val *body = yyjson_obj_get(input, "RequestBody");
    if (body == NULL) {
        return TT_OK;
    }
    if (is_form(input) && yyjson_is_obj(body)) {
        form_write(&work->body, body,
                   tt_json_get_str(input, "Transform.RequestEncodingOptions.ArrayFormat"));
    } else if (is_form(input) && !yyjson_is_str(body)) {
        return TT_FAIL(err, TT_EINVALID, "a URL_ENCODED RequestBody must be an object or a string");
    } else if (yyjson_is_true(yyjson_obj_get(work->call->request, "isJson"))) {
        tt_json_write(&work->body, body);
    } else {
        tt_buf_str(&work->body, text_of(work->call->arena, body));
    }
    return TT_OK;
}

static void write_url(struct work *work, yyjson_val *input)
{
    struct tt_str url = tt_json_get_str(input, "ApiEndpoint");
    yyjson_val *query = yyjson_obj_get(input, "QueryParameters");
    tt_buf_str(&work->url, url);
    if (yyjson_get_len(query) == 0) {
        return;
    }
    tt_buf_char(&work->url, tt_str_find(url, '?') >= 0 ? '&' : '?');
    if (yyjson_is_str(query)) {
        tt_buf_str(&work->url, tt_json_str_of(query));
    } else {
        form_write(&work->url, query, TT_STR("REPEAT"));
    }
}

/* Fills `headers`, with one entry for each item of a list. Returns their number, which exceeds
 * TT_WEB_HEADERS_MAX if there are too many. */
static size_t read_headers(struct work *work, yyjson_val *input,
                           struct tt_web_header headers[TT_WEB_HEADERS_MAX + 1])
{
    size_t i, count, taken = 0;
    yyjson_val *key, *value;
    bool has_type = work->body.len == 0;
    yyjson_obj_foreach(yyjson_obj_get(input, "Headers"), i, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        bool is_list = yyjson_is_arr(value);
        size_t value_count = is_list ? yyjson_arr_size(value) : 1;
        for (size_t v = 0; v < value_count && taken <= TT_WEB_HEADERS_MAX; v++) {
            yyjson_val *each = is_list ? yyjson_arr_get(value, v) : value;
            headers[taken++] = (struct tt_web_header){name, text_of(work->call->arena, each)};
        }
        has_type = has_type || tt_str_eq_nocase(name, TT_STR("content-type"));
    }
    if (!has_type && taken <= TT_WEB_HEADERS_MAX) {
        const char *type =
            is_form(input) ? "application/x-www-form-urlencoded" : "application/json";
        headers[taken++] = (struct tt_web_header){TT_STR("content-type"), tt_str_c(type)};
    }
    return taken;
}

/* Returns an optional key of the Secret, or "". */
static struct tt_str secret_value(struct tt_effect_call *call, struct tt_str secret,
                                  const char *name)
{
    struct tt_str value = TT_STR(""), ns = tt_json_get_str(call->request, "namespace");
    return tt_effect_secret(call, ns, secret, tt_str_c(name), &value, NULL) == TT_OK ? value
                                                                                     : TT_STR("");
}

/* Chooses the authentication scheme from the Secret's keys. A signed request never falls back to
 * another scheme. */
static enum tt_web_auth auth_of(const struct tt_web_request *request)
{
    bool has_user = request->user.len > 0, has_secret = request->secret.len > 0;
    if (request->scope.len > 0) {
        return has_user && has_secret ? TT_WEB_AUTH_SIGV4 : TT_WEB_AUTH_NONE;
    }
    return has_user ? TT_WEB_AUTH_BASIC : has_secret ? TT_WEB_AUTH_BEARER : TT_WEB_AUTH_NONE;
}

/* Loads the credentials. ConnectionArn is "arn:...:connection/NAME/..." or the Secret's name. */
static int load_credentials(struct tt_effect_call *call, yyjson_val *input,
                            struct tt_web_request *request, struct tt_err *err)
{
    struct tt_str name =
        tt_connection_secret(tt_json_get_str(input, "Authentication.ConnectionArn"));
    bool is_signed = request->scope.len > 0;
    if (name.len == 0 && !is_signed) {
        return TT_OK;
    }
    size_t failure_count = tt_arena_failure_count(call->arena);
    request->ca_pem = secret_value(call, name, "ca.crt");
    if (request->ca_pem.len > TT_WEB_EFFECTOR_CA_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "ca.crt of the Secret %.*s exceeds %d KiB",
                       TT_STR_ARG(name), TT_WEB_EFFECTOR_CA_SIZE_MAX >> 10);
    }
    request->user = secret_value(call, name, is_signed ? "accessKeyId" : "username");
    request->secret = secret_value(call, name,
                                   is_signed               ? "secretAccessKey"
                                   : request->user.len > 0 ? "password"
                                                           : "token");
    if (tt_arena_failure_count(call->arena) != failure_count ||
        request->user.len > TT_WEB_EFFECTOR_VALUE_SIZE_MAX ||
        request->secret.len > TT_WEB_EFFECTOR_VALUE_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the Secret %.*s is too large", TT_STR_ARG(name));
    }
    request->auth = auth_of(request);
    return request->auth != TT_WEB_AUTH_NONE || (request->ca_pem.len > 0 && !is_signed)
               ? TT_OK
               : TT_FAIL(err, TT_ENOTFOUND, "cannot find a Secret %.*s with %s", TT_STR_ARG(name),
                         is_signed ? "accessKeyId and secretAccessKey"
                                   : "token, username and password, or ca.crt");
}

static int send_request(struct tt_web_effector *self, struct work *work, struct tt_err *err)
{
    struct tt_effect_call *call = work->call;
    yyjson_val *input = yyjson_obj_get(call->request, "input");
    struct tt_web_header headers[TT_WEB_HEADERS_MAX + 1];
    struct tt_str url = tt_json_get_str(input, "ApiEndpoint");
    if (!tt_egress_allows(url, self->hosts)) {
        return TT_FAIL(
            err, TT_EFORBIDDEN,
            "calls to %s%.*s are not allowed: add the host to the servers' --egress option",
            tt_egress_is_plain(url) ? "http://" : "https://", TT_STR_ARG(tt_egress_host(url)));
    }
    int r = write_body(work, input, err);
    if (r != TT_OK) {
        return r;
    }
    write_url(work, input);
    struct tt_web_request request = {.method = tt_json_get_str(input, "Method"),
                                     .url = tt_buf_view(&work->url),
                                     .headers = headers,
                                     .header_count = read_headers(work, input, headers),
                                     .body = tt_buf_view(&work->body),
                                     .token = call->token,
                                     .scope = tt_json_get_str(call->request, "scope"),
                                     .allows_plain = tt_egress_is_plain(url),
                                     .tenant = call->ns,
                                     .response_size_max = RESPONSE_SIZE_MAX,
                                     .done = done,
                                     .ctx = work};
    r = tt_buf_ok(&work->url) && tt_buf_ok(&work->body)
            ? load_credentials(call, input, &request, err)
            : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    work->user = request.user;
    work->secret = request.secret;
    return r == TT_OK ? tt_web_start(self->client, &request, &work->request, err) : r;
}

/* ---- the effector ---- */

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct work *work = TT_NEW(struct work);
    struct tt_err err;
    tt_err_init(&err);
    call->work = work;
    work->call = call;
    tt_buf_init(&work->url, URL_SIZE_MAX);
    tt_buf_init(&work->body, BODY_SIZE_MAX);
    if (send_request(TT_CONTAINER_OF(base, struct tt_web_effector, base), work, &err) != TT_OK) {
        const struct tt_effect_end end = {.code = err.code,
                                          .message = tt_str_c(tt_err_cause(&err))};
        finish(work, &end);
    }
}

static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    tt_web_cancel(work->request);
}

struct tt_effector *tt_http_effector_new(const char *class, const struct tt_domain_env *env)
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
