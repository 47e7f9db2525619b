/* The issuers of dynamic secrets. provider.h describes their requests and results.
 *
 * Ownership: a job belongs to the effector; results live in the call's arena.
 * Thread: a thread of the effector's pool, so issuers may block.
 * Errors: messages name the system and the remedy, and never contain a secret. */
#ifndef RECONCILER_PROVIDER_CREDENTIALS_ISSUER_H
#define RECONCILER_PROVIDER_CREDENTIALS_ISSUER_H

#include <stdatomic.h>

#include "base/work.h"
#include "reconciler/engine/effects/effector.h"

struct issuer_job {
    struct tt_work work;
    struct tt_effect_call *call;
    atomic_bool is_cancelled; /* set by the dispatcher's loop */
    struct tt_str action;     /* the request's `do` */
    yyjson_val *source, *input;
    uint64_t start_ms, expire_ms;  /* the credential's lifetime in Unix time; whole seconds */
    struct tt_str ca;              /* the result's `ca` as JSON; empty: none */
    struct tt_str sealed_password; /* the result's `sealedPassword`; empty: none */
    struct tt_str result;
    int code;
};

/* Initializes a job from the request of `call`, with a lifetime that starts now and ends after
 * input.ttlSeconds, or at input.maxExpireMs if that is earlier. */
void issuer_job_init(struct issuer_job *job, struct tt_effect_call *call);
/* Stores the value of `key` in the CredentialSource's Secret in *ret_value, NUL-terminated and
 * without one trailing newline. Fails if the Secret or the key does not exist. */
int issuer_secret(const struct issuer_job *job, const char *key, const char **ret_value,
                  struct tt_err *err) TT_MUST_USE;
struct issuer_entry {
    const char *key;
    struct tt_str value; /* empty: the entry is omitted */
};
/* Sets the job's result to its lifetime and the encrypted Secret data `entries`, if any. */
int issuer_set_result(struct issuer_job *job, const struct issuer_entry *entries, size_t count,
                      struct tt_err *err) TT_MUST_USE;

/* Sets job->ca to the description of the CA bundle `pem`. Returns TT_ECONFLICT if input.acceptedCa
 * is the fingerprint of another bundle. */
int issuer_describe_ca(struct issuer_job *job, const char *pem, struct tt_err *err) TT_MUST_USE;

int issuer_run_postgres(struct issuer_job *job, struct tt_err *err) TT_MUST_USE;
int issuer_run_pki(struct issuer_job *job, struct tt_err *err) TT_MUST_USE;

#endif
