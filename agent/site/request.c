#include "agent/site/request.h"

#include "api/client/site_request.h"
#include "base/log.h"
#include "lib/json/json.h"
#include "model/object/status.h"

#define SHELL_SAFE "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:/.@_-"
enum { ARENA_CHUNK = 16 << 10, ARENA_MAX = 1 << 20 };

static int read_stream(yyjson_mut_val *root, struct site_request *request, struct tt_err *err)
{
    struct tt_str upgrade = tt_json_mut_get_str(root, "upgrade");
    struct tt_str header = tt_json_mut_get_str(root, "header");
    struct tt_http_header headers[TT_SITE_HANDSHAKE_MAX];
    size_t count;
    int r = tt_site_upgrade_check(upgrade, err);
    r = r ? r : tt_site_handshake_read(header, headers, &count, err);
    if (r != TT_OK) {
        return r;
    }
    request->is_stream = yyjson_mut_is_true(yyjson_mut_obj_get(root, "stream"));
    request->is_post = tt_str_eq_c(tt_json_mut_get_str(root, "method"), "POST");
    request->upgrade = upgrade.len > 0 ? tt_str_xdup(upgrade) : NULL;
    request->header = tt_str_xdup(header);
    return TT_OK;
}

static char *text_of(yyjson_mut_val *root, const char *field)
{
    struct tt_str text = tt_json_mut_get_str(root, field);
    return text.len > 0 ? tt_str_xdup(text) : NULL;
}

/* Parses the fields of a write. Older hubs, which only proxy reads, send no method. */
static int read_write_fields(yyjson_mut_val *root, struct site_request *request, struct tt_err *err)
{
    struct tt_str method = tt_json_mut_get_str(root, "method");
    int64_t size = tt_json_mut_get_i64(root, "size", 0);
    if (request->is_stream || method.len == 0 || tt_str_eq_c(method, "GET")) {
        return TT_OK;
    }
    int r = tt_site_method_check(method, tt_json_mut_get_str(root, "type"),
                                 tt_json_mut_get_str(root, "key"), err);
    if (r != TT_OK || size < 0) {
        return r ? r : TT_FAIL(err, TT_EBADREQUEST, "the body size is negative");
    }
    request->is_write = true;
    request->method = tt_str_xdup(method);
    request->type = text_of(root, "type");
    request->key = text_of(root, "key");
    request->size = (size_t)size;
    return TT_OK;
}

int site_request_parse(struct tt_str text, const char *hub_name, struct site_request *ret_request,
                       struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_mut_doc *doc = NULL;
    int r = tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "parse a hub request");
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    int64_t id = tt_json_mut_get_i64(root, "id", -1);
    if (id >= 0 && yyjson_mut_is_true(yyjson_mut_obj_get(root, "gone"))) {
        *ret_request = (struct site_request){.id = (uint64_t)id, .is_canceled = true};
        return TT_OK;
    }
    struct tt_str user = tt_json_mut_get_str(root, "user");
    struct tt_str path = tt_json_mut_get_str(root, "path");
    struct tt_str accept = tt_json_mut_get_str(root, "accept");
    if (id < 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the request has no id");
    }
    struct site_request request = {.id = (uint64_t)id};
    r = tt_site_request_check(user, path, accept, err);
    r = r ? r : read_stream(root, &request, err);
    r = r ? r : read_write_fields(root, &request, err);
    if (r != TT_OK) {
        site_request_fini(&request);
        return TT_WRAP(err, r, "request %lld", (long long)id);
    }
    request.user = tt_xasprintf("site:%s/%.*s", hub_name, TT_STR_ARG(user));
    request.group = tt_xasprintf("site:%s", hub_name);
    request.path = tt_str_xdup(path);
    request.accept = accept.len > 0 ? tt_str_xdup(accept) : NULL;
    *ret_request = request;
    return TT_OK;
}

int site_request_error(struct tt_buf *buf, const struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 64 << 10);
    struct tt_status status = {0};
    tt_status_from_err(&status, err, arena);
    tt_buf_reset(buf);
    tt_status_write(buf, &status);
    return status.http_code;
}

