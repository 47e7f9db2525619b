/* A Provider's controller reports a generation as observed only when it has defined the kinds or
 * has failed. */
#include "ctl/objects/provider_wait.h"

#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "ctl/common/output.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { POLL_MS = 100, NOTICE_POLLS = 20, PATH_SIZE_MAX = 4096 };

static int check_ready(yyjson_val *provider, struct tt_err *err)
{
    yyjson_val *condition;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(provider, "status.conditions"), i, n, condition)
    {
        if (tt_str_eq_c(tt_json_get_str(condition, "status"), "False")) {
            return TT_FAIL(err, TT_EUNAVAILABLE, "%.*s",
                           TT_STR_ARG(tt_json_get_str(condition, "message")));
        }
    }
    return TT_OK;
}

static int wait_for(struct ctl_session *session, struct tt_str name, uint64_t deadline_ms,
                    struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_c(&path, "/apis/infra.tutti.dev/v1/providers/");
    tt_uri_encode(&path, name);
    for (unsigned polls = 0; tt_clock_ms(tt_clock_real()) < deadline_ms; polls++) {
        int r = ctl_get(session, tt_buf_view(&path), &response, err);
        if (r != TT_OK) {
            return r == TT_ENOTFOUND ? TT_OK : r; /* its rejection has been reported */
        }
        yyjson_val *root = yyjson_doc_get_root(response.doc);
        if (tt_json_get_i64(root, "status.observedGeneration", 0) >=
            tt_json_get_i64(root, "metadata.generation", 0)) {
            return check_ready(root, err);
        }
        if (polls == NOTICE_POLLS) {
            (void)fflush(stdout);
            (void)fprintf(stderr, "waiting for Provider %.*s to start\n", TT_STR_ARG(name));
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
    }
    return TT_FAIL(err, TT_ETIMEOUT, "timed out waiting for it to start");
}

void ctl_providers_wait(struct ctl_session *session, const struct ctl_manifest *manifest,
                        uint64_t deadline_ms)
{
    for (size_t i = 0; i < manifest->count; i++) {
        struct tt_str name = ctl_object_str(&manifest->items[i], "metadata.name");
        struct tt_err err;
        tt_err_init(&err);
        if (ctl_object_is_provider(&manifest->items[i]) &&
            wait_for(session, name, deadline_ms, &err) != TT_OK) {
            TT_AUTO_FREE char *what = tt_xasprintf("Provider %.*s is not ready", TT_STR_ARG(name));
            ctl_print_error(what, &err);
        }
    }
}
