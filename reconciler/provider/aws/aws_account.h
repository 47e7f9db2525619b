/* The AWS credentials and region that an effect's request names.
 *
 * Ownership: the strings are in the call's arena.
 * Thread: the dispatcher's loop.
 * Errors: name the Secret and what is wrong with it. */
#ifndef RECONCILER_PROVIDER_AWS_AWS_ACCOUNT_H
#define RECONCILER_PROVIDER_AWS_AWS_ACCOUNT_H

#include "reconciler/engine/effects/effector.h"

struct aws_account {
    struct tt_str region;   /* "eu-central-1" */
    struct tt_str key_id;   /* access key ID */
    struct tt_str key;      /* secret access key */
    struct tt_str session;  /* session token; may be empty */
    struct tt_str endpoint; /* "https://host:port" for all services; empty: AWS's own */
    struct tt_str ca_pem;   /* the endpoint's CA; empty: the system's CAs */
};
/* Fills *account from the request's `region` and the Secret that its `secret` names, which must
 * have accessKeyId and secretAccessKey and may have sessionToken, endpoint and ca.crt. Returns
 * TT_EFORBIDDEN if the endpoint is not in the allowlist `hosts`, and TT_EINVALID for a malformed
 * region, an empty required value or an oversized one. */
int aws_account_read(struct tt_effect_call *call, const char *hosts, struct aws_account *account,
                     struct tt_err *err) TT_MUST_USE;
/* Redacts the session token, the only secret that a request carries, from `text` as tt_redact_text
 * does. An API may echo the token, and AWS quotes it when it rejects a signature. */
struct tt_str aws_account_redact(const struct aws_account *account, struct tt_arena *arena,
                                 struct tt_str text);

#endif
