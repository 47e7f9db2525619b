/* The states of a session:
 *
 *   OPENING ──▶ DESCRIBING ──▶ CHECKING ──▶ CONFIGURING ──▶ READY
 *      └────────────┴─────────────┴──────────────┴───────────┴──▶ EXITED (process exited)
 *
 * DESCRIBING is skipped if the schema for that checksum is cached. A failed session is withdrawn:
 * it stops with its last member, and new members get a new session. */
#include "reconciler/terraform/host.h"

#include <openssl/evp.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/map.h"
#include "base/siphash.h"
#include "base/sm.h"
#include "lib/tls/seal.h"
#include "reconciler/provider/sandbox.h"
#include "reconciler/terraform/settings.h"

enum {
    COMMON_MAX = 32, /* sessions that are not dedicated */
    DEDICATED_MAX = 128,
    SESSIONS_MAX = COMMON_MAX + DEDICATED_MAX,
    OVERCOMMIT_MS = 1000, /* between starts beyond the memory budget */
    SETTLE_MS = 5000,     /* added to that during a start; also the idle time beyond the budget */
    RETIRED_MAX = 2,      /* with the same fingerprint */
    SIBLINGS_MAX = 8,     /* see is_sibling */
    SIBLINGS_KEPT = 3,    /* beyond this number, a new session stops its idle siblings */
    DESCRIPTIONS_MAX = 32,
    SCHEMA_SIZE_MAX = 64 << 20,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 16 << 20,
    TICK_MS = 1000,
    START_MS = 120000, /* from start until ready; large providers are slow */
    IDLE_MS = 300000,  /* without members, until it is stopped */
    DIGEST_SIZE = 32,
};
/* Providers use the version to detect old hosts. */
#define TERRAFORM_VERSION "1.11.4"

enum state { OPENING, DESCRIBING, CHECKING, CONFIGURING, READY, EXITED };

struct tf_host {
    struct tt_loop *loop;             /* borrowed */
    struct tt_process_runner *runner; /* owned */
    struct tt_map *sessions;          /* owned: fingerprint → joinable session */
    struct tt_map *descriptions;      /* owned: checksum → owned struct tf_description */
    struct tt_list retired;           /* sessions whose process runs until their members leave */
    struct tt_timer tick;             /* until close */
    uint64_t budget;                  /* bytes of memory for dedicated sessions */
    uint64_t overcommit_ms;           /* monotonic time of the last start beyond the budget */
    uint64_t overcommit_ns_hash;      /* of the namespace of that start */
    size_t refs;                      /* one per session, plus one for the timer */
};

struct tf_session {
    struct tt_sm sm;               /* enum state */
    struct tf_host *host;          /* borrowed */
    char fingerprint[DIGEST_SIZE]; /* key in host->sessions */
    char *sha256;                  /* owned; of the executable */
    struct tt_secret *settings;    /* owned; freed once ready */
    struct tf_plugin *plugin;      /* NULL in state EXITED */
    struct tt_list waiting;        /* members waiting for `ready` */
    struct tt_list link;           /* in host->retired, or empty */
    char *ns;                      /* owned; of the first member that had one, or NULL */
    bool is_dedicated;             /* only members of `ns` can join */
    char *provider;                /* owned; the name of the Provider */
    uint64_t memory_size;          /* estimated; 0 unless it is dedicated */
    bool is_shared;                /* a member of another namespace has joined since */
    size_t member_count;           /* including waiting ones */
    struct tt_grpc_call describe;  /* in state DESCRIBING */
    struct tt_unary call;          /* in states CHECKING and CONFIGURING */
    struct tt_err err;             /* why it is unusable */
    uint64_t since_ms;             /* monotonic time of the start, then of the last use */
    /* The provider's schemas; owned; NULL until known. */
    struct tf_description *description;
    /* Of the states CHECKING and CONFIGURING; owned. A tenant's identity affects them in a
     * dedicated session, so they must not quarantine the shared Provider. */
    struct tt_crash_context *config_crash_context;
};

