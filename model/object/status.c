/* Status bodies are small and have a fixed shape, so they are written directly. */
#include "model/object/status.h"

#include "base/elide.h"
#include "base/json.h"
#include "base/mem.h"

static void write_nonempty(struct tt_json_writer *w, const char *key, struct tt_str value)
{
    if (value.len > 0) {
        tt_json_str(w, key, value);
    }
}

static void write_causes(struct tt_json_writer *w, const struct tt_issues *causes)
{
    tt_json_array(w, "causes");
    for (size_t i = 0; i < causes->count; i++) {
        tt_json_object(w, NULL);
        tt_json_c(w, "reason", tt_issue_reason(causes->items[i].kind));
        tt_json_str(w, "message", causes->items[i].message);
        write_nonempty(w, "field", causes->items[i].field);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

void tt_status_write(struct tt_buf *buf, const struct tt_status *status)
{
    struct tt_json_writer w;
    bool success = status->http_code < 400;
    bool causes = status->causes != NULL && status->causes->count > 0;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "Status");
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_object(&w, "metadata");
    tt_json_object_end(&w);
    tt_json_c(&w, "status", success ? "Success" : "Failure");
    write_nonempty(&w, "message", status->message);
    write_nonempty(&w, "reason", status->reason);
    if (status->name.len + status->group.len + status->resource.len + status->uid.len > 0 ||
        causes || status->retry_after_s > 0) {
        tt_json_object(&w, "details");
        write_nonempty(&w, "name", status->name);
        write_nonempty(&w, "group", status->group);
        write_nonempty(&w, "kind", status->resource);
        write_nonempty(&w, "uid", status->uid);
        if (causes) {
            write_causes(&w, status->causes);
        }
        if (status->retry_after_s > 0) {
            tt_json_u64(&w, "retryAfterSeconds", status->retry_after_s);
        }
        tt_json_object_end(&w);
    }
    if (status->http_code != 200) {
        tt_json_u64(&w, "code", (uint64_t)status->http_code);
    }
    tt_json_object_end(&w);
}

void tt_status_from_err(struct tt_status *ret_status, const struct tt_err *err,
                        struct tt_arena *arena)
{
    TT_AUTO_FREE char *text = tt_err_text(err);
    struct tt_str message = tt_elide_copy(arena, tt_str_c(text), TT_MESSAGE_SIZE);
    *ret_status = (struct tt_status){
        .http_code = tt_err_http_status(err->code),
        .reason = tt_str_c(tt_err_reason(err->code)),
        .message =
            message.len > 0 || text[0] == '\0' ? message : TT_STR("out of memory for this request"),
    };
}
