/* Creates, renews and revokes PostgreSQL users. Every action can be repeated.
 *
 * A user is a member of the source's permanent role and starts its sessions as that role, so its
 * successors can use the objects that it creates. The administrator is a member of the user, which
 * lets one who is not a superuser end its sessions and reassign its objects.
 *
 * Creation is committed by a separate message, so a statement of a dead leader that was waiting for
 * a lock cannot create the user after its revocation.
 *
 * A revocation first locks the user out, and then drops it. Other users can obstruct both steps
 * with locks. The first step terminates their sessions if they belong to the same namespace (ADR
 * 0844). The second one is deferred to a later revocation (ADR 0845). Some lock holders cannot be
 * terminated, so each statement of the first step runs even if the others fail (ADR 0852). */
#include "base/intmath.h"
#include "base/rng.h"
#include "lib/curl/url.h"
#include "reconciler/provider/credentials/pq.h"

/* A user's comment records its state. The user cannot change that comment, but any session can
 * block a change. */
#define COMMENT_ACTIVE   "tutti: active in namespace " /* followed by the namespace's UID */
#define COMMENT_REVOKING "tutti: being revoked"
#define COMMENT_REVOKED  "tutti: revoked, formerly a member of " /* followed by the role */
/* Selects the OIDs of the administrator's users whose comment is the literal %s. */
#define USERS_WITH_COMMENT                                                                         \
    "(SELECT oid FROM pg_roles WHERE rolname ~ '^tutti_' AND pg_has_role(oid, 'USAGE') AND "       \
    "shobj_description(oid, 'pg_authid') = %s)"
/* Matches the row in pg_locks of a transaction that has altered a role, or waits to do so. */
#define ALTERS_ROLE "relation = 'pg_authid'::regclass AND mode = 'RowExclusiveLock'"
/* Applies to the statements whose failure does not end the action. */
#define SHORT_LOCK_TIMEOUT "lock_timeout = '250ms'"

enum { PASSWORD_SIZE = 24, TERMINATE_TRIES_MAX = 100, DATABASES_MAX = 64, MEMBERSHIPS_MAX = 16 };
enum { DISABLE_TRIES_MAX = 200, DISABLE_TIMEOUT_MS = 3000, EVICTIONS_MAX = 3, DEFERRED_MAX = 3 };

struct user {
    const char *id, *literal;                     /* its name, quoted */
    const char *owner_id, *owner_literal;         /* the permanent role */
    const char *active_literal, *revoked_literal; /* its comments */
};

static const char *comment_literal(struct pq *pq, const char *prefix, struct tt_str value)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%s%.*s", prefix, TT_STR_ARG(value));
    return pq_literal(pq, tt_str_c(text));
}

static struct user quote_user(struct pq *pq, struct tt_str name)
{
    struct tt_str role = tt_json_get_str(pq->job->source, "postgres.role");
    struct tt_str namespace_uid = tt_json_get_str(pq->job->input, "namespaceUid");
    struct user user = {.id = pq_identifier(pq, name)};
    user.literal = pq_literal(pq, name);
    user.owner_id = pq_identifier(pq, role);
    user.owner_literal = pq_literal(pq, role);
    user.active_literal =
        namespace_uid.len > 0 ? comment_literal(pq, COMMENT_ACTIVE, namespace_uid) : "NULL";
    user.revoked_literal = comment_literal(pq, COMMENT_REVOKED, role);
    return user;
}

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
    int r = tt_effect_seal(job->call, tt_str_c(password), &job->sealed_password, err);
    if (r == TT_OK) {
        r = issuer_set_result(job, entries, sizeof entries / sizeof entries[0], err);
    }
    explicit_bzero(bytes, sizeof bytes);
    explicit_bzero(password, sizeof password);
    return r;
}

/* Creates a user and rolls that back, which tests the role and the administrator's privileges.
 * Reports whether the user could assume a role with which it can create another login. */
static void check(struct pq *pq)
{
    struct tt_str role = tt_json_get_str(pq->job->source, "postgres.role");
    pq_run(pq, "BEGIN; CREATE ROLE tutti_check_%08x IN ROLE %s ROLE CURRENT_USER; ROLLBACK",
           (unsigned)tt_random_u64(), pq_identifier(pq, role));
    if (*pq_run(pq,
                "SELECT 1 FROM pg_roles WHERE (rolcanlogin OR rolcreaterole OR rolsuper OR "
                "rolname ~ '^pg_(execute|read|write)_server_') AND pg_has_role(%s, oid, 'MEMBER') "
                "LIMIT 1",
                pq_literal(pq, role)) != '\0') {
        pq->job->result = TT_STR("{\"privileged\":true}");
    }
}

/* Creates the user with the password in the request, because a tenant can replace the lease's
 * Secret (ADR 0898). Returns false if the request is from an earlier version and has none. */
