/* Loads libpq, resolves the host, connects and runs statements. The database server is not
 * trusted: every wait ends when the job is cancelled, and the bytes that it may send are limited.
 * Nothing is read from the home directory of the server's user. */
#include "reconciler/provider/credentials/pq.h"

#include <dlfcn.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/redact/redact.h"
#include "lib/tls/address.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/verify.h"

#define LIBRARY    "libpq.so.5" /* from the libpq5 package */
#define SYSTEM_CAS "/etc/ssl/certs/ca-certificates.crt"
#define NO_FILE    "/nonexistent"
/* These override the database's defaults, which its owner can set. The search path keeps users'
 * functions out of the administrator's statements. */
#define OPTIONS                                                                                    \
    "-c search_path=pg_catalog,pg_temp -c statement_timeout=10s -c lock_timeout=3s -c role=none "  \
    "-c default_transaction_read_only=off -c exit_on_error=off "                                   \
    "-c idle_in_transaction_session_timeout=0"
enum { POLL_MS = 100, ADDRESSES_MAX = 3, PATH_SIZE = 64, CONNECT_TIMEOUT_MS = 5000 };
enum { RECEIVED_SIZE_MAX = 1 << 20, RECEIVE_BUFFER_SIZE = 32 << 10 };
enum { NON_ASCII_PASSWORD_SIZE_MAX = 1024 };

static const char timed_out[] = "the connection timed out";

/* Hides the administrator's name, which PostgreSQL quotes in errors that reach tenants. */
static struct tt_str redact_user(const struct pq *pq, struct tt_str text)
{
    struct tt_arena *arena = pq->job->call->arena;
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *values = yyjson_mut_arr(doc);
    return values != NULL && tt_redact_add(doc, values, tt_str_c(pq->user))
               ? tt_redact_text(arena, values, text)
               : TT_STR("the response is too large");
}

static void fail(struct pq *pq, int code, const char *message)
{
    yyjson_val *source = yyjson_obj_get(pq->job->source, "postgres");
    struct tt_str rest = tt_str_c(message), line = TT_STR("unknown error");
    (void)tt_str_cut(&rest, '\n', &line); /* further lines are hints, or quote the statement */
    if (pq->code == TT_OK) {
        line = redact_user(pq, line);
        pq->code = TT_FAIL(pq->err, code, "PostgreSQL at %.*s:%d: %.*s",
                           TT_STR_ARG(tt_json_get_str(source, "host")),
                           (int)tt_json_get_i64(source, "port", 0), TT_STR_ARG(line));
    }
}

static int load(struct pq *pq, struct tt_err *err)
{
    static const struct {
        const char *name;
        size_t offset;
    } functions[] = {
#define PQ_ROW(name) {"PQ" #name, offsetof(struct pq, name)},
        PQ_FUNCTIONS(PQ_ROW)
#undef PQ_ROW
    };
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        void *function = library != NULL ? dlsym(library, functions[i].name) : NULL;
        if (function == NULL) {
            return TT_FAIL(err, TT_EUNAVAILABLE,
                           "PostgreSQL sources require the libpq5 package on every server: %s",
                           dlerror());
        }
        memcpy((char *)pq + functions[i].offset, &function, sizeof function);
    }
    return TT_OK;
}

/* Stores the addresses of `host` other than metadata addresses, and returns their count. */
static size_t resolve(struct pq *pq, const char *host, char ret[ADDRESSES_MAX][TT_REMOTE_SIZE])
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    size_t count = 0;
    int r = getaddrinfo(host, NULL, &hints, &found);
    if (r != 0) {
        fail(pq, TT_EUNAVAILABLE, gai_strerror(r));
        return 0;
    }
    for (struct addrinfo *at = found; at != NULL && count < ADDRESSES_MAX; at = at->ai_next) {
        if (!tt_address_is_metadata(at->ai_addr) &&
            getnameinfo(at->ai_addr, at->ai_addrlen, ret[count], TT_REMOTE_SIZE, NULL, 0,
                        NI_NUMERICHOST) == 0) {
            count++;
        }
    }
    freeaddrinfo(found);
    if (count == 0) {
        fail(pq, TT_EFORBIDDEN, "link-local and cloud metadata addresses are not allowed");
    }
    return count;
}

