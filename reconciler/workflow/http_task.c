/* Rejects every parameter that would have no effect, and names errors as Step Functions does. */
#include "reconciler/workflow/http_task.h"

#include "base/elide.h"
#include "lib/json/build.h"
#include "reconciler/engine/effects/effect.h"

/* ---- parameters ---- */

/* Reports whether `word` is in the space-separated list `words`. */
static bool is_among(struct tt_str word, const char *words)
{
    struct tt_str rest = tt_str_c(words), each;
    while (tt_str_cut(&rest, ' ', &each)) {
        if (tt_str_eq(each, word)) {
            return true;
        }
    }
    return false;
}

static const char *object_problem(struct tt_arena *arena, const char *path, yyjson_val *object,
                                  const char *members)
{
    size_t i, count;
    yyjson_val *key, *value;
    if (object != NULL && !yyjson_is_obj(object)) {
        return tt_arena_printf(arena, "%s must be an object", path);
    }
    yyjson_obj_foreach(object, i, count, key, value)
    {
        if (!is_among(tt_json_str_of(key), members)) {
            return tt_arena_printf(arena, "the field \"%.*s\" is not supported in %s; use: %s",
                                   TT_STR_ARG(tt_utf8_head(tt_json_str_of(key), 100)), path,
                                   members);
        }
    }
    return NULL;
}

static const char *value_problem(struct tt_arena *arena, yyjson_val *input)
{
    static const char *const enums[][2] = {
        {"Method", "GET POST PUT DELETE PATCH OPTIONS HEAD"},
        {"Transform.RequestBodyEncoding", "NONE URL_ENCODED"},
        {"Transform.RequestEncodingOptions.ArrayFormat", "INDICES REPEAT COMMAS BRACKETS"}};
    yyjson_val *headers = yyjson_obj_get(input, "Headers");
    yyjson_val *query = yyjson_obj_get(input, "QueryParameters");
    for (size_t i = 0; i < sizeof enums / sizeof enums[0]; i++) {
        yyjson_val *value = tt_json_get(input, enums[i][0]);
        if (value != NULL && !is_among(tt_json_str_of(value), enums[i][1])) {
            return tt_arena_printf(arena, "%s must be one of: %s", enums[i][0], enums[i][1]);
        }
    }
    if (headers != NULL && !yyjson_is_obj(headers)) {
        return "Headers must be an object";
    }
    return query != NULL && !yyjson_is_obj(query) && !yyjson_is_str(query)
               ? "QueryParameters must be an object or a string"
               : NULL;
}

const char *http_task_problem(struct tt_arena *arena, yyjson_val *input)
{
    static const char *const objects[][2] = {
        {"Authentication", "ConnectionArn"},
        {"Transform", "RequestBodyEncoding RequestEncodingOptions"},
        {"Transform.RequestEncodingOptions", "ArrayFormat"}};
    if (yyjson_obj_get(input, "InvocationConfig") != NULL) { /* executor.c renames a single one */
        return "specify either InvocationConfig or Authentication, not both";
    }
    const char *problem =
        object_problem(arena, "the parameters", input,
                       "ApiEndpoint Method Authentication InvocationConfig Headers "
                       "QueryParameters RequestBody Transform");
    for (size_t i = 0; problem == NULL && i < sizeof objects / sizeof objects[0]; i++) {
        problem =
            object_problem(arena, objects[i][0], tt_json_get(input, objects[i][0]), objects[i][1]);
    }
    return problem != NULL ? problem : value_problem(arena, input);
}

/* ---- the result ---- */

/* Returns the reason phrase of a successful status code (RFC 9110), which HTTP/2 does not send. */
static const char *status_text(int64_t code)
{
    static const char *const texts[] = {
        "OK",         "Created",       "Accepted",        "Non-Authoritative Information",
        "No Content", "Reset Content", "Partial Content", "Multi-Status"};
    return code >= 200 && code <= 207 ? texts[code - 200] : "";
}

static bool is_binary(yyjson_val *result)
{
    static const char *const types[] = {"application/octet-stream", "image/", "video/", "audio/"};
    struct tt_str type =
        tt_json_str_of(yyjson_arr_get_first(tt_json_get(result, "Headers.content-type")));
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (tt_str_starts(type, tt_str_c(types[i]))) {
            return true;
        }
    }
    return false;
}

static yyjson_mut_val *fail(yyjson_mut_doc *doc, const char *error, struct tt_str cause)
{
    return TT_JSON_BUILD(doc, "{phase: %, error: %, cause: %}", TT_IN("Failed"), TT_IN(error),
                         TT_IN(cause));
}

yyjson_mut_val *http_task_status(struct tt_arena *arena, yyjson_mut_doc *doc, yyjson_val *result)
{
    int64_t code = tt_json_get_i64(result, "StatusCode", 0);
    yyjson_val *body = yyjson_obj_get(result, "ResponseBody");
    if (code < 300 && is_binary(result)) {
        return fail(doc, "States.Runtime", TT_STR("the response has a binary content type"));
    }
    if (code < 300) {
        yyjson_mut_val *output = yyjson_val_mut_copy(doc, result);
        return tt_json_put_str(doc, output, TT_STR("StatusText"), tt_str_c(status_text(code)))
                   ? TT_JSON_BUILD(doc, "{phase: %, output: %}", TT_IN("Succeeded"), TT_IN(output))
                   : NULL;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    tt_json_write(&text, body);
    struct tt_str cause = yyjson_is_str(body) ? tt_json_str_of(body) : tt_buf_view(&text);
    const char *error = tt_arena_printf(arena, "States.Http.StatusCode.%lld", (long long)code);
    return error != NULL ? fail(doc, error, tt_elide_copy(arena, cause, TT_MESSAGE_SIZE + 1))
                         : NULL;
}