static bool create(struct pq *pq, const struct user *user, const char *until)
{
    struct tt_str password, sealed = tt_json_get_str(pq->job->input, "sealedPassword");
    if (sealed.len == 0) {
        return false;
    }
    if (pq->code == TT_OK) {
        pq->code = tt_effect_unseal(pq->job->call, sealed, &password, pq->err);
    }
    if (pq->code == TT_OK) {
        pq_run(
            pq,
            "BEGIN; CREATE ROLE %s LOGIN PASSWORD %s VALID UNTIL '%s' IN ROLE %s ROLE CURRENT_USER;"
            "ALTER ROLE %s SET role = %s; COMMENT ON ROLE %s IS %s",
            user->id, pq_verifier(pq, password), until, user->owner_id, user->id, user->owner_id,
            user->id, user->active_literal);
        pq_run(pq, "COMMIT");
    }
    return true;
}

/* Records the user's state in its comment, unless that is locked. */
static void try_comment(struct pq *pq, const struct user *user, const char *literal)
{
    if (pq->code == TT_OK) {
        pq_run(pq, "SET LOCAL " SHORT_LOCK_TIMEOUT "; COMMENT ON ROLE %s IS %s", user->id, literal);
        (void)pq_recover(pq); /* no access depends on the comment */
    }
}

/* Signals a backend as the user. Grants it the permanent role only if it may not execute the
 * function otherwise, because a lock can block the grant. No other session sees that membership. */
static void terminate_as_user(struct pq *pq, const struct user *user, int pid)
{
    if (*pq_run(pq,
                "BEGIN; SELECT has_function_privilege(%s, 'pg_terminate_backend'::regproc::oid, "
                "'EXECUTE')",
                user->literal) == 'f') {
        pq_run(pq, "GRANT %s TO %s", user->owner_id, user->id);
    }
    pq_run(pq, "SET LOCAL ROLE %s; SELECT pg_terminate_backend(%d)", user->id, pid);
    pq_run(pq, "ROLLBACK");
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
        terminate_as_user(pq, user, 0);
    }
    while (pq->code == TT_OK && tt_str_cut(&pids, ' ', &text) && tt_str_to_u64(text, &pid)) {
        pq->ignores_denial = true; /* the backend may belong to another user */
        terminate_as_user(pq, user, (int)pid);
        pq->ignores_denial = false;
    }
}

/* Signals the user's sessions to terminate. Returns whether it had any. */
static bool signal_sessions(struct pq *pq, const struct user *user)
{
    return *pq_run(pq, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s",
                   user->literal) != '\0';
}

