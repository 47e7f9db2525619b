/* The AWS effector sends requests that libcurl signs with SigV4.
 *
 *   READY ─▶ REQUESTING ─▶ READY ─▶ WAITING ─▶ READY ... ─▶ CLOSING ─▶ done
 *
 * A throttled request is retried a few times with backoff. A mutating request without a complete
 * response may have been executed, so the chain restarts, which reads the state first. Work that
 * fails after it may have changed something ends with TT_ETIMEOUT, and the next attempt also reads
 * first. */
#include "reconciler/provider/aws/aws.h"

#include <openssl/evp.h>

#include "base/egress.h"
#include "base/elide.h"
#include "base/sm.h"
#include "lib/curl/client.h"
#include "lib/curl/url.h"
#include "reconciler/provider/aws/aws_account.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/web_effector.h"

enum {
    RUNNING_MAX = 128,
    SHARE_MAX = 32,
    STARTS_PER_S = 50,
    REQUEST_MS_MAX = 30000,
    RESPONSE_SIZE_MAX = 1 << 20,
    BODY_SIZE_MAX = 128 << 10,
    TREE_SIZE_MAX = 8 << 20,
    BACKOFF_MS = 200,
    BACKOFF_MS_MAX = 4000,
    WAITS_MAX = 16,    /* about half a minute without progress */
    LOSSES_MAX = 2,    /* restarts after a lost response */
    THROTTLES_MAX = 4, /* retries of a throttled request */
    REASON_MAX = 400,  /* of AWS's error message */
};
enum state { READY, REQUESTING, WAITING, CLOSING };

struct aws_work {
    struct tt_web_effector *self;               /* borrowed */
    struct tt_effect_call *call;                /* the dispatcher's, until tt_effect_done */
    struct tt_sm sm;                            /* enum state */
    struct aws_account account;                 /* in the call's arena */
    struct tt_web_call *web;                    /* while REQUESTING */
    struct tt_timer timer;                      /* open until tt_effect_done */
    struct tt_arena *tree;                      /* holds the parsed response */
    struct tt_buf url, body;                    /* of the request */
    const char *service;                        /* of the current request */
    const char *action;                         /* of the current request, for messages */
    const char *method;                         /* of the current request */
    const char *expected;                       /* errors that `then` handles */
    aws_then then;                              /* receives the response */
    void (*next)(struct aws_work *work);        /* continuation after a wait */
    void *state;                                /* the chain's state */
    void (*chain)(struct aws_work *work);       /* the chain's first function */
    unsigned waits, throttles, losses, backoff; /* counters; backoff resets after a mutation */
    bool is_changed;                            /* a mutation may have been executed */
    bool is_account_verified;                   /* the credentials belong to input.accountId */
    void (*retry)(struct aws_work *work);       /* continuation after the account is verified */
    bool has_account_group;                     /* the credentials list a group of that account */
    bool is_cancelled;                          /* timed out */
    const char *awaited;                        /* reason for the wait; in the call's arena */
    int code;                                   /* outcome of the call */
    struct tt_str result;                       /* result of the call; in the call's arena */
    struct tt_err err;                          /* error of the call */
};

static bool is_sane(const struct tt_sm *sm, uint32_t state)
{
    const struct aws_work *work = TT_CONTAINER_OF(sm, const struct aws_work, sm);
    return (state == REQUESTING) == (work->web != NULL);
}
static const struct tt_sm_state states[] = {
    [READY] = {"ready", TT_SM_BIT(REQUESTING) | TT_SM_BIT(WAITING) | TT_SM_BIT(CLOSING), false},
    [REQUESTING] = {"requesting", TT_SM_BIT(READY), false},
    [WAITING] = {"waiting", TT_SM_BIT(READY), false},
    [CLOSING] = {"closing", 0, true},
};
static const struct tt_sm_def machine = {"aws", states, 4, is_sane};

struct tt_effect_call *aws_call(const struct aws_work *work)
{
    return work->call;
}

yyjson_val *aws_input(const struct aws_work *work)
{
    return yyjson_obj_get(work->call->request, "input");
}

void **aws_state(struct aws_work *work)
{
    return &work->state;
}

bool aws_has_changed(const struct aws_work *work)
{
    return work->is_changed;
}

/* ---- completion ---- */