static const struct {
    const char *paths[2];                    /* in protocol 5 and 6 */
    const ProtobufCMessageDescriptor *reply; /* the response type */
} rpcs[TF_RPC_COUNT] = {
#define SERVICE(five, six)                                                                         \
    {                                                                                              \
        "/tfplugin5.Provider/" five, "/tfplugin6.Provider/" six                                    \
    }
#define REPLY(name) &tutti__tfplugin__##name##_response__descriptor
    [TF_RPC_SCHEMA] = {SERVICE("GetSchema", "GetProviderSchema"), REPLY(schema)},
    [TF_RPC_VALIDATE_CONFIG] = {SERVICE("PrepareProviderConfig", "ValidateProviderConfig"),
                                REPLY(provider_config)},
    [TF_RPC_CONFIGURE] = {SERVICE("Configure", "ConfigureProvider"), REPLY(diagnostics)},
    [TF_RPC_VALIDATE] = {SERVICE("ValidateResourceTypeConfig", "ValidateResourceConfig"),
                         REPLY(diagnostics)},
    [TF_RPC_VALIDATE_DATA] = {SERVICE("ValidateDataSourceConfig", "ValidateDataResourceConfig"),
                              REPLY(diagnostics)},
    [TF_RPC_UPGRADE] = {SERVICE("UpgradeResourceState", "UpgradeResourceState"), REPLY(upgrade)},
    [TF_RPC_READ] = {SERVICE("ReadResource", "ReadResource"), REPLY(read)},
    [TF_RPC_PLAN] = {SERVICE("PlanResourceChange", "PlanResourceChange"), REPLY(plan)},
    [TF_RPC_APPLY] = {SERVICE("ApplyResourceChange", "ApplyResourceChange"), REPLY(apply)},
    [TF_RPC_IMPORT] = {SERVICE("ImportResourceState", "ImportResourceState"), REPLY(import)},
    [TF_RPC_DATA] = {SERVICE("ReadDataSource", "ReadDataSource"), REPLY(data)},
#undef SERVICE
#undef REPLY
};

static bool is_sane(const struct tt_sm *sm, uint32_t state)
{
    const struct tf_session *session = TT_CONTAINER_OF(sm, const struct tf_session, sm);
    return (session->plugin == NULL) == (state == EXITED) &&
           (state != READY || session->settings == NULL);
}
#define TO(state) TT_SM_BIT(state)
static const struct tt_sm_state states[] = {
    [OPENING] = {"opening", TO(DESCRIBING) | TO(CHECKING) | TO(EXITED), false},
    [DESCRIBING] = {"describing", TO(CHECKING) | TO(EXITED), false},
    [CHECKING] = {"checking", TO(CONFIGURING) | TO(EXITED), false},
    [CONFIGURING] = {"configuring", TO(READY) | TO(EXITED), false},
    [READY] = {"ready", TO(EXITED), false},
    [EXITED] = {"exited", 0, true},
};
static const struct tt_sm_def machine = {"session", states, 6, is_sane};

/* ---- teardown ---- */

static void host_unref(struct tf_host *host)
{
    if (--host->refs == 0) {
        tt_process_runner_close(host->runner);
        tt_map_free(host->sessions);
        tt_map_free(host->descriptions);
        tt_free(host);
    }
}

static void session_free(struct tf_session *session)
{
    struct tf_host *host = session->host;
    tt_sm_fini(&session->sm);
    tt_secret_free(session->settings);
    tf_description_free(session->description);
    tt_free(session->sha256);
    tt_free(session->ns);
    tt_free(session->provider);
    tt_crash_context_unref(session->config_crash_context);
    tt_free(session);
    host_unref(host);
}

/* Prevents new members from joining the session. */
static void withdraw(struct tf_session *session)
{
    struct tt_str key = tt_str(session->fingerprint, sizeof session->fingerprint);
    if (tt_map_get(session->host->sessions, key) == session) {
        (void)tt_map_remove(session->host->sessions, key); /* known to exist */
    }
}

static void release(struct tf_session *session)
{
    if (--session->member_count > 0) {
        return;
    }
    if (tt_sm_state(&session->sm) == READY) {
        session->since_ms = tt_loop_now_ms(session->host->loop);
    }
    if (tt_sm_state(&session->sm) == EXITED) {
        session_free(session);
    } else if (session->err.code != TT_OK) {
        tf_plugin_stop(session->plugin);
    }
}

void tf_session_leave(struct tf_member *member)
{
    struct tf_session *session = member->session;
    tt_list_remove(&member->link);
    member->session = NULL;
    release(session);
}

