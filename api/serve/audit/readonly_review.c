/* Runs admission for a request that stores nothing, and audits the validations that failed. */
#include "api/serve/reviews.h"

#include "api/serve/audit/audit.h"
#include "api/serve/worker.h"

int api_reviews_connect(struct api_request *rq, struct tt_version *version,
                        struct tt_review *review, struct tt_err *err)
{
    struct tt_admission *admission = tt_arena_alloc(rq->arena, sizeof *admission);
    if (admission == NULL) {
        return api_no_memory(err);
    }
    *admission = (struct tt_admission){.version = version,
                                       .arena = rq->arena,
                                       .subject = &rq->subject,
                                       .kinds = rq->kinds,
                                       .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock)};
    int r = api_reviews_begin(rq, version, &admission->reviews, err);
    if (r == TT_OK && admission->reviews != NULL) {
        r = tt_review_readonly(admission, review, err);
    }
    if (r == TT_OK) {
        api_audit_count_validations(rq, 0);
    }
    if (r != TT_OK && r != TT_EPENDING) {
        api_reviews_set_message(rq);
    }
    return r;
}