static void closed(struct tt_timer *timer)
{
    struct aws_work *work = TT_CONTAINER_OF(timer, struct aws_work, timer);
    const struct tt_effect_end end = {
        .code = work->code,
        .result = work->result,
        .message = work->code != TT_OK ? tt_str_c(tt_err_cause(&work->err)) : TT_STR("")};
    tt_effect_done(work->call, &end);
    tt_sm_fini(&work->sm);
    tt_arena_free(work->tree);
    tt_buf_fini(&work->url);
    tt_buf_fini(&work->body);
    tt_free(work);
}

static void finish(struct aws_work *work, int code)
{
    work->code = code;
    tt_sm_move(&work->sm, CLOSING);
    tt_timer_close(&work->timer, closed);
}

void aws_done(struct aws_work *work, struct tt_str result)
{
    const char *copy = tt_arena_strndup(work->call->arena, result.ptr, result.len);
    if (copy == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the AWS result exceeds the size limit");
        return;
    }
    /* An unreadable result would make the controller repeat the effect without backoff. */
    yyjson_doc *doc = NULL;
    tt_arena_reset(work->tree);
    if (tt_json_read(work->tree, tt_str(copy, result.len), &doc, NULL) != TT_OK) {
        aws_fail(work, TT_EPROTO, "the AWS response has invalid or oversized values");
        return;
    }
    work->result = tt_str(copy, result.len);
    finish(work, TT_OK);
}

void aws_fail(struct aws_work *work, int code, const char *why, ...)
{
    va_list args;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, (size_t)2 * TT_MESSAGE_SIZE);
    va_start(args, why);
    tt_buf_vprintf(&text, why, args);
    va_end(args);
    finish(work, TT_FAIL(&work->err, work->is_changed ? TT_ETIMEOUT : code, "%.*s",
                         TT_STR_ARG(tt_buf_view(&text))));
}

/* ---- waiting ---- */

static void on_timer(struct tt_timer *timer)
{
    struct aws_work *work = TT_CONTAINER_OF(timer, struct aws_work, timer);
    TT_CRASH_SCOPE(work->call->crash_context);
    tt_sm_move(&work->sm, READY);
    work->next(work);
}

void aws_sleep(struct aws_work *work, uint32_t ms, void (*next)(struct aws_work *work))
{
    work->next = next;
    tt_sm_move(&work->sm, WAITING);
    tt_timer_start(&work->timer, ms, 0);
}

static void back_off(struct aws_work *work, unsigned times, void (*next)(struct aws_work *work))
{
    uint32_t ms = (uint32_t)BACKOFF_MS << (times < 5 ? times : 5);
    aws_sleep(work, ms < BACKOFF_MS_MAX ? ms : BACKOFF_MS_MAX, next);
}

void aws_wait(struct aws_work *work, void (*next)(struct aws_work *work), const char *what, ...)
{
    va_list args;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, REASON_MAX);
    va_start(args, what);
    tt_buf_vprintf(&text, what, args);
    va_end(args);
    if (work->waits == WAITS_MAX) {
        aws_fail(work, TT_ETIMEOUT, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
        return;
    }
    work->awaited = tt_arena_strndup(work->call->arena, text.ptr, text.len);
    work->waits++;
    back_off(work, work->backoff++, next);
}

/* ---- responses ---- */

/* Reports whether `word` is in the space-separated list. */
static bool is_one_of(struct tt_str word, const char *list)
{
    struct tt_str rest = tt_str_c(list), one;
    while (word.len > 0 && rest.len > 0 && tt_str_cut(&rest, ' ', &one)) {
        if (tt_str_eq(word, one)) {
            return true;
        }
    }
    return false;
}

#define THROTTLE_ERRORS                                                                            \
    "RequestLimitExceeded Throttling ThrottlingException ThrottledException SlowDown "             \
    "RequestThrottled TooManyRequestsException PriorRequestNotComplete"
#define CREDENTIAL_ERRORS                                                                          \
    "AuthFailure InvalidClientTokenId SignatureDoesNotMatch UnrecognizedClientException "          \
    "InvalidAccessKeyId ExpiredToken ExpiredTokenException InvalidToken IncompleteSignature "      \
    "MissingAuthenticationToken RequestExpired RequestTimeTooSkewed"