/* Calls `ready` for each waiting member. A callback may remove itself or other members. */
static void notify_members(struct tf_session *session)
{
    const struct tt_err *err = session->err.code != TT_OK ? &session->err : NULL;
    session->member_count++; /* keeps the session alive during callbacks */
    if (err != NULL) {
        withdraw(session);
    }
    while (!tt_list_empty(&session->waiting)) {
        struct tf_member *member =
            TT_CONTAINER_OF(tt_list_pop_front(&session->waiting), struct tf_member, link);
        member->ready(member, err);
    }
    release(session);
}

/* Reports whether `cause` has a crash message that may contain a value that the provider received.
 * Go's runtime errors contain only types and numbers. */
static bool may_quote_values(const char *cause)
{
    struct tt_str crash = tf_crash_message(tt_str_c(cause));
    return crash.len > 0 && !tt_str_starts(crash, TT_STR("panic: runtime error: ")) &&
           !tt_str_starts(crash, TT_STR("panic: interface conversion: "));
}

/* Returns the reason for an exit as the members may report it. A member can redact only its own
 * secret values, and the process does not tell which call crashed it. */
static const char *exit_reason(const struct tf_session *session, const char *cause)
{
    bool has_served_others =
        tt_sm_state(&session->sm) == READY && (session->is_shared || session->member_count > 1);
    return has_served_others && may_quote_values(cause)
               ? "the provider panicked; the message is omitted because it may contain values of "
                 "other resources"
               : cause;
}

static void plugin_ended(void *ctx, const struct tt_err *err)
{
    struct tf_session *session = ctx;
    if (err != NULL) {
        /* A panic message may quote an argument. Objects report it after redaction. */
        struct tt_err logged;
        const char *cause = tt_err_cause(err);
        tt_err_init(&logged);
        TT_IGNORE(TT_FAIL(&logged, err->code, "%s",
                          may_quote_values(cause) ? "the provider panicked" : cause));
        TT_LOG(TT_LOG_WARN, "terraform", "a provider exited", TT_F_ERR(&logged));
    }
    if (session->err.code == TT_OK) {
        TT_IGNORE(TT_FAIL(&session->err, err != NULL ? err->code : TT_EUNAVAILABLE, "%s",
                          err != NULL ? exit_reason(session, tt_err_cause(err))
                                      : "the provider was stopped"));
    }
    session->plugin = NULL;
    tt_list_remove(&session->link);
    tt_sm_move(&session->sm, EXITED);
    notify_members(session);
}

/* ---- configuring ---- */

static void advance(struct tf_session *session);

static void on_response(struct tt_unary *call, const struct tt_err *err)
{
    struct tf_session *session = call->ctx;
    int r = TT_OK;
    if (err != NULL) {
        tf_plugin_stop(session->plugin); /* plugin_ended reports the reason */
        tt_unary_fini(call);
        return;
    }
    if (tt_sm_state(&session->sm) == CHECKING) {
        const Tutti__Tfplugin__ProviderConfigResponse *reply = (const void *)call->reply;
        r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, &session->err);
    } else {
        const Tutti__Tfplugin__DiagnosticsResponse *reply = (const void *)call->reply;
        r = tf_diagnose(reply->diagnostics, reply->n_diagnostics, &session->err);
    }
    tt_unary_fini(call);
    if (r == TT_OK) {
        advance(session);
    } else {
        notify_members(session);
    }
}

/* Encodes the Provider's configuration according to the provider's schema. */
static int write_settings(struct tf_session *session, struct tt_buf *buf, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct tf_schema schema = {.type = NULL};
    yyjson_mut_doc *given = NULL;
    yyjson_mut_val *value = NULL;
    tt_arena_hold_secret(arena);
    int r = tf_description_schema(tf_session_description(session), TT_STR(""), arena, &schema, err);
    if (r == TT_OK) {
        r = tt_json_parse(arena, tt_secret_reveal(session->settings), TT_JSON_DUPLICATES_REJECT,
                          NULL, &given, err);
    }
    if (r == TT_OK) {
        r = tf_settings(given, schema.type, yyjson_mut_doc_get_root(given), &value, err);
    }
    if (r == TT_OK) {
        tf_value_write(buf, schema.type, value);
    }
    return r == TT_OK && !tt_buf_ok(buf) ? TT_FAIL(err, TT_ETOOLARGE, "exceeds the size limit") : r;
}