/* Writes the Secret's ca.crt to an anonymous file, because libpq needs a path. Returns the
 * descriptor, or -1 if there is none. */
static int write_ca(struct pq *pq, char path[PATH_SIZE])
{
    const char *pem;
    if (strcmp(pq_ssl_mode(pq->job), "disable") == 0 ||
        issuer_secret(pq->job, "ca.crt", &pem, NULL) != TT_OK) {
        bool verifies = strcmp(pq_ssl_mode(pq->job), "verify-full") == 0;
        (void)snprintf(path, PATH_SIZE, "%s", verifies ? SYSTEM_CAS : NO_FILE);
        return -1;
    }
    TT_AUTO_BUF struct tt_buf cas = {0};
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_pem_filter_bundle(tt_str_c(pem), &cas, &cause) != TT_OK) {
        fail(pq, TT_EUNAVAILABLE, tt_err_cause(&cause));
        return -1;
    }
    int fd = memfd_create("ca.crt", MFD_CLOEXEC);
    if (fd < 0 || write(fd, cas.ptr, cas.len) != (ssize_t)cas.len) {
        fail(pq, TT_EINTERNAL, "cannot pass ca.crt to libpq");
    }
    (void)snprintf(path, PATH_SIZE, "/proc/self/fd/%d", fd);
    return fd;
}

const char *pq_ssl_mode(const struct issuer_job *job)
{
    struct tt_str mode = tt_json_get_str(job->source, "postgres.sslMode");
    return tt_str_eq_c(mode, "Disable")   ? "disable"
           : tt_str_eq_c(mode, "Require") ? "require"
                                          : "verify-full";
}

static void ignore_notice(void *ctx, const char *message)
{
    (void)ctx, (void)message; /* libpq would print it to the log */
}

/* Waits briefly for `events` on the socket. Returns false if none occurred or the connection has
 * failed. libpq buffers a result of any size, so the limit uses the kernel's count of bytes. */
