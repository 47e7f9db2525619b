/* Serves the embedded files of the console, to the console listener and to `tuttictl console`.
 * They are public, because the sign-in page is among them. */
#include "api/browser/guard.h"
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "console/assets.h"

static int handle_file(struct api_request *rq, struct tt_err *err)
{
    const char *path = tt_arena_printf(rq->arena, "/%.*s", TT_STR_ARG(rq->path.rest));
    const struct tt_console_asset *asset = path != NULL ? tt_console_asset(path) : NULL;
    if (asset == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "this version of the console has no such file: reload the page");
    }
    const struct tt_http_header headers[] = {
        {TT_STR("content-type"), tt_str_c(asset->content_type)},
        {TT_STR("content-security-policy"), tt_browser_policy(asset->is_frame)},
        {TT_STR("cache-control"),
         tt_str_c(asset->is_immutable ? "public, max-age=31536000, immutable" : "no-cache")},
        {TT_STR("content-encoding"), TT_STR("gzip")}, /* every browser accepts it */
    };
    const struct tt_http_part part = {tt_str((const char *)asset->bytes, asset->size), asset, NULL};
    struct tt_http_exchange *ex = rq->ex;
    api_request_end(rq, 200);
    tt_http_respond(ex, 200, headers, asset->is_gzip ? 4 : 3, &part, 1);
    return TT_OK;
}

static const struct api_route routes[] = {
    {TT_BROWSER_FILES_PATH "/*", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle_file},
    {TT_BROWSER_FILES_PATH "/*", TT_HTTP_HEAD, TT_ACCESS_PUBLIC, handle_file},
};
const struct api_feature api_console_files_feature = {.name = "console", API_ROUTES(routes)};
