/* Sends one GET /tutti/v1/cluster with this server's certificate, and reads the members from the
 * response. */
#include "server/join.h"

#include <stdio.h>

#include "api/client/api_client.h"
#include "lib/json/json.h"

enum { RESPONSE_ARENA_MAX = 4 << 20, CONFIG_TEXT_MAX = 16 << 10 };

/* Builds an in-memory kubeconfig, because the API client is configured by one. */
static int client_config(const struct server_options *options, struct tt_kubeconfig **ret_config,
                         struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, CONFIG_TEXT_MAX);
    struct tt_str urls = tt_str_c(options->join);
    struct tt_str first;
    if (!tt_str_cut(&urls, ',', &first)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--join: expected the https://HOST:PORT URL of a server");
    }
    tt_buf_printf(&text,
                  "{\"apiVersion\": \"v1\", \"kind\": \"Config\", \"current-context\": \"j\", "
                  "\"contexts\": [{\"name\": \"j\", \"context\": {\"cluster\": \"j\", \"user\": "
                  "\"j\"}}], \"users\": [{\"name\": \"j\", \"user\": {\"client-certificate\": "
                  "\"%s\", \"client-key\": \"%s\"}}], \"clusters\": [{\"name\": \"j\", "
                  "\"cluster\": {\"certificate-authority\": \"%s\", \"server\": \"%.*s\", "
                  "\"extensions\": [{\"name\": \"tutti\", \"extension\": {\"servers\": [",
                  options->cert, options->key, options->ca, TT_STR_ARG(first));
    struct tt_str url;
    for (bool more = false; urls.len > 0 && tt_str_cut(&urls, ',', &url); more = true) {
        tt_buf_printf(&text, "%s\"%.*s\"", more ? ", " : "", TT_STR_ARG(url));
    }
    tt_buf_c(&text, "]}}]}}]}");
    int r = tt_kubeconfig_parse(tt_buf_view(&text), NULL, NULL, ret_config, err);
    return r != TT_OK ? TT_WRAP(err, r, "--join %s", options->join) : TT_OK;
}

static void copy_text(char *out, size_t size, struct tt_str text)
{
    (void)snprintf(out, size, "%.*s", TT_STR_ARG(text));
}

static enum tt_member_role read_role(struct tt_str text)
{
    return tt_str_eq_c(text, "voter")     ? TT_ROLE_VOTER
           : tt_str_eq_c(text, "standby") ? TT_ROLE_STANDBY
                                          : TT_ROLE_SPARE;
}

static int read_response(const struct server_options *options, yyjson_val *root,
                         struct join_response *ret, struct tt_err *err)
{
    struct join_response response = {.member_count = 0};
    copy_text(response.cluster_id, sizeof response.cluster_id, tt_json_get_str(root, "clusterId"));
    int64_t config_index = tt_json_get_i64(root, "configIndex", 0);
    response.config_index = config_index > 0 ? (uint64_t)config_index : 0;
    size_t index;
    size_t count;
    yyjson_val *value;
    yyjson_arr_foreach(yyjson_obj_get(root, "members"), index, count, value)
    {
        if (response.member_count == TT_MEMBERS_MAX) {
            break;
        }
        struct tt_member *member = &response.members[response.member_count++];
        member->id = (uint64_t)tt_json_get_i64(value, "id", 0);
        copy_text(member->name, sizeof member->name, tt_json_get_str(value, "name"));
        copy_text(member->peer_address, sizeof member->peer_address,
                  tt_json_get_str(value, "peerAddress"));
        member->role = read_role(tt_json_get_str(value, "role"));
        if (strcmp(member->name, options->name) == 0) {
            response.member_id = member->id;
        }
    }
    if (response.cluster_id[0] == 0 || response.member_count == 0) {
        return TT_FAIL(err, TT_EPROTO, "the response has no cluster ID or no members");
    }
    if (response.member_id == 0) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the cluster has no member named %s: first run \"tuttictl cluster add %s "
                       "--peer-address %s\"",
                       options->name, options->name, options->peer_listen);
    }
    *ret = response;
    return TT_OK;
}

static int get_cluster(const struct server_options *options, const struct tt_kubeconfig *kubeconfig,
                       uint64_t timeout_ms, struct tt_api_result *ret_result, struct tt_err *err)
{
    const struct tt_api_client_config config = {
        .kubeconfig = kubeconfig, .timeout_ms = timeout_ms, .user_agent = "tuttid-join"};
    TT_AUTO(tt_api_blocking) client = NULL;
    int r = tt_api_blocking_new(&config, &client, err);
    if (r == TT_OK) {
        r = tt_api_blocking_call(client, "GET", TT_STR("/tutti/v1/cluster"), TT_STR_NONE,
                                 ret_result, err);
    }
    return r != TT_OK ? TT_WRAP(err, r, "fetch the members from %s", options->join) : TT_OK;
}

int join_fetch(const struct server_options *options, uint64_t timeout_ms,
               struct join_response *ret_response, struct tt_err *err)
{
    TT_AUTO(tt_kubeconfig) kubeconfig = NULL;
    struct tt_api_result result = {.status = 0};
    int r = client_config(options, &kubeconfig, err);
    if (r == TT_OK) {
        r = get_cluster(options, kubeconfig, timeout_ms, &result, err);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, RESPONSE_ARENA_MAX);
    yyjson_doc *doc = NULL;
    if (r == TT_OK) {
        r = tt_json_read(arena, tt_buf_view(&result.body), &doc, err);
    }
    if (r == TT_OK) {
        r = read_response(options, yyjson_doc_get_root(doc), ret_response, err);
    }
    tt_buf_fini(&result.body);
    return r != TT_OK ? TT_WRAP(err, r, "--join") : TT_OK;
}