static void terminate_sessions(struct pq *pq, const struct user *user)
{
    for (int i = 0; i < TERMINATE_TRIES_MAX; i++) {
        if (!signal_sessions(pq, user)) {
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

/* Makes the administrator a member of the user, which another administrator may have created. */
static void join_role(struct pq *pq, const struct user *user, bool has_options)
{
    if (*pq_run(pq, "SELECT pg_has_role(%s, 'USAGE') AND pg_has_role(%s, '%s')", user->literal,
                user->literal, has_options ? "SET" : "MEMBER") == 'f') {
        pq_run(pq, "GRANT %s TO CURRENT_USER%s", user->id,
               has_options ? " WITH INHERIT TRUE, SET TRUE" : "");
    }
}

/* Revokes as many of the user's memberships as possible. One may be locked, and the administrator
 * may lack the permission for one that another role has granted. */
static void revoke_memberships(struct pq *pq, const struct user *user, bool has_options)
{
    const char *statement = "";
    for (int i = 0; i < MEMBERSHIPS_MAX; i++) {
        statement = pq_run(pq,
                           "SELECT s FROM pg_auth_members JOIN pg_roles r ON r.oid = member, "
                           "format('REVOKE %%s FROM %%I%s', roleid::regrole, rolname, "
                           "grantor::regrole) s WHERE rolname = %s AND s > %s ORDER BY s LIMIT 1",
                           has_options ? " GRANTED BY %s" : "", user->literal,
                           pq_literal(pq, tt_str_c(statement)));
        if (statement[0] == '\0') {
            return;
        }
        pq_run(pq, "%s", statement);
        (void)pq_recover(pq); /* a user without a login or sessions cannot use the membership */
    }
}

/* Returns a query that terminates the sessions of all users that are being revoked, and those of
 * the namespace's users that alter a role or, if `is_total`, all of them. */
static char *format_eviction(const struct user *user, bool is_total)
{
    return tt_xasprintf("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE "
                        "usesysid IN " USERS_WITH_COMMENT " OR usesysid IN " USERS_WITH_COMMENT
                        " AND (%s OR pid IN (SELECT pid FROM pg_locks WHERE " ALTERS_ROLE "))",
                        "'" COMMENT_REVOKING "'", user->active_literal,
                        is_total ? "true" : "false");
}

static bool namespace_alters_role(struct pq *pq, const struct user *user)
{
    return *pq_run(pq,
                   "SELECT 1 FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE " ALTERS_ROLE
                   " AND usesysid IN " USERS_WITH_COMMENT " LIMIT 1",
                   user->active_literal) != '\0';
}

/* Rolls back one prepared transaction that has altered a role, if the namespace's users could do
 * that themselves or its owner is being revoked. That requires its database and its owner. */
static void roll_back_prepared(struct pq *pq, const struct user *user, const char *eviction)
{
    const char *xid =
        pq_run(pq,
               "SELECT transaction FROM pg_prepared_xacts JOIN pg_roles r ON rolname = owner JOIN "
               "pg_locks "
               "ON transactionid = transaction AND pid IS NULL WHERE virtualtransaction IN (SELECT "
               "virtualtransaction FROM pg_locks WHERE pid IS NULL AND " ALTERS_ROLE ") AND "
               "(pg_has_role(%s, r.oid, 'MEMBER') OR r.oid IN " USERS_WITH_COMMENT
               " OR r.oid IN " USERS_WITH_COMMENT ") ORDER BY random() LIMIT 1",
               user->owner_literal, user->active_literal, "'" COMMENT_REVOKING "'");
    if (xid[0] == '\0') {
        return;
    }
    TT_AUTO_FREE char *row = tt_xasprintf("FROM pg_prepared_xacts WHERE transaction = %s",
                                          pq_literal(pq, tt_str_c(xid)));
    const char *database = pq_run(pq, "SELECT database %s", row);
    if (database[0] == '\0') {
        return;
    }
    struct tt_err ignored; /* the caller reports that the role is still locked */
    struct pq other;
    tt_err_init(&ignored);
    pq_open(&other, pq->job, database, &ignored);
    const char *gid = pq_literal(&other, tt_str_c(pq_run(&other, "SELECT gid %s", row)));
    /* The eviction removes the sessions that wait to take over the lock. */
    pq_run(&other, "%s; SELECT set_config('role', owner, false) %s", eviction, row);
    pq_run(&other, "ROLLBACK PREPARED %s", gid);
    pq_close(&other);
}

/* Disables the user's login. Any session can lock the user's row through a SECURITY DEFINER
 * function that changes the password. An eviction and the next attempt share a message, which
 * leaves other sessions almost no time to take over the lock. Returns false if it stays locked. */
static bool disable_login(struct pq *pq, const struct user *user)
{
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + DISABLE_TIMEOUT_MS;
    int eviction_count = 0;
    for (int i = 0;
         i < DISABLE_TRIES_MAX && pq->code == TT_OK && tt_clock_ms(tt_clock_real()) < deadline_ms;
         i++) {
        TT_AUTO_FREE char *eviction = format_eviction(user, eviction_count > EVICTIONS_MAX);
        if (i > 0) {
            eviction_count += namespace_alters_role(pq, user);
            roll_back_prepared(pq, user, eviction);
        }
        pq_run(pq, "SET LOCAL lock_timeout = '50ms'; %s; ALTER ROLE %s NOLOGIN",
               i > 0 ? eviction : "", user->id);
        if (!pq_recover(pq)) {
            return true;
        }
    }
    return false;
}

/* Runs each step of a lockout, whether or not the previous ones have succeeded. Returns true if the
 * login is disabled and no session is still starting. */
static bool try_lock_out(struct pq *pq, const struct user *user, bool has_options)
{
    join_role(pq, user, has_options);
    (void)pq_recover(pq);
    try_comment(pq, user, "'" COMMENT_REVOKING "'");
    revoke_memberships(pq, user, has_options);
    (void)pq_recover(pq);
    bool is_disabled = disable_login(pq, user);
    (void)signal_sessions(pq, user);
    (void)pq_recover(pq);
    terminate_starting(pq, user);
    if (pq_recover(pq)) {
        pq_run(pq, "ROLLBACK");
        return false;
    }
    return is_disabled;
}

/* Disables the user's login and terminates its sessions. Fails with the cause if either remains. */
static void lock_out(struct pq *pq, const struct user *user)
{
    /* Since PostgreSQL 16, a membership has options and depends on its grantor. */
    bool has_options = *pq_run(pq, "SET " SHORT_LOCK_TIMEOUT "; SELECT "
                                   "current_setting('server_version_num')::int >= 160000") == 't';
    if (!try_lock_out(pq, user, has_options)) {
        join_role(pq, user, has_options);
        pq_run(pq, "ALTER ROLE %s NOLOGIN", user->id);
        terminate_starting(pq, user);
    }
    terminate_sessions(pq, user);
    pq_run(pq, "RESET lock_timeout");
}

static void drop(struct pq *pq, const struct user *user)
{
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

/* Drops some of the users that earlier revocations have left, until one fails. */
static void drop_deferred(struct pq *pq, const char *revoked_literal)
{
    for (int i = 0; i < DEFERRED_MAX; i++) {
        const char *name =
            pq_run(pq,
                   "SET lock_timeout = '50ms'; SELECT rolname FROM pg_roles WHERE NOT "
                   "rolcanlogin AND oid IN " USERS_WITH_COMMENT " ORDER BY random() LIMIT 1",
                   revoked_literal);
        if (name[0] == '\0') {
            break;
        }
        const struct user user = quote_user(pq, tt_str_c(name));
        drop(pq, &user);
    }
    pq->code = TT_OK; /* the caller's own user is revoked, and it runs no further statement */
}

/* Locks the user out and tries to drop it. Returns false if it remains for a later revocation. */
static bool revoke_user(struct pq *pq, const struct user *user)
{
    lock_out(pq, user);
    if (pq->code != TT_OK) {
        return false;
    }
    drop(pq, user);
    if (pq_recover(pq)) {
        try_comment(pq, user, user->revoked_literal);
        return false;
    }
    drop_deferred(pq, user->revoked_literal);
    return true;
}

static bool user_exists(struct pq *pq, const struct user *user)
{
    return *pq_run(pq, "SELECT 1 FROM pg_roles WHERE rolname = %s", user->literal) != '\0';
}

/* Locks the user out through the database "postgres", if possible. A user that owns the source's
 * database can reject connections to it, or lock its catalogs until the job times out. */
static void lock_out_elsewhere(struct issuer_job *job)
{
    struct tt_err ignored; /* the revocation repeats this step and reports its own error */
    struct pq pq;
    tt_err_init(&ignored);
    pq_open(&pq, job, "postgres", &ignored);
    const struct user user = quote_user(&pq, tt_json_get_str(job->input, "username"));
    if (user_exists(&pq, &user)) {
        lock_out(&pq, &user);
    }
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
        "FROM pg_roles WHERE rolname = %s AND rolcanlogin AND "
        "shobj_description(oid, 'pg_authid') IS DISTINCT FROM '" COMMENT_REVOKING "'",
        max_ms, user->literal);
    bool is_found = tt_str_to_u64(tt_str_c(expiry), &pq->job->expire_ms);
    pq->job->expire_ms = tt_u64_min(pq->job->expire_ms, (uint64_t)max_ms); /* untrusted input */
    return is_found;
}

/* Runs an action on a user. Returns false if it is missing and was not to be created. Sets
 * job->result if it revokes the user. */
static bool act(struct pq *pq, const struct user *user)
{
    struct issuer_job *job = pq->job;
    char until[TT_TIME_TEXT_SIZE];
    tt_time_format(job->expire_ms, until);
    if (tt_str_eq_c(job->action, "verify credential")) {
        return read_expiry(pq, user);
    }
    bool exists = user_exists(pq, user);
    if (tt_str_eq_c(job->action, "revoke credential")) {
        struct tt_str previous = tt_json_get_str(job->input, "previousAddress");
        if (exists) {
            job->result = revoke_user(pq, user) ? TT_STR("{}") : TT_STR("{\"remains\":true}");
        } else if (pq->code == TT_OK && previous.len > 0) {
            pq->code = TT_FAIL(pq->err, TT_ENOTFOUND,
                               "the user was created at %.*s and does not exist at the source's "
                               "address; restore the address, or revoke the user manually",
                               TT_STR_ARG(previous));
        }
        return exists;
    }
    if (exists) {
        /* Earlier versions created users without a comment. */
        try_comment(pq, user, user->active_literal);
        pq_run(pq, "ALTER ROLE %s VALID UNTIL '%s'", user->id, until);
        return true;
    }
    return tt_str_eq_c(job->action, "activate credential") && create(pq, user, until);
}

int issuer_run_postgres(struct issuer_job *job, struct tt_err *err)
{
    struct pq pq;
    bool is_found = true;
    if (tt_str_eq_c(job->action, "issue credential")) {
        return generate(job, err);
    }
    if (tt_str_eq_c(job->action, "revoke credential")) {
        lock_out_elsewhere(job);
    }
    pq_open(&pq, job, yyjson_get_str(tt_json_get(job->source, "postgres.database")), err);
    if (tt_str_eq_c(job->action, "check source")) {
        check(&pq);
    } else {
        const struct user user = quote_user(&pq, tt_json_get_str(job->input, "username"));
        is_found = act(&pq, &user);
    }
    pq_close(&pq);
    if (pq.code == TT_OK && !is_found) {
        job->result = TT_STR("{\"gone\":true}");
        return TT_OK;
    }
    return pq.code == TT_OK && job->result.len == 0 ? issuer_set_result(job, NULL, 0, err)
                                                    : pq.code;
}