static bool is_ready(struct pq *pq, short events)
{
    struct pollfd ready = {.fd = pq->socket(pq->conn), .events = events};
    struct {
        char other[128];
        uint64_t bytes_received;
    } info = {0}; /* the start of the kernel's struct tcp_info, which is longer than glibc's */
    socklen_t size = sizeof info;
    int count = poll(&ready, 1, POLL_MS);
    if (getsockopt(ready.fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0) {
        pq->received_size = info.bytes_received;
    }
    if (atomic_load(&pq->job->is_cancelled)) {
        fail(pq, TT_ETIMEOUT, "timed out");
    } else if (pq->received_size > RECEIVED_SIZE_MAX) {
        fail(pq, TT_EUNAVAILABLE, "the database server sent more than 1 MiB");
    }
    return pq->code == TT_OK && count > 0;
}

/* Replaces the connection with one to a single address. Returns NULL on success, or the reason. */
static const char *connect_once(struct pq *pq, const char *const *keys, const char *const *values)
{
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + CONNECT_TIMEOUT_MS;
    const int buffer_size = RECEIVE_BUFFER_SIZE;
    pq_close(pq);
    pq->received_size = 0;
    pq->conn = pq->connectStartParams(keys, values, 0);
    if (pq->status(pq->conn) == CONNECTION_BAD) {
        return pq->errorMessage(pq->conn);
    }
    pq->setErrorVerbosity(pq->conn, PQERRORS_VERBOSE); /* the only way to get the SQLSTATE */
    pq->setNoticeProcessor(pq->conn, ignore_notice, NULL);
    /* One call of libpq reads a large message until the socket is empty. */
    (void)setsockopt(pq->socket(pq->conn), SOL_SOCKET, SO_RCVBUF, &buffer_size, sizeof buffer_size);
    PostgresPollingStatusType state = PGRES_POLLING_WRITING;
    while (state != PGRES_POLLING_OK && state != PGRES_POLLING_FAILED) {
        if (is_ready(pq, state == PGRES_POLLING_READING ? POLLIN : POLLOUT)) {
            tt_tls_limit_new_contexts(&pq->tls_problem);
            state = pq->connectPoll(pq->conn);
            tt_tls_limit_new_contexts(NULL);
        }
        if (pq->code != TT_OK ||
            (state != PGRES_POLLING_OK && tt_clock_ms(tt_clock_real()) >= deadline_ms)) {
            return timed_out;
        }
    }
    return state == PGRES_POLLING_OK && pq->setnonblocking(pq->conn, 1) == 0
               ? NULL
               : pq->errorMessage(pq->conn);
}

/* Reports whether libpq would try the next address after `failure`: the server has not responded,
 * has not completed the handshake in time, or is starting or stopping (cannot_connect_now). */
static bool should_try_next(const struct pq *pq, const char *failure)
{
    return pq->received_size == 0 || failure == timed_out || strstr(failure, " 57P03: ") != NULL;
}

/* Limits the input of libpq's SASLprep, which takes quadratic time and cannot be cancelled. It
 * skips ASCII passwords, so long access tokens are accepted. */
static int check_password(struct tt_str password, struct tt_err *err)
{
    for (size_t i = 0; password.len > NON_ASCII_PASSWORD_SIZE_MAX && i < password.len; i++) {
        if ((unsigned char)password.ptr[i] > 0x7f) {
            return TT_FAIL(err, TT_EINVALID,
                           "the password in the source's Secret must be ASCII or at most %d bytes",
                           NON_ASCII_PASSWORD_SIZE_MAX);
        }
    }
    return TT_OK;
}

void pq_open(struct pq *pq, struct issuer_job *job, const char *database, struct tt_err *err)
{
    const char *password;
    const char *host = yyjson_get_str(tt_json_get(job->source, "postgres.host")), *failure = NULL;
    char port[16], ca_path[PATH_SIZE], addresses[ADDRESSES_MAX][TT_REMOTE_SIZE];
    *pq = (struct pq){.job = job, .err = err};
    if ((pq->code = issuer_secret(job, "username", &pq->user, err)) != TT_OK ||
        (pq->code = issuer_secret(job, "password", &password, err)) != TT_OK ||
        (pq->code = check_password(tt_str_c(password), err)) != TT_OK ||
        (pq->code = load(pq, err)) != TT_OK) {
        return;
    }
    (void)snprintf(port, sizeof port, "%d", (int)tt_json_get_i64(job->source, "postgres.port", 0));
    size_t count = resolve(pq, host, addresses);
    int ca_fd = write_ca(pq, ca_path);
    const char *const keys[] = {"host",
                                "hostaddr",
                                "port",
                                "dbname",
                                "user",
                                "password",
                                "sslmode",
                                "sslrootcert",
                                "sslcert",
                                "passfile",
                                "gssencmode",
                                "client_encoding",
                                "application_name",
                                "options",
                                NULL};
    for (size_t i = 0; i < count && pq->code == TT_OK; i++) {
        const char *const values[] = {host,      addresses[i],     port,    database,  pq->user,
                                      password,  pq_ssl_mode(job), ca_path, NO_FILE,   NO_FILE,
                                      "disable", "UTF8",           "tutti", (OPTIONS), NULL};
        failure = connect_once(pq, keys, values);
        if (failure == NULL || !should_try_next(pq, failure)) {
            break;
        }
    }
    if (pq->tls_problem != NULL) {
        TT_AUTO_FREE char *message =
            tt_xasprintf("rejected the server's certificates: %s", pq->tls_problem);
        fail(pq, TT_EUNAVAILABLE, message);
    } else if (failure != NULL) {
        fail(pq, TT_EUNAVAILABLE, failure);
    }
    if (ca_fd >= 0) {
        (void)close(ca_fd);
    }
}

void pq_close(struct pq *pq)
{
    if (pq->conn != NULL) {
        pq->finish(pq->conn);
        pq->conn = NULL;
    }
}

/* Copies a result of libpq into the arena. `text` is NULL for a column that does not exist. */
static const char *copy(struct pq *pq, const char *text)
{
    if (text == NULL) {
        fail(pq, TT_EUNAVAILABLE, "the response has a row without columns");
        return "";
    }
    const char *kept = tt_arena_strndup(pq->job->call->arena, text, strlen(text));
    if (kept == NULL) {
        fail(pq, TT_ETOOLARGE, "the response is too large");
    }
    return kept != NULL ? kept : "";
}

/* Returns the next result, or NULL after the last one or a failure. */
static PGresult *next_result(struct pq *pq)
{
    while (pq->code == TT_OK && pq->isBusy(pq->conn)) {
        (void)is_ready(pq, POLLIN); /* consumeInput also sends the rest of a statement */
        if (pq->code == TT_OK && !pq->consumeInput(pq->conn)) {
            fail(pq, TT_ETIMEOUT, pq->errorMessage(pq->conn));
        }
    }
    return pq->code == TT_OK ? pq->getResult(pq->conn) : NULL;
}

static bool is_ignored(const struct pq *pq, const PGresult *result)
{
    return pq->ignores_denial &&
           tt_str_eq_c(tt_str_c(pq->resultErrorField(result, PG_DIAG_SQLSTATE)), "42501");
}

const char *pq_run(struct pq *pq, const char *fmt, ...)
{
    const char *value = "";
    va_list args;
    TT_AUTO_BUF struct tt_buf sql;
    tt_buf_init(&sql, 16 << 10);
    va_start(args, fmt);
    tt_buf_vprintf(&sql, fmt, args);
    va_end(args);
    if (atomic_load(&pq->job->is_cancelled)) {
        fail(pq, TT_ETIMEOUT, "timed out");
    }
    if (pq->code == TT_OK && (!tt_buf_ok(&sql) || !pq->sendQuery(pq->conn, sql.ptr))) {
        fail(pq, TT_EUNAVAILABLE, pq->errorMessage(pq->conn));
    }
    for (PGresult *result; (result = next_result(pq)) != NULL; pq->clear(result)) {
        ExecStatusType status = pq->resultStatus(result);
        if (status == PGRES_TUPLES_OK) {
            value = pq->ntuples(result) > 0 ? copy(pq, pq->getvalue(result, 0, 0)) : "";
        } else if (status != PGRES_COMMAND_OK && !is_ignored(pq, result)) {
            const char *message = pq->resultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
            fail(pq, TT_EINVALID, message != NULL ? message : pq->errorMessage(pq->conn));
        }
    }
    return pq->code == TT_OK ? value : "";
}

bool pq_recover(struct pq *pq)
{
    bool has_failed = pq->code != TT_OK;
    if (has_failed && pq->conn != NULL && pq->status(pq->conn) == CONNECTION_OK &&
        pq->received_size <= RECEIVED_SIZE_MAX) {
        pq->code = TT_OK;
        tt_err_init(pq->err);
        for (PGresult *result; (result = next_result(pq)) != NULL;) {
            pq->clear(result);
        }
    }
    return has_failed;
}

/* Moves a string that libpq allocated into the arena. */
static const char *take(struct pq *pq, char *text)
{
    if (text == NULL) {
        fail(pq, TT_EINVALID, pq->errorMessage(pq->conn));
        return "";
    }
    const char *kept = copy(pq, text);
    pq->freemem(text);
    return kept;
}

const char *pq_identifier(struct pq *pq, struct tt_str text)
{
    return pq->code == TT_OK ? take(pq, pq->escapeIdentifier(pq->conn, text.ptr, text.len)) : "";
}

const char *pq_literal(struct pq *pq, struct tt_str text)
{
    return pq->code == TT_OK ? take(pq, pq->escapeLiteral(pq->conn, text.ptr, text.len)) : "";
}

const char *pq_verifier(struct pq *pq, struct tt_str password)
{
    const char *text = tt_arena_strndup(pq->job->call->arena, password.ptr, password.len);
    if (text == NULL) {
        fail(pq, TT_ETOOLARGE, "the password is too large");
    }
    /* Since PostgreSQL 16, libpq uses the session's iteration count, which the database's owner can
     * set. OPTIONS cannot override it, because earlier versions reject the parameter. */
    pq_run(pq, "SELECT set_config(name, boot_val, false) FROM pg_settings WHERE name = "
               "'scram_iterations' AND source = 'database'");
    return pq->code == TT_OK
               ? pq_literal(pq, tt_str_c(take(pq, pq->encryptPasswordConn(pq->conn, text, "",
                                                                          "scram-sha-256"))))
               : "";
}