static int send_config(struct tf_session *session, bool is_check, struct tt_err *err)
{
    TT_CRASH_SCOPE(session->config_crash_context);
    TT_AUTO_BUF struct tt_buf settings;
    tt_buf_init(&settings, TF_VALUE_SIZE_MAX);
    int r = write_settings(session, &settings, err);
    Tutti__Tfplugin__DynamicValue value;
    tutti__tfplugin__dynamic_value__init(&value);
    value.msgpack = (ProtobufCBinaryData){settings.len, (uint8_t *)settings.ptr};
    Tutti__Tfplugin__ProviderConfig check;
    tutti__tfplugin__provider_config__init(&check);
    check.config = &value;
    Tutti__Tfplugin__ConfigureRequest configure;
    tutti__tfplugin__configure_request__init(&configure);
    char version[] = TERRAFORM_VERSION;
    configure.terraform_version = version;
    configure.config = &value;
    session->call = (struct tt_unary){.done = on_response, .ctx = session};
    if (r == TT_OK) {
        r = tf_session_call(session, is_check ? TF_RPC_VALIDATE_CONFIG : TF_RPC_CONFIGURE,
                            is_check ? &check.base : &configure.base, &session->call, err);
    }
    if (settings.ptr != NULL) {
        OPENSSL_cleanse(settings.ptr, settings.len);
    }
    return r != TT_OK ? TT_WRAP(err, r, "spec.configuration") : r;
}

/* Loads the schema that an earlier session of this executable has cached. */
static void load_cached_schema(struct tf_session *session)
{
    const struct tf_description *known =
        tt_map_get(session->host->descriptions, tt_str_c(session->sha256));
    if (session->description == NULL && known != NULL) {
        session->description = tf_description_copy(known);
    }
}

/* Caches the schema for later sessions. A full cache evicts an arbitrary entry, because executables
 * get superseded. */
static void cache_schema(const struct tf_session *session)
{
    struct tt_map *known = session->host->descriptions;
    struct tt_str key;
    void *value;
    size_t at = 0;
    if (tt_map_count(known) == DESCRIPTIONS_MAX && tt_map_next(known, &at, &key, &value)) {
        (void)tt_map_remove(known, key); /* known to exist */
    }
    int r = tt_map_set(known, tt_str_c(session->sha256), tf_description_copy(session->description),
                       NULL);
    TT_ASSERT(r == TT_OK); /* an entry is free */
}

static void described(struct tt_grpc_call *call, const struct tt_err *err)
{
    struct tf_session *session = call->ctx;
    if (err != NULL) {
        tf_plugin_stop(session->plugin); /* plugin_ended reports the reason */
        return;
    }
    int r = tf_description_new(call->reply, &session->description, &session->err);
    if (r == TT_OK) {
        cache_schema(session);
        advance(session);
    } else {
        notify_members(session);
    }
}

static int describe(struct tf_session *session, struct tt_err *err)
{
    session->describe = (struct tt_grpc_call){
        .path = rpcs[TF_RPC_SCHEMA].paths[tf_plugin_protocol(session->plugin) - 5],
        .message_size_max = SCHEMA_SIZE_MAX,
        .done = described,
        .ctx = session};
    return tt_grpc_start(tf_plugin_client(session->plugin), &session->describe, TT_STR(""), err);
}

/* Starts the next step after the previous one has completed. */
static void advance(struct tf_session *session)
{
    uint32_t state = tt_sm_state(&session->sm);
    int r = TT_OK;
    load_cached_schema(session);
    if (state == OPENING && session->description == NULL) {
        tt_sm_move(&session->sm, DESCRIBING);
        r = describe(session, &session->err);
    } else if (state == OPENING || state == DESCRIBING) {
        tt_sm_move(&session->sm, CHECKING);
        r = send_config(session, true, &session->err);
    } else if (state == CHECKING) {
        tt_sm_move(&session->sm, CONFIGURING);
        r = send_config(session, false, &session->err);
    } else {
        tt_secret_free(TT_TAKE(session->settings));
        tt_sm_move(&session->sm, READY);
        notify_members(session);
    }
    if (r != TT_OK) {
        notify_members(session);
    }
}

static void plugin_opened(void *ctx)
{
    advance(ctx);
}

/* ---- members ---- */