#define PERMISSION_ERRORS "UnauthorizedOperation AccessDenied AccessDeniedException"

/* Returns the error element, whose location depends on the protocol. */
static const struct xml_node *error_of(const struct xml_node *root)
{
    const struct xml_node *error = xml_get(root, "Errors.Error");
    error = error != NULL ? error : xml_get(root, "Error");
    return error != NULL || root == NULL || !tt_str_eq_c(root->name, "Error") ? error : root;
}

static void fail_rejected(struct aws_work *work, const struct aws_response *response)
{
    struct tt_str message = response->message;
    struct tt_str secret = tt_json_get_str(work->call->request, "secret.name");
    /* An empty result reports that no instance was launched, even if a security group changed. */
    if (strcmp(work->action, "RunInstances") == 0 && work->losses == 0 &&
        (response->status < 500 || tt_str_starts(response->error, TT_STR("Insufficient")))) {
        work->result = TT_STR("{}");
    }
    if (is_one_of(response->error, CREDENTIAL_ERRORS)) {
        aws_fail(work, TT_EFORBIDDEN, "AWS rejected the access key in the Secret %.*s: %.*s (%.*s)",
                 TT_STR_ARG(secret), TT_STR_ARG(message), TT_STR_ARG(response->error));
    } else if (is_one_of(response->error, PERMISSION_ERRORS)) {
        aws_fail(work, TT_EFORBIDDEN,
                 "the access key in the Secret %.*s lacks permission for %s:%s: %.*s (%.*s)",
                 TT_STR_ARG(secret), work->service, work->action, TT_STR_ARG(message),
                 TT_STR_ARG(response->error));
    } else {
        bool is_busy = response->status >= 500 || is_one_of(response->error, THROTTLE_ERRORS);
        aws_fail(work, is_busy ? TT_EUNAVAILABLE : TT_EINVALID, "AWS rejected %s:%s: %.*s (%.*s)",
                 work->service, work->action, TT_STR_ARG(message), TT_STR_ARG(response->error));
    }
}

static void send_request(struct aws_work *work);

static bool is_expected(const struct aws_work *work, struct tt_str error)
{
    if (strcmp(work->expected, AWS_ANY_REJECTION) == 0) {
        return !is_one_of(error, CREDENTIAL_ERRORS);
    }
    bool is_any = strcmp(work->expected, AWS_ANY_ERROR) == 0;
    return is_any ? !is_one_of(error, CREDENTIAL_ERRORS) && !is_one_of(error, PERMISSION_ERRORS)
                  : is_one_of(error, work->expected);
}

/* Reports whether a successful response has the service's format. A proxy's empty response or
 * maintenance page would otherwise read as an empty list. Responses of S3 can be empty. */
static bool is_from_service(const struct aws_work *work, const struct xml_node *root)
{
    return strcmp(work->service, "s3") == 0 ||
           (root != NULL && tt_str_ends(root->name, TT_STR("Response")));
}

static void handle_response(struct aws_work *work, const struct tt_web_result *end)
{
    struct aws_response response = {.status = end->status};
    struct tt_err err;
    tt_err_init(&err);
    bool is_bad = end->status >= 300;
    bool is_read =
        end->body.len == 0 || xml_read(work->tree, end->body, &response.root, &err) == TT_OK;
    if (!is_read && !is_bad) {
        aws_fail(work, TT_EPROTO, "invalid AWS response to %s:%s: %s", work->service, work->action,
                 tt_err_cause(&err));
        return;
    }
    if (!is_bad && !is_from_service(work, response.root)) {
        aws_fail(work, TT_EUNAVAILABLE,
                 "the response to %s:%s is not from AWS: check the endpoint and its proxies",
                 work->service, work->action);
        return;
    }
    if (is_bad) {
        struct tt_str code = xml_text(error_of(response.root), "Code");
        const char *status = tt_arena_printf(work->tree, "%u", end->status);
        response.message =
            tt_utf8_head(aws_account_redact(&work->account, work->tree,
                                            xml_text(error_of(response.root), "Message")),
                         TT_MESSAGE_SIZE);
        response.error = code.len > 0 ? code : tt_str_c(status != NULL ? status : "error");
    }
    if ((is_one_of(response.error, THROTTLE_ERRORS) || end->status == 503) &&
        work->throttles < THROTTLES_MAX) {
        back_off(work, 1 + work->throttles++, send_request);
    } else if (response.error.len == 0 || is_expected(work, response.error)) {
        work->then(work, &response);
    } else {
        fail_rejected(work, &response);
    }
}

