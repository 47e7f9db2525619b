/* Creates, renews and revokes PostgreSQL users. Every action can be repeated.
 *
 * A user is a member of the source's permanent role and starts its sessions as that role, so its
 * successors can use the objects that it creates. The administrator is a member of the user, which
 * lets one who is not a superuser end its sessions and reassign its objects.
 *
 * Creation is committed by a separate message, so a statement of a dead leader that was waiting for
 * a lock cannot create the user after its revocation. */
#include "base/intmath.h"
#include "base/rng.h"
#include "lib/curl/url.h"
#include "reconciler/provider/credentials/pq.h"

enum { PASSWORD_SIZE = 24, TERMINATE_TRIES_MAX = 100, DATABASES_MAX = 64 };

struct user {
    const char *id, *literal; /* its name, quoted */
    const char *owner_id;     /* the permanent role */
};

static int generate(struct issuer_job *job, struct tt_err *err)
{
    yyjson_val *source = yyjson_obj_get(job->source, "postgres");
    struct tt_arena *arena = job->call->arena;
    struct tt_str username = tt_json_get_str(job->input, "username");
    uint8_t bytes[PASSWORD_SIZE];
    char password[2 * PASSWORD_SIZE + 1];
    const char *ca = NULL;
    const char *port = tt_arena_printf(arena, "%d", (int)tt_json_get_i64(source, "port", 0));
    TT_AUTO_BUF struct tt_buf database;
    tt_buf_init(&database, 4096);
    url_escape(&database, tt_json_get_str(source, "database"));
    tt_random_bytes(bytes, sizeof bytes);
    tt_hex_encode(bytes, sizeof bytes, password);
    if (issuer_secret(job, "ca.crt", &ca, NULL) != TT_OK) {
        ca = "";
    }
    const struct issuer_entry entries[] = {
        {"username", username},
        {"password", tt_str_c(password)},
        {"host", tt_json_get_str(source, "host")},
        {"port", tt_str_c(port)},
        {"database", tt_json_get_str(source, "database")},
        {"uri", tt_str_c(tt_arena_printf(arena, "postgresql://%.*s:%s@%.*s:%.*s/%.*s?sslmode=%s",
                                         TT_STR_ARG(username), password,
                                         TT_STR_ARG(tt_json_get_str(source, "host")),
                                         TT_STR_ARG(tt_str_c(port)),
                                         TT_STR_ARG(tt_buf_view(&database)), pq_ssl_mode(job)))},
        {"ca.crt", tt_str_c(ca)}};
    int r = issuer_set_result(job, entries, sizeof entries / sizeof entries[0], err);
    explicit_bzero(bytes, sizeof bytes);
    explicit_bzero(password, sizeof password);
    return r;
}

/* Creates a user and rolls that back, which tests the role and the administrator's privileges. */
static void check(struct pq *pq, const struct user *user)
{
    pq_run(pq, "BEGIN; CREATE ROLE tutti_check_%08x IN ROLE %s ROLE CURRENT_USER; ROLLBACK",
           (unsigned)tt_random_u64(), user->owner_id);
}

static void create(struct pq *pq, const struct user *user, const char *until)
{
    struct issuer_job *job = pq->job;
    struct tt_str password;
    if (pq->code == TT_OK) {
        pq->code = tt_effect_secret(job->call, tt_json_get_str(job->input, "namespace"),
                                    tt_json_get_str(job->input, "name"), TT_STR("password"),
                                    &password, pq->err);
    }
    if (pq->code == TT_OK) {
        pq_run(
            pq,
            "BEGIN; CREATE ROLE %s LOGIN PASSWORD %s VALID UNTIL '%s' IN ROLE %s ROLE CURRENT_USER;"
            "ALTER ROLE %s SET role = %s",
            user->id, pq_verifier(pq, password), until, user->owner_id, user->id, user->owner_id);
        pq_run(pq, "COMMIT");
    }
}