static void fingerprint_of(const struct tf_session_config *desired, char out[DIGEST_SIZE])
{
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    const struct tt_str parts[] = {tt_str_c(desired->launch.path),
                                   desired->launch.sha256,
                                   tt_str_c(desired->launch.profile),
                                   desired->launch.env,
                                   desired->settings,
                                   desired->provider,
                                   tt_str((const char *)&desired->ns_revision, sizeof(uint64_t)),
                                   desired->needs_isolation ? desired->ns : TT_STR("")};
    bool ok = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        uint64_t size = parts[i].len; /* length prefix, to keep the parts distinct */
        ok = ok && EVP_DigestUpdate(md, &size, sizeof size) == 1 &&
             EVP_DigestUpdate(md, parts[i].ptr, parts[i].len) == 1;
    }
    ok = ok && EVP_DigestFinal_ex(md, (unsigned char *)out, NULL) == 1;
    TT_ASSERT(ok); /* fails only without memory */
    EVP_MD_CTX_free(md);
}

/* Estimates the private memory of a process from the size of its executable (ADR 0582). Unlike a
 * measurement, the estimate is known before the start, and a tenant cannot inflate it. */
static uint64_t estimate_memory(const struct tf_session_config *desired)
{
    struct stat file;
    return desired->needs_isolation && stat(desired->launch.path, &file) == 0
               ? (16 << 20) + (uint64_t)file.st_size / 4
               : 0;
}

/* Reports whether `session` serves the same Provider and namespaces, with any configuration. */
static bool is_sibling(const struct tf_session *session, const struct tf_session_config *desired)
{
    return session->is_dedicated == desired->needs_isolation &&
           tt_str_eq_c(desired->provider, session->provider) &&
           (!session->is_dedicated || tt_str_eq_c(desired->ns, session->ns));
}

/* Returns `session` if it has been idle for longer than `idle`, which may be NULL, else `idle`. */
static struct tf_session *least_recently_used(struct tf_session *idle, struct tf_session *session)
{
    return session->member_count == 0 && (idle == NULL || session->since_ms < idle->since_ms)
               ? session
               : idle;
}

/* The joinable sessions that are dedicated, or those that are not. */
struct usage {
    size_t count;
    uint64_t memory_size, busy_memory_size;
    struct tf_session *idle; /* the least recently used without members, or NULL */
    bool is_starting;        /* one is not ready yet */
    size_t sibling_count;
    struct tf_session *idle_sibling; /* like `idle` */
};

static struct usage usage_of(const struct tf_host *host, const struct tf_session_config *desired)
{
    struct usage usage = {.count = 0};
    struct tt_str key;
    void *value;
    for (size_t i = 0; tt_map_next(host->sessions, &i, &key, &value);) {
        struct tf_session *session = value;
        if (session->is_dedicated != desired->needs_isolation) {
            continue;
        }
        usage.count++;
        usage.is_starting |= tt_sm_state(&session->sm) != READY;
        usage.memory_size += session->memory_size;
        usage.busy_memory_size += session->member_count > 0 ? session->memory_size : 0;
        usage.idle = least_recently_used(usage.idle, session);
        if (is_sibling(session, desired)) {
            usage.sibling_count++;
            usage.idle_sibling = least_recently_used(usage.idle_sibling, session);
        }
    }
    return usage;
}

bool tf_host_admit(struct tf_host *host, const struct tf_session_config *desired)
{
    if (!desired->needs_isolation) {
        return true;
    }
    struct usage usage = usage_of(host, desired);
    if (usage.sibling_count > 0 ||
        usage.busy_memory_size + estimate_memory(desired) <= host->budget) {
        return true;
    }
    /* Calls can take hours, so the budget only slows starts. Namespaces take turns. */
    uint64_t now_ms = tt_loop_now_ms(host->loop), hash = tt_keyed_hash(desired->ns);
    uint64_t turns = hash == host->overcommit_ns_hash ? 3 : 1;
    if (now_ms <
        host->overcommit_ms + turns * OVERCOMMIT_MS + (usage.is_starting ? SETTLE_MS : 0)) {
        return false;
    }
    host->overcommit_ms = now_ms;
    host->overcommit_ns_hash = hash;
    return true;
}

/* Limits the processes of one Provider. Each version of its Secret starts a process, and a tenant
 * that writes the Secret can keep each one running with a slow call. */