static bool is_mutation(const struct aws_work *work)
{
    return strncmp(work->action, "Describe", 8) != 0 && strcmp(work->method, "GET") != 0 &&
           strcmp(work->method, "HEAD") != 0 && strcmp(work->action, "GetCallerIdentity") != 0;
}

static void done(void *ctx, const struct tt_web_result *end)
{
    struct aws_work *work = ctx;
    work->web = NULL;
    tt_sm_move(&work->sm, READY);
    tt_arena_reset(work->tree);
    if (is_mutation(work)) {
        work->backoff = 0; /* the change may become visible soon */
    }
    if (end->code == TT_OK && !work->is_cancelled) {
        /* A rejected request has changed nothing, but one with a server error may have. */
        work->is_changed =
            work->is_changed || (is_mutation(work) && (end->status < 300 || end->status >= 500));
        handle_response(work, end);
        return;
    }
    bool is_lost = is_mutation(work) && end->code == TT_ETIMEOUT;
    work->is_changed = work->is_changed || is_lost;
    if (is_lost && !work->is_cancelled && work->losses < LOSSES_MAX) {
        back_off(work, work->losses++, work->chain);
        return;
    }
    aws_fail(work, end->code == TT_ETIMEOUT ? TT_EUNAVAILABLE : end->code,
             "no response to %s:%s: %s", work->service, work->action,
             end->message != NULL ? end->message : "timed out");
}

/* ---- requests ---- */

/* Returns the Content-MD5 value that S3 requires for configurations. */
static struct tt_str digest_of(struct aws_work *work)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    char *text = tt_arena_alloc(work->tree, tt_base64_encoded_size(sizeof digest) + 1);
    if (text == NULL ||
        EVP_Digest(work->body.ptr, work->body.len, digest, &size, EVP_md5(), NULL) != 1) {
        return TT_STR("");
    }
    return tt_str(text, tt_base64_encode(digest, size, text));
}

/* Returns the x-amz-content-sha256 value, which S3 requires and libcurl 7.88 does not add. */
static struct tt_str payload_hash_of(struct aws_work *work)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    char *text = tt_arena_alloc(work->tree, 2 * sizeof digest + 1);
    if (text == NULL ||
        EVP_Digest(work->body.ptr, work->body.len, digest, &size, EVP_sha256(), NULL) != 1) {
        return TT_STR("");
    }
    return tt_str(text, tt_hex_encode(digest, size, text));
}

/* Sends, or resends, the request in work->url and work->body. */
static void send_request(struct aws_work *work)
{
    const struct aws_account *account = &work->account;
    bool is_global = strcmp(work->service, "route53") == 0;
    bool is_form = strcmp(work->method, "POST") == 0 && !is_global;
    struct tt_web_header headers[4] = {
        {TT_STR("Content-Type"), is_form
                                     ? TT_STR("application/x-www-form-urlencoded; charset=utf-8")
                                     : TT_STR("application/xml")}};
    size_t count = 1;
    if (account->session.len > 0) {
        headers[count++] = (struct tt_web_header){TT_STR("X-Amz-Security-Token"), account->session};
    }
    if (strcmp(work->service, "s3") == 0) {
        headers[count++] =
            (struct tt_web_header){TT_STR("x-amz-content-sha256"), payload_hash_of(work)};
    }
    if (strcmp(work->service, "s3") == 0 && work->body.len > 0) {
        headers[count++] = (struct tt_web_header){TT_STR("Content-MD5"), digest_of(work)};
    }
    const char *scope = tt_arena_printf(
        work->tree, "aws:amz:%.*s:%s",
        TT_STR_ARG(is_global ? TT_STR("us-east-1") : account->region), work->service);
    const struct tt_web_request request = {.method = tt_str_c(work->method),
                                           .url = tt_buf_view(&work->url),
                                           .headers = headers,
                                           .header_count = count,
                                           .body = tt_buf_view(&work->body),
                                           .auth = TT_WEB_AUTH_SIGV4,
                                           .user = account->key_id,
                                           .secret = account->key,
                                           .scope = tt_str_c(scope),
                                           .ca_pem = account->ca_pem,
                                           .tenant = work->call->ns,
                                           .timeout_ms = REQUEST_MS_MAX,
                                           .response_size_max = RESPONSE_SIZE_MAX,
                                           .done = done,
                                           .ctx = work};
    if (!tt_buf_ok(&work->url) || !tt_buf_ok(&work->body)) {
        aws_fail(work, TT_ETOOLARGE, "%s:%s: the request is too large", work->service,
                 work->action);
        return;
    }
    int r = tt_web_start(work->self->client, &request, &work->web, &work->err);
    if (r != TT_OK) {
        finish(work, work->is_changed ? TT_ETIMEOUT : r);
        return;
    }
    tt_sm_move(&work->sm, REQUESTING);
}

