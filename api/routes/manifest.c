/* Converts one document at a time. All documents share one arena, which bounds the expansion of
 * aliases and may hold Secrets. */
#include "api/routes/manifest.h"

#include "api/serve/worker.h"
#include "lib/yaml/yaml.h"
#include "model/stack/plan.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 32 << 20 };

static int write_documents(struct tt_yaml *yaml, struct tt_buf *text, struct tt_err *err)
{
    const char *separator = "";
    for (size_t count = 0; count <= TT_PLAN_OBJECTS_MAX; count++) {
        struct tt_yaml_document document;
        struct tt_err cause;
        tt_err_init(&cause);
        int r = tt_yaml_next(yaml, &document, &cause);
        if (r != TT_OK) {
            return TT_FAIL(err, r, "line %s", tt_err_cause(&cause));
        }
        if (document.root == NULL || !tt_buf_ok(text)) {
            return TT_OK;
        }
        if (!yyjson_mut_is_null(document.root)) {
            tt_buf_c(text, separator);
            tt_json_mut_write(text, document.root);
            separator = ",";
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST, "a manifest can have at most %d documents",
                   TT_PLAN_OBJECTS_MAX);
}

int api_manifest_parse(struct api_request *rq, struct tt_err *err)
{
    if (rq->http->body.len > TT_OBJECT_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a manifest must not exceed %d MiB",
                       TT_OBJECT_SIZE_MAX >> 20);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(arena);
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, rq->http->body);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_buf_c(&text, "{\"objects\":[");
    int r = write_documents(yaml, &text, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_c(&text, "]}");
    if (!tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the manifest is too large once its aliases are expanded");
    }
    api_respond_json(rq, 200, tt_buf_view(&text));
    return TT_OK;
}