static int limit_siblings(struct tf_host *host, const struct tf_session_config *desired,
                          struct tt_err *err)
{
    struct usage usage = usage_of(host, desired);
    size_t retired_count = 0;
    for (const struct tt_list *at = host->retired.next; at != &host->retired; at = at->next) {
        const struct tf_session *session = TT_CONTAINER_OF(at, const struct tf_session, link);
        retired_count += session->member_count > 0 && is_sibling(session, desired);
    }
    while (usage.idle_sibling != NULL && usage.sibling_count + retired_count >= SIBLINGS_KEPT) {
        withdraw(usage.idle_sibling);
        tf_plugin_stop(usage.idle_sibling->plugin);
        usage = usage_of(host, desired);
    }
    return usage.sibling_count + retired_count < SIBLINGS_MAX
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY,
                         "%d earlier processes of the Provider still have running calls; change "
                         "its configuration and Secrets less often",
                         SIBLINGS_MAX);
}

/* Stops idle sessions until a new one fits. */
static int make_room(struct tf_host *host, const struct tf_session_config *desired,
                     uint64_t memory_size, struct tt_err *err)
{
    size_t count_max = desired->needs_isolation ? DEDICATED_MAX : COMMON_MAX;
    struct usage usage = usage_of(host, desired);
    while (usage.idle != NULL &&
           (usage.count == count_max || usage.memory_size + memory_size > host->budget)) {
        withdraw(usage.idle);
        tf_plugin_stop(usage.idle->plugin);
        usage = usage_of(host, desired);
    }
    return usage.count < count_max
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY, "the limit of %zu running providers is reached", count_max);
}

static int new_session(struct tf_host *host, const struct tf_session_config *desired,
                       const char fingerprint[DIGEST_SIZE], struct tf_session **ret,
                       struct tt_err *err)
{
    uint64_t memory_size = estimate_memory(desired);
    int r = limit_siblings(host, desired, err);
    if (r == TT_OK) {
        r = make_room(host, desired, memory_size, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tf_session *session = TT_NEW(struct tf_session);
    memcpy(session->fingerprint, fingerprint, DIGEST_SIZE);
    r = tt_map_set(host->sessions, tt_str(fingerprint, DIGEST_SIZE), session, NULL);
    TT_ASSERT(r == TT_OK); /* SESSIONS_MAX is the sum of the limits in make_room */
    session->is_dedicated = desired->needs_isolation;
    session->config_crash_context =
        session->is_dedicated ? tt_crash_capture() : tt_crash_context_ref(desired->crash_context);
    TT_CRASH_SCOPE(desired->crash_context);
    session->provider = tt_str_xdup(desired->provider);
    session->memory_size = memory_size;
    session->host = host;
    session->sha256 = tt_str_xdup(desired->launch.sha256);
    session->settings = tt_secret_new(desired->settings);
    session->since_ms = tt_loop_now_ms(host->loop);
    load_cached_schema(session);
    tt_list_init(&session->waiting);
    tt_list_init(&session->link);
    tt_err_init(&session->err);
    host->refs++;
    const struct tf_plugin_config config = {.loop = host->loop,
                                            .runner = host->runner,
                                            .launch = desired->launch,
                                            .opened = plugin_opened,
                                            .ended = plugin_ended,
                                            .ctx = session};
    session->plugin = tf_plugin_new(&config);
    tt_sm_init(&session->sm, &machine, OPENING);
    *ret = session;
    return TT_OK;
}

int tf_session_join(struct tf_host *host, const struct tf_session_config *desired,
                    struct tf_member *member, struct tt_err *err)
{
    char fingerprint[DIGEST_SIZE];
    if (desired->settings.len > TT_SEAL_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the configuration and its Secrets exceed %d MiB",
                       TT_SEAL_SIZE_MAX >> 20);
    }
    fingerprint_of(desired, fingerprint);
    struct tf_session *session = tt_map_get(host->sessions, tt_str(fingerprint, DIGEST_SIZE));
    int r = session == NULL ? new_session(host, desired, fingerprint, &session, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (desired->ns.len > 0) {
        session->ns = session->ns != NULL ? session->ns : tt_str_xdup(desired->ns);
        session->is_shared |= !tt_str_eq_c(desired->ns, session->ns);
    }
    member->session = session;
    session->member_count++;
    tt_list_init(&member->link);
    if (tt_sm_state(&session->sm) == READY) {
        member->ready(member, NULL);
    } else {
        tt_list_push_back(&session->waiting, &member->link);
    }
    return TT_OK;
}

/* Counts the retired sessions with the fingerprint of `session`. */
static size_t count_retired(const struct tf_session *session)
{
    const struct tt_list *all = &session->host->retired;
    size_t count = 0;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        const struct tf_session *other = TT_CONTAINER_OF(at, const struct tf_session, link);
        count += memcmp(other->fingerprint, session->fingerprint, DIGEST_SIZE) == 0;
    }
    return count;
}

void tf_session_retire(struct tf_session *session)
{
    /* A tenant can make calls time out, and keep each process running with another call. */
    if (session->err.code != TT_OK ||
        (session->member_count > 1 && count_retired(session) >= RETIRED_MAX)) {
        return;
    }
    withdraw(session);
    tt_list_push_back(&session->host->retired, &session->link);
    TT_IGNORE(TT_FAIL(&session->err, TT_EUNAVAILABLE, "the provider does not respond"));
}

void tf_session_abort(struct tf_member *member)
{
    struct tf_session *session = member->session;
    TT_ASSERT(tt_list_empty(&member->link));
    if (session->plugin == NULL) {
        member->ready(member, &session->err);
        return;
    }
    tt_list_push_back(&session->waiting, &member->link);
    withdraw(session);
    tf_plugin_stop(session->plugin);
}

const struct tf_description *tf_session_description(const struct tf_session *session)
{
    return session->description;
}

int tf_session_call(struct tf_session *session, enum tf_rpc rpc, const ProtobufCMessage *request,
                    struct tt_unary *call, struct tt_err *err)
{
    if (session->plugin == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "%s", tt_err_cause(&session->err));
    }
    call->reply_type = rpcs[rpc].reply;
    return tt_unary_start(tf_plugin_client(session->plugin), call,
                          rpcs[rpc].paths[tf_plugin_protocol(session->plugin) - 5], request, 0,
                          err);
}