/* Returns the text between `mark` and the next `end`, or "" if there is none. */
static struct tt_str cut_out(struct tt_str text, struct tt_str mark, char end)
{
    ptrdiff_t at = tt_str_find_str(text, mark);
    struct tt_str rest = tt_str_skip(text, at >= 0 ? (size_t)at + mark.len : text.len);
    ptrdiff_t size = tt_str_find(rest, end);
    return tt_str_head(rest, size > 0 ? (size_t)size : 0);
}

/* Reports whether `word` is safe to paste into a shell. Much of the hint is client-controlled. */
static bool is_shell_safe(struct tt_str word)
{
    for (size_t i = 0; i < word.len; i++) {
        if (word.ptr[i] == '\0' || strchr(SHELL_SAFE, word.ptr[i]) == NULL) {
            return false;
        }
    }
    return word.len == 0 || word.ptr[0] != '-'; /* must not be an option */
}

/* Suggests `tuttictl why --can`, which finds the missing permission and prints how to grant it. */
static bool hint_grant(const struct site_request *request, struct tt_str message,
                       struct tt_buf *text)
{
    struct tt_str verb = cut_out(message, TT_STR("\" cannot "), ' ');
    struct tt_str subresource = cut_out(message, TT_STR(" resource \""), '"');
    struct tt_str ns = cut_out(message, TT_STR(" in the namespace \""), '"');
    struct tt_str resource = cut_out(message, TT_STR(" path \""), '"');
    if (resource.len == 0) {
        (void)tt_str_cut(&subresource, '/', &resource); /* the subresource is optional */
    }
    if (!is_shell_safe(tt_str_c(request->user)) || !is_shell_safe(verb) ||
        !is_shell_safe(resource) || !is_shell_safe(subresource) || !is_shell_safe(ns)) {
        return false;
    }
    tt_buf_printf(text,
                  "this site controls the permissions of %s. Its administrators can see how to "
                  "grant this one with: tuttictl why --can %s %.*s %.*s",
                  request->user, request->user, TT_STR_ARG(verb), TT_STR_ARG(resource));
    if (subresource.len > 0) {
        tt_buf_printf(text, " --subresource=%.*s", TT_STR_ARG(subresource));
    }
    if (ns.len > 0) {
        tt_buf_printf(text, " -n %.*s", TT_STR_ARG(ns));
    }
    return true;
}

bool site_request_hint(const struct site_request *request, struct tt_str rejection,
                       struct tt_buf *text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, rejection, &doc, NULL) != TT_OK) {
        return false;
    }
    struct tt_str message = tt_json_get_str(yyjson_doc_get_root(doc), "message");
    if (tt_str_find_str(message, TT_STR("\" cannot impersonate resource ")) >= 0) {
        tt_buf_printf(text,
                      "this site does not admit %s: its administrators must allow the site agent "
                      "to impersonate that user; see docs/guides/sites/proxy.md",
                      request->user);
        return true;
    }
    if (!tt_str_eq_c(cut_out(message, TT_STR(" User \""), '"'), request->user)) {
        return false; /* e.g. a quota or policy, which explains itself */
    }
    return hint_grant(request, message, text);
}

void site_request_log(const struct site_request *request, int status)
{
    struct tt_str rest = tt_str_c(request->path);
    struct tt_str path;
    bool is_session = request->upgrade != NULL;
    if ((request->is_write || is_session) && tt_str_cut(&rest, '?', &path)) {
        TT_LOG(TT_LOG_INFO, "site",
               is_session ? "a hub user requested a session" : "a hub user requested a write",
               TT_F_C("user", request->user),
               TT_F_C("method", request->is_write  ? request->method
                                : request->is_post ? "POST"
                                                   : "GET"),
               TT_F_STR("path", path), TT_F_I64("status", status));
    }
}

void site_request_fini(struct site_request *request)
{
    tt_free(request->user);
    tt_free(request->group);
    tt_free(request->path);
    tt_free(request->accept);
    tt_free(request->method);
    tt_free(request->type);
    tt_free(request->key);
    tt_free(request->upgrade);
    tt_free(request->header);
}