static void begin(struct aws_work *work, const char *service, const char *method,
                  const char *action)
{
    struct tt_str region = work->account.region;
    tt_buf_reset(&work->url);
    tt_buf_reset(&work->body);
    work->service = service;
    work->method = method;
    work->action = action;
    if (work->account.endpoint.len > 0) {
        tt_buf_str(&work->url, work->account.endpoint);
    } else if (strcmp(service, "route53") == 0) {
        tt_buf_c(&work->url, "https://route53.amazonaws.com");
    } else {
        tt_buf_printf(&work->url, "https://%s.%.*s.amazonaws.com", service, TT_STR_ARG(region));
    }
}

void aws_query(struct aws_work *work, const char *service, const char *action)
{
    const char *version = strcmp(service, "ec2") == 0          ? "2016-11-15"
                          : strcmp(service, "rds") == 0        ? "2014-10-31"
                          : strcmp(service, "sts") == 0        ? "2011-06-15"
                          : strcmp(service, "monitoring") == 0 ? "2010-08-01"
                                                               : "2015-12-01";
    begin(work, service, "POST", action);
    tt_buf_char(&work->url, '/');
    tt_buf_printf(&work->body, "Action=%s&Version=%s", action, version);
}

void aws_put(struct aws_work *work, struct tt_str value, const char *name, ...)
{
    va_list args;
    tt_buf_char(&work->body, '&');
    va_start(args, name);
    tt_buf_vprintf(&work->body, name, args);
    va_end(args);
    tt_buf_char(&work->body, '=');
    url_escape(&work->body, value);
}

void aws_send(struct aws_work *work, const char *expected, aws_then then)
{
    work->expected = expected;
    work->then = then;
    work->throttles = 0;
    send_request(work);
}

void aws_send_rest(struct aws_work *work, const struct aws_rest *rest, const char *expected,
                   aws_then then)
{
    begin(work, rest->service, rest->method, rest->action);
    tt_buf_str(&work->url, rest->path);
    tt_buf_str(&work->body, rest->body);
    aws_send(work, expected, then);
}

/* ---- account verification ---- */

struct tt_str aws_endpoint_host(const struct aws_work *work)
{
    struct tt_str endpoint = work->account.endpoint;
    return endpoint.len > 0 ? tt_egress_host(endpoint) : TT_STR("amazonaws.com");
}

static struct tt_str expected_account(const struct aws_work *work)
{
    return tt_json_get_str(aws_input(work), "accountId");
}

void aws_observe_reservation(struct aws_work *work, const struct xml_node *reservation)
{
    if (tt_str_eq(xml_text(reservation, "ownerId"), expected_account(work))) {
        work->is_account_verified = true;
    }
}

bool aws_observe_group(struct aws_work *work, const struct xml_node *group)
{
    work->has_account_group = tt_str_eq(xml_text(group, "ownerId"), expected_account(work));
    return work->has_account_group;
}