/* ---- the host ---- */

static void on_tick(struct tt_timer *timer)
{
    struct tf_host *host = TT_CONTAINER_OF(timer, struct tf_host, tick);
    uint64_t now = tt_loop_now_ms(host->loop);
    struct usage usage = usage_of(host, &(struct tf_session_config){.needs_isolation = true});
    bool is_overcommitted = usage.count > 1 && usage.memory_size > host->budget;
    struct tt_str key;
    void *value;
    for (size_t i = 0; tt_map_next(host->sessions, &i, &key, &value);) {
        struct tf_session *session = value;
        bool is_ready = tt_sm_state(&session->sm) == READY;
        uint64_t idle_ms = is_overcommitted && session == usage.idle ? SETTLE_MS : IDLE_MS;
        if (!is_ready && now > session->since_ms + START_MS && session->err.code == TT_OK) {
            TT_IGNORE(TT_FAIL(&session->err, TT_EUNAVAILABLE,
                              "the provider was not ready within %d s", START_MS / 1000));
            tf_plugin_stop(session->plugin); /* plugin_ended notifies the members */
        } else if (is_ready && session->member_count == 0 && now > session->since_ms + idle_ms) {
            withdraw(session);
            tf_plugin_stop(session->plugin);
        }
    }
}

struct tf_host *tf_host_new(struct tt_loop *loop, const struct tt_sandbox *sandbox,
                            uint64_t memory_size)
{
    struct tf_host *host = TT_NEW(struct tf_host);
    const struct tt_process_config config = {
        .dir = sandbox_work_dir(), .sandbox = sandbox, .calls_max = 2 * SESSIONS_MAX};
    host->budget = memory_size / 4;
    host->loop = loop;
    host->runner = tt_process_runner_new(loop, &config);
    host->sessions = tt_map_new(SESSIONS_MAX, NULL);
    host->descriptions = tt_map_new(DESCRIPTIONS_MAX, tf_description_free);
    host->refs = 1;
    tt_list_init(&host->retired);
    tt_timer_init(&host->tick, loop, on_tick);
    tt_timer_start(&host->tick, TICK_MS, TICK_MS);
    return host;
}

static void tick_closed(struct tt_timer *timer)
{
    host_unref(TT_CONTAINER_OF(timer, struct tf_host, tick));
}

void tf_host_close(struct tf_host *host)
{
    struct tt_str key;
    void *value;
    for (size_t i = 0; tt_map_next(host->sessions, &i, &key, &value);) {
        struct tf_session *session = value;
        TT_ASSERT(session->member_count == 0);
        withdraw(session);
        tf_plugin_stop(session->plugin);
    }
    tt_timer_close(&host->tick, tick_closed);
}
