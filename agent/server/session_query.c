/* Parameters are processed one at a time, because `command` may repeat any number of times. */
#include "agent/server/session_query.h"

#include "lib/http/uri.h"

static size_t count_parameters(struct tt_str query)
{
    size_t count = 1;
    for (size_t i = 0; i < query.len; i++) {
        count += query.ptr[i] == '&';
    }
    return count;
}

/* Decodes a parameter's name or value into a NUL-terminated string. */
static int decode(struct tt_arena *arena, struct tt_str text, char **ret_text, struct tt_err *err)
{
    char *out = tt_arena_alloc(arena, text.len + 1);
    if (out == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the command is too long");
    }
    ptrdiff_t size = tt_uri_decode(text, true, out, text.len);
    if (size < 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the request URL has an invalid escape");
    }
    out[size] = '\0';
    *ret_text = out;
    return TT_OK;
}

static bool is_true(struct tt_str value)
{
    return tt_str_eq_nocase(value, TT_STR("true")) || tt_str_eq_c(value, "1");
}

/* Adds a comma-separated list of ports to the session. */
static int add_ports(struct rt_session *session, struct tt_str list, struct tt_err *err)
{
    struct tt_str text;
    while (list.len > 0 && tt_str_cut(&list, ',', &text)) {
        uint64_t port = 0;
        if (!tt_str_to_u64(text, &port) || port == 0 || port > UINT16_MAX ||
            session->port_count == RT_SESSION_PORTS_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "ports must list at most %d numbers from 1 to 65535",
                           RT_SESSION_PORTS_MAX);
        }
        session->ports[session->port_count++] = (uint16_t)port;
    }
    return TT_OK;
}

/* Applies one parameter. Unknown ones are ignored, including `container`, which is in the path. */
static int apply_parameter(struct session_query *query, const char **words, struct tt_str name,
                           struct tt_str value, struct tt_arena *arena, struct tt_err *err)
{
    struct rt_session *session = &query->session;
    char *key = NULL, *word = NULL;
    /* Decode both, as the server does for the admission webhooks that approved this query. */
    int r = decode(arena, name, &key, err);
    if (r == TT_OK) {
        r = decode(arena, value, &word, err);
    }
    if (r != TT_OK) {
        return r;
    }
    name = tt_str_c(key);
    value = tt_str_c(word);
    if (tt_str_eq_c(name, "stdin")) {
        session->has_stdin = is_true(value);
    } else if (tt_str_eq_c(name, "stdout")) {
        session->has_stdout = is_true(value);
    } else if (tt_str_eq_c(name, "stderr")) {
        session->has_stderr = is_true(value);
    } else if (tt_str_eq_c(name, "tty")) {
        session->has_tty = is_true(value);
    } else if (tt_str_eq_c(name, "priority")) {
        session->has_priority = is_true(value); /* the last value is the server's */
    } else if (tt_str_eq_c(name, "podUID")) {
        query->pod_uid = value; /* likewise */
    } else if (tt_str_eq_c(name, "command") && session->kind == RT_SESSION_EXEC) {
        words[query->command_count++] = word;
    } else if (tt_str_eq_c(name, "ports") && session->kind == RT_SESSION_PORTS) {
        return add_ports(session, value, err);
    }
    return TT_OK;
}

static int check(const struct session_query *query, struct tt_err *err)
{
    const struct rt_session *session = &query->session;
    if (session->kind == RT_SESSION_PORTS) {
        return TT_OK;
    }
    if (session->kind == RT_SESSION_EXEC && query->command_count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "you must specify at least one command for the container");
    }
    return session->has_stdin || session->has_stdout || session->has_stderr
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "you must specify at least 1 of stdin, stdout, stderr");
}

int session_query_parse(struct tt_str query, struct tt_arena *arena,
                        struct session_query *ret_query, struct tt_err *err)
{
    struct session_query result = {.session = {.kind = ret_query->session.kind}};
    const char **words = tt_arena_alloc(arena, count_parameters(query) * sizeof *words);
    struct tt_str value;
    if (words == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the command has too many arguments");
    }
    while (query.len > 0 && tt_str_cut(&query, '&', &value)) {
        struct tt_str name;
        int r = tt_str_cut(&value, '=', &name)
                    ? apply_parameter(&result, words, name, value, arena, err)
                    : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    result.command = words;
    result.session.has_stderr = result.session.has_stderr && !result.session.has_tty;
    int r = check(&result, err);
    if (r == TT_OK) {
        *ret_query = result;
    }
    return r;
}