/* Terminates the user's backends that pg_stat_activity does not list yet. A client can prolong that
 * phase with post_auth_delay. Only the permission check of pg_terminate_backend knows the user of
 * such a backend, so each one is signalled with the user's privileges. */
static void terminate_starting(struct pq *pq, const struct user *user)
{
    struct tt_str text,
        pids = tt_str_c(pq_run(
            pq, "SELECT string_agg(pid::text, ' ') FROM (SELECT pid FROM pg_locks WHERE locktype = "
                "'virtualxid' EXCEPT SELECT pid FROM pg_stat_activity WHERE usesysid IS NOT NULL "
                "OR datid IS NOT NULL) s"));
    uint64_t pid;
    if (pids.len > 0) { /* no backend has PID 0, so a denial concerns the role or the function */
        pq_run(pq, "SET LOCAL ROLE %s; SELECT pg_terminate_backend(0)", user->id);
    }
    while (pq->code == TT_OK && tt_str_cut(&pids, ' ', &text) && tt_str_to_u64(text, &pid)) {
        pq->ignores_denial = true; /* the backend may belong to another user */
        pq_run(pq, "SET LOCAL ROLE %s; SELECT pg_terminate_backend(%d)", user->id, (int)pid);
        pq->ignores_denial = false;
    }
}

static void terminate_sessions(struct pq *pq, const struct user *user)
{
    for (int i = 0; i < TERMINATE_TRIES_MAX; i++) {
        if (*pq_run(pq, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s",
                    user->literal) == '\0') {
            return;
        }
        pq_run(pq, "SELECT pg_sleep(0.02)");
    }
    if (pq->code == TT_OK) {
        pq->code = TT_FAIL(pq->err, TT_ETIMEOUT, "the sessions of %s have not ended", user->id);
    }
}

static void disown(struct pq *pq, const struct user *user)
{
    pq_run(pq, "REASSIGN OWNED BY %s TO %s; DROP OWNED BY %s", user->id, user->owner_id, user->id);
}

/* Makes the administrator a member of the user, which another administrator may have created. Since
 * PostgreSQL 16, a membership can lack the options INHERIT and SET. */
static void join_role(struct pq *pq, const struct user *user)
{
    bool has_options =
        *pq_run(pq, "SELECT current_setting('server_version_num')::int >= 160000") == 't';
    if (*pq_run(pq, "SELECT pg_has_role(%s, 'USAGE') AND pg_has_role(%s, '%s')", user->literal,
                user->literal, has_options ? "SET" : "MEMBER") == 'f') {
        pq_run(pq, "GRANT %s TO CURRENT_USER%s", user->id,
               has_options ? " WITH INHERIT TRUE, SET TRUE" : "");
    }
}

static void lock_out(struct pq *pq, const struct user *user)
{
    join_role(pq, user);
    /* A session can lock its own role and so block NOLOGIN. */
    pq_run(pq, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s",
           user->literal);
    pq_run(pq, "ALTER ROLE %s NOLOGIN", user->id);
    terminate_sessions(pq, user); /* even if the next step is denied */
    terminate_starting(pq, user);
    terminate_sessions(pq, user);
}

static void drop(struct pq *pq, const struct user *user)
{
    lock_out(pq, user);
    disown(pq, user);
    for (int i = 0; i < DATABASES_MAX; i++) { /* DROP OWNED covers only one database */
        struct pq other;
        const char *database =
            pq_run(pq,
                   "SELECT datname FROM pg_shdepend JOIN pg_database d ON d.oid = dbid JOIN "
                   "pg_roles r ON r.oid = refobjid WHERE rolname = %s LIMIT 1",
                   user->literal);
        if (database[0] == '\0') {
            break;
        }
        pq_open(&other, pq->job, database, pq->err);
        disown(&other, user);
        pq_close(&other);
        pq->code = other.code;
    }
    pq_run(pq, "DROP ROLE %s", user->id);
}