static void on_caller_identity(struct aws_work *work, const struct aws_response *response)
{
    struct tt_str actual = xml_text(response->root, "GetCallerIdentityResult.Account");
    struct tt_str secret = tt_json_get_str(work->call->request, "secret.name");
    struct tt_str expected = expected_account(work);
    if (actual.len == 0 && work->has_account_group && work->account.endpoint.len > 0) {
        actual = expected;
    }
    if (actual.len == 0) {
        aws_fail(work, TT_EUNAVAILABLE,
                 "cannot verify that the Secret %.*s belongs to the AWS account %.*s "
                 "(status.accountId): sts:GetCallerIdentity returned no account (HTTP status %u)",
                 TT_STR_ARG(secret), TT_STR_ARG(expected), response->status);
    } else if (!tt_str_eq(actual, expected)) {
        aws_fail(work, TT_EFORBIDDEN,
                 "the Secret %.*s belongs to the AWS account %.*s, but the instance is in %.*s: "
                 "correct the Secret, or remove status.accountId to abandon the instance",
                 TT_STR_ARG(secret), TT_STR_ARG(actual), TT_STR_ARG(expected));
    } else {
        work->is_account_verified = true;
        work->retry(work);
    }
}

bool aws_require_account(struct aws_work *work, void (*retry)(struct aws_work *work))
{
    if (work->is_account_verified || expected_account(work).len == 0) {
        return true;
    }
    work->retry = retry;
    aws_query(work, "sts", "GetCallerIdentity");
    aws_send(work, AWS_ANY_ERROR, on_caller_identity);
    return false;
}

/* ---- the effector ---- */

static const struct {
    const char *what;                     /* the request's `do` */
    void (*begin)(struct aws_work *work); /* the chain's first function */
} chains[] = {
    {"apply server", aws_server_apply},  {"delete server", aws_server_delete},
    {"look server", aws_server_refresh}, {"apply bucket", aws_bucket_apply},
    {"look bucket", aws_bucket_refresh}, {"delete bucket", aws_bucket_delete},
    {"look records", aws_records},       {"write records", aws_records},
    {"remove records", aws_records},     {"watch targets", aws_targets},
    {"write targets", aws_targets},      {"find waste", aws_waste_find},
    {"stop waste", aws_waste_stop},      {"delete waste", aws_waste_delete},
    {"stop server", aws_server_stop},    {"power instances", aws_power},
    {"check source", aws_session_check}, {"issue credential", aws_session_issue},
};

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct aws_work *work = TT_NEW(struct aws_work);
    work->self = TT_CONTAINER_OF(base, struct tt_web_effector, base);
    call->work = work;
    work->call = call;
    work->tree = tt_arena_new(16 << 10, TREE_SIZE_MAX);
    tt_err_init(&work->err);
    tt_buf_init(&work->url, 4 << 10);
    tt_buf_init(&work->body, BODY_SIZE_MAX);
    tt_timer_init(&work->timer, work->self->base.loop, on_timer);
    tt_sm_init(&work->sm, &machine, READY);
    work->is_changed = call->is_repeated; /* possibly by a previous leader */
    int r = aws_account_read(call, work->self->hosts, &work->account, &work->err);
    if (r != TT_OK) {
        finish(work, work->is_changed ? TT_ETIMEOUT : r);
        return;
    }
    struct tt_str what = tt_json_get_str(call->request, "do");
    for (size_t i = 0; i < sizeof chains / sizeof chains[0]; i++) {
        if (tt_str_eq_c(what, chains[i].what)) {
            work->chain = chains[i].begin;
            work->chain(work);
            return;
        }
    }
    aws_fail(work, TT_EINVALID, "unknown operation %.*s", TT_STR_ARG(what));
}

static void cancel(struct tt_effector *base, struct tt_effect_call *call)
{
    struct aws_work *work = call->work;
    (void)base;
    work->is_cancelled = true;
    if (tt_sm_state(&work->sm) == REQUESTING) {
        tt_web_cancel(work->web); /* `done` is still called */
    } else if (tt_sm_state(&work->sm) == WAITING) {
        tt_timer_stop(&work->timer);
        tt_sm_move(&work->sm, READY);
        aws_fail(work, TT_ETIMEOUT, "%s", work->awaited != NULL ? work->awaited : "AWS is busy");
    }
}

struct tt_effector *tt_aws_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct tt_web_effector *self = TT_NEW(struct tt_web_effector);
    self->hosts = env->egress_hosts;
    self->limits = (struct tt_web_limits){.calls_max = RUNNING_MAX};
    self->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = STARTS_PER_S,
                                      .is_cpu_metered = true,
                                      .open = tt_web_effector_open,
                                      .start = start,
                                      .cancel = cancel,
                                      .close = tt_web_effector_close};
    return &self->base;
}
