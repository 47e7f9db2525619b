/* The effector of class "credentials" runs each call on a pool thread, because name resolution,
 * libpq and RSA signatures block. The pool starts with the first call. */
#include "reconciler/provider/credentials/issuer.h"

#include "lib/json/build.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/provider/provider.h"

enum { RUNNING_MAX = 16, SHARE_MAX = 4, STARTS_PER_S = 200 };

struct issuer {
    struct tt_effector base;
    struct tt_pool *pool; /* owned; NULL before the first call */
};

void issuer_job_init(struct issuer_job *job, struct tt_effect_call *call)
{
    job->call = call;
    job->ca = job->sealed_password = TT_STR("");
    job->action = tt_json_get_str(call->request, "do");
    job->source = yyjson_obj_get(call->request, "source");
    job->input = yyjson_obj_get(call->request, "input");
    job->start_ms = tt_clock_wall_ms(call->config->clock) / 1000 * 1000;
    job->expire_ms = job->start_ms + (uint64_t)tt_json_get_i64(job->input, "ttlSeconds", 0) * 1000;
    uint64_t max_ms = (uint64_t)tt_json_get_i64(job->input, "maxExpireMs", INT64_MAX);
    job->expire_ms = job->expire_ms < max_ms ? job->expire_ms : max_ms;
    tt_arena_hold_secret(call->arena);
}

int issuer_secret(const struct issuer_job *job, const char *key, const char **ret_value,
                  struct tt_err *err)
{
    yyjson_val *ref = yyjson_obj_get(job->call->request, "secret");
    struct tt_str value;
    int r = tt_effect_secret(job->call, tt_json_get_str(ref, "namespace"),
                             tt_json_get_str(ref, "name"), tt_str_c(key), &value, err);
    if (r != TT_OK) {
        return r;
    }
    value = tt_str_head(value, value.len - (tt_str_ends(value, TT_STR("\n")) ? 1 : 0));
    *ret_value = tt_arena_strndup(job->call->arena, value.ptr, value.len);
    return *ret_value != NULL ? TT_OK : TT_TOO_LARGE(err, "the source's Secret");
}

int issuer_set_result(struct issuer_job *job, const struct issuer_entry *entries, size_t count,
                      struct tt_err *err)
{
    struct tt_arena *arena = job->call->arena;
    const char *data = "";
    struct tt_str sealed = TT_STR("");
    for (size_t i = 0; data != NULL && i < count; i++) {
        struct tt_str value = entries[i].value;
        char *base64 = tt_arena_alloc(arena, tt_base64_encoded_size(value.len) + 1);
        if (base64 == NULL) {
            data = NULL;
        } else if (value.len > 0) {
            tt_base64_encode(value.ptr, value.len, base64);
            data = tt_arena_printf(arena, "%s%s\"%s\":\"%s\"", data, data[0] != '\0' ? "," : "",
                                   entries[i].key, base64);
        }
    }
    if (data == NULL || (data = tt_arena_printf(arena, "{%s}", data)) == NULL) {
        return TT_TOO_LARGE(err, "the credential");
    }
    int r = count > 0 ? tt_effect_seal(job->call, tt_str_c(data), &sealed, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    job->result = tt_str_c(tt_arena_printf(
        arena,
        "{\"startMs\":%llu,\"expireMs\":%llu,\"data\":\"%.*s\",\"sealedPassword\":\"%.*s\"%s%.*s}",
        (unsigned long long)job->start_ms, (unsigned long long)job->expire_ms, TT_STR_ARG(sealed),
        TT_STR_ARG(job->sealed_password), job->ca.len > 0 ? ",\"ca\":" : "", TT_STR_ARG(job->ca)));
    return job->result.len > 0 ? TT_OK : TT_TOO_LARGE(err, "the credential");
}

struct pooled_job {
    struct issuer_job job;
    struct tt_err err;
};

static void run_job(struct tt_work *work)
{
    struct pooled_job *pooled = TT_CONTAINER_OF(work, struct pooled_job, job.work);
    struct issuer_job *job = &pooled->job;
    TT_CRASH_SCOPE(job->call->crash_context);
    job->code = yyjson_obj_get(job->source, "pki") != NULL ? issuer_run_pki(job, &pooled->err)
                                                           : issuer_run_postgres(job, &pooled->err);
}

static void finish_job(struct tt_work *work)
{
    struct pooled_job *pooled = TT_CONTAINER_OF(work, struct pooled_job, job.work);
    TT_CRASH_SCOPE(pooled->job.call->crash_context);
    const struct tt_effect_end end = {
        .code = pooled->job.code,
        .result = pooled->job.result,
        .message = tt_str_c(pooled->job.code != TT_OK ? tt_err_cause(&pooled->err) : "")};
    tt_effect_done(pooled->job.call, &end);
    tt_free(pooled);
}

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct issuer *self = TT_CONTAINER_OF(base, struct issuer, base);
    struct pooled_job *pooled = TT_NEW(struct pooled_job);
    struct issuer_job *job = &pooled->job;
    tt_err_init(&pooled->err);
    issuer_job_init(job, call);
    job->work =
        (struct tt_work){.work = run_job, .done = finish_job, .reply = tt_loop_mailbox(base->loop)};
    call->work = job;
    if (self->pool == NULL) {
        self->pool = tt_pool_new(RUNNING_MAX, 0, RUNNING_MAX);
    }
    int r = tt_pool_submit(self->pool, &job->work);
    if (r != TT_OK) {
        job->code = TT_FAIL(&pooled->err, r, "no thread is available");
        finish_job(&job->work);
    }
}

static void cancel(struct tt_effector *base, struct tt_effect_call *call)
{
    struct issuer_job *job = call->work;
    (void)base; /* the job polls the flag */
    atomic_store(&job->is_cancelled, true);
}

static void free_issuer(struct tt_effector *base)
{
    struct issuer *self = TT_CONTAINER_OF(base, struct issuer, base);
    tt_pool_free(self->pool);
    tt_free(self);
}

struct tt_effector *tt_credentials_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct issuer *self = TT_NEW(struct issuer);
    (void)env; /* only administrators choose the hosts */
    self->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = STARTS_PER_S,
                                      .start = start,
                                      .cancel = cancel,
                                      .free = free_issuer};
    return &self->base;
}