/* Locks the user out through the database "postgres", after a failed revocation. A user that owns
 * the source's database can keep the administrator from connecting to it. */
static void lock_out_elsewhere(struct issuer_job *job)
{
    struct tt_str name = tt_json_get_str(job->input, "username");
    struct tt_err ignored; /* the revocation reports its own error and is retried */
    struct pq pq;
    tt_err_init(&ignored);
    pq_open(&pq, job, "postgres", &ignored);
    lock_out(&pq, &(struct user){.id = pq_identifier(&pq, name), .literal = pq_literal(&pq, name)});
    pq_close(&pq);
}

/* Sets job->expire_ms to the user's expiry time in the database, at most the lease's maximum.
 * Returns false if the user has been dropped or locked out. */
static bool read_expiry(struct pq *pq, const struct user *user)
{
    long long max_ms = tt_json_get_i64(pq->job->input, "maxExpireMs", 0);
    const char *expiry = pq_run(
        pq,
        "SELECT greatest(0, least(extract(epoch FROM rolvaliduntil)::float8 * 1000, %lld))::bigint "
        "FROM pg_roles WHERE rolname = %s AND rolcanlogin",
        max_ms, user->literal);
    bool is_found = tt_str_to_u64(tt_str_c(expiry), &pq->job->expire_ms);
    pq->job->expire_ms = tt_u64_min(pq->job->expire_ms, (uint64_t)max_ms); /* untrusted input */
    return is_found;
}

/* Runs an action on a user. Returns false if it is missing and was not to be created. */
static bool act(struct pq *pq, struct user *user)
{
    struct issuer_job *job = pq->job;
    char until[TT_TIME_TEXT_SIZE];
    tt_time_format(job->expire_ms, until);
    user->id = pq_identifier(pq, tt_json_get_str(job->input, "username"));
    user->literal = pq_literal(pq, tt_json_get_str(job->input, "username"));
    if (tt_str_eq_c(job->action, "verify credential")) {
        return read_expiry(pq, user);
    }
    bool exists = *pq_run(pq, "SELECT 1 FROM pg_roles WHERE rolname = %s", user->literal) != '\0';
    if (tt_str_eq_c(job->action, "revoke credential")) {
        struct tt_str previous = tt_json_get_str(job->input, "previousAddress");
        if (exists) {
            drop(pq, user);
        } else if (pq->code == TT_OK && previous.len > 0) {
            pq->code = TT_FAIL(pq->err, TT_ENOTFOUND,
                               "the user was created at %.*s and does not exist at the source's "
                               "address; restore the address, or revoke the user manually",
                               TT_STR_ARG(previous));
        }
        return exists;
    }
    if (exists) {
        pq_run(pq, "ALTER ROLE %s VALID UNTIL '%s'", user->id, until);
    } else if (tt_str_eq_c(job->action, "activate credential")) {
        create(pq, user, until);
    } else {
        return false;
    }
    return true;
}

int issuer_run_postgres(struct issuer_job *job, struct tt_err *err)
{
    struct pq pq;
    bool is_found = true;
    if (tt_str_eq_c(job->action, "issue credential")) {
        return generate(job, err);
    }
    pq_open(&pq, job, yyjson_get_str(tt_json_get(job->source, "postgres.database")), err);
    struct user user = {.owner_id =
                            pq_identifier(&pq, tt_json_get_str(job->source, "postgres.role"))};
    if (tt_str_eq_c(job->action, "check source")) {
        check(&pq, &user);
    } else {
        is_found = act(&pq, &user);
    }
    pq_close(&pq);
    if (pq.code != TT_OK && tt_str_eq_c(job->action, "revoke credential")) {
        lock_out_elsewhere(job);
    }
    if (pq.code == TT_OK && !is_found) {
        job->result = TT_STR("{\"gone\":true}");
        return TT_OK;
    }
    return pq.code == TT_OK ? issuer_set_result(job, NULL, 0, err) : pq.code;
}
