/* Serves the status and the mount table, which clients read before they use a secrets engine. The
 * table is fixed. */
#include "api/vault/call.h"

/* The Vault release whose API the routes follow. Clients compare it to enable features. */
#define API_VERSION "1.15.0"

static int respond_health(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct vault_call *call = rq->dialect_op;
    (void)version;
    (void)err;
    vault_respond_json(call, 200,
                       TT_JSON_BUILD(call->doc,
                                     "{initialized: true, sealed: %, standby: %, version: %,"
                                     " server_time_utc: %}",
                                     TT_IN((bool)false), TT_IN((bool)false), TT_IN(API_VERSION),
                                     TT_IN((int64_t)(vault_now_ms(call) / 1000))));
    return TT_OK;
}

/* Responds with 503 while this server cannot serve reads. */
static void read_health(struct vault_call *call)
{
    api_barrier(call->rq, respond_health);
}

static void read_seal_status(struct vault_call *call)
{
    bool is_sealed = call->rq->worker->api->config.sealer == NULL;
    vault_respond_json(call, 200,
                       TT_JSON_BUILD(call->doc,
                                     "{type: %, initialized: true, sealed: %, t: %, n: %,"
                                     " progress: %, version: %, storage_type: %}",
                                     TT_IN("static"), TT_IN(is_sealed), TT_IN(0), TT_IN(0),
                                     TT_IN(0), TT_IN(API_VERSION), TT_IN("tutti")));
}

/* Every server accepts every request, so clients need not find the leader. */
static void read_leader(struct vault_call *call)
{
    vault_respond_json(call, 200,
                       TT_JSON_BUILD(call->doc, "{ha_enabled: %, is_self: %, leader_address: %}",
                                     TT_IN((bool)false), TT_IN((bool)false), TT_IN("")));
}

static yyjson_mut_val *kv_mount(const struct vault_call *call)
{
    return TT_JSON_BUILD(call->doc, "{path: %, type: %, description: %, options: {version: %}}",
                         TT_IN("secret/"), TT_IN("kv"), TT_IN("Secrets of the namespace"),
                         TT_IN("2"));
}

static yyjson_mut_val *database_mount(const struct vault_call *call)
{
    return TT_JSON_BUILD(call->doc, "{path: %, type: %, description: %}", TT_IN("database/"),
                         TT_IN("database"), TT_IN("CredentialSources"));
}

static void read_mount(struct vault_call *call)
{
    struct tt_str rest = call->path, mount;
    (void)tt_str_cut(&rest, '/', &mount); /* never NULL here */
    if (tt_str_eq_c(mount, "secret")) {
        vault_respond_data(call, 200, kv_mount(call));
    } else if (tt_str_eq_c(mount, "database")) {
        vault_respond_data(call, 200, database_mount(call));
    } else { /* clients take 404 to mean version 1 of the engine */
        vault_fail(call, 400, "nothing is mounted at \"%.*s/\": key/value secrets are at secret/",
                   TT_STR_ARG(tt_utf8_head(mount, 200)));
    }
}

static void read_mounts(struct vault_call *call)
{
    yyjson_mut_val *mounts = yyjson_mut_obj(call->doc);
    bool ok = tt_json_put(call->doc, mounts, TT_STR("secret/"), kv_mount(call)) &&
              tt_json_put(call->doc, mounts, TT_STR("database/"), database_mount(call));
    vault_respond_data(call, 200, ok ? mounts : NULL);
}

const struct vault_route vault_system_routes[] = {
    {"sys/internal/ui/mounts/", VAULT_READ, read_mount},
    {"sys/mounts", VAULT_READ, read_mounts},
    {"sys/health", VAULT_READ, read_health},
    {"sys/seal-status", VAULT_READ, read_seal_status},
    {"sys/leader", VAULT_READ, read_leader},
    {NULL, VAULT_READ, NULL},
};
