/* Loads libpq, resolves the host, connects and runs statements. Every wait is bounded, and a wait
 * for a result ends when the job is cancelled. Nothing is read from the home directory of the
 * server's user. */
#include "reconciler/provider/credentials/pq.h"

#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/tls/address.h"

#define LIBRARY    "libpq.so.5" /* from the libpq5 package */
#define SYSTEM_CAS "/etc/ssl/certs/ca-certificates.crt"
#define NO_FILE    "/nonexistent"
/* These override the database's defaults, which its owner can set. The search path keeps users'
 * functions out of the administrator's statements. */
#define OPTIONS                                                                                    \
    "-c search_path=pg_catalog,pg_temp -c statement_timeout=10s -c lock_timeout=3s -c role=none "  \
    "-c default_transaction_read_only=off"
enum { POLL_MS = 100, ADDRESSES_MAX = 3, PATH_SIZE = 64 };

static void fail(struct pq *pq, int code, const char *message)
{
    yyjson_val *source = yyjson_obj_get(pq->job->source, "postgres");
    struct tt_str rest = tt_str_c(message), line = TT_STR("unknown error");
    (void)tt_str_cut(&rest, '\n', &line); /* further lines are hints, or quote the statement */
    if (pq->code == TT_OK) {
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

/* Fills libpq's parallel lists of names and addresses, leaving out metadata addresses. */
static void resolve(struct pq *pq, const char *host, struct tt_buf *hosts, struct tt_buf *addresses)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    size_t count = 0;
    int r = getaddrinfo(host, NULL, &hints, &found);
    if (r != 0) {
        fail(pq, TT_EUNAVAILABLE, gai_strerror(r));
        return;
    }
    for (struct addrinfo *at = found; at != NULL && count < ADDRESSES_MAX; at = at->ai_next) {
        char text[TT_REMOTE_SIZE];
        if (!tt_address_is_metadata(at->ai_addr) &&
            getnameinfo(at->ai_addr, at->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) ==
                0) {
            tt_buf_printf(hosts, "%s%s", count > 0 ? "," : "", host);
            tt_buf_printf(addresses, "%s%s", count > 0 ? "," : "", text);
            count++;
        }
    }
    freeaddrinfo(found);
    if (count == 0) {
        fail(pq, TT_EFORBIDDEN, "link-local and cloud metadata addresses are not allowed");
    }
}

/* Writes the Secret's ca.crt to an anonymous file, because libpq needs a path. Returns the
 * descriptor, or -1 if there is none. */
static int write_ca(struct pq *pq, char path[PATH_SIZE])
{
    const char *pem;
    if (issuer_secret(pq->job, "ca.crt", &pem, NULL) != TT_OK) {
        bool verifies = strcmp(pq_ssl_mode(pq->job), "verify-full") == 0;
        (void)snprintf(path, PATH_SIZE, "%s", verifies ? SYSTEM_CAS : NO_FILE);
        return -1;
    }
    int fd = memfd_create("ca.crt", MFD_CLOEXEC);
    if (fd < 0 || write(fd, pem, strlen(pem)) != (ssize_t)strlen(pem)) {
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

void pq_open(struct pq *pq, struct issuer_job *job, const char *database, struct tt_err *err)
{
    const char *user, *password;
    char port[16], ca_path[PATH_SIZE];
    TT_AUTO_BUF struct tt_buf hosts;
    TT_AUTO_BUF struct tt_buf addresses;
    tt_buf_init(&hosts, 4096);
    tt_buf_init(&addresses, 4096);
    *pq = (struct pq){.job = job, .err = err};
    if ((pq->code = issuer_secret(job, "username", &user, err)) != TT_OK ||
        (pq->code = issuer_secret(job, "password", &password, err)) != TT_OK ||
        (pq->code = load(pq, err)) != TT_OK) {
        return;
    }
    (void)snprintf(port, sizeof port, "%d", (int)tt_json_get_i64(job->source, "postgres.port", 0));
    resolve(pq, yyjson_get_str(tt_json_get(job->source, "postgres.host")), &hosts, &addresses);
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
                                "connect_timeout",
                                "client_encoding",
                                "application_name",
                                "options",
                                NULL};
    const char *const values[] = {
        hosts.ptr, addresses.ptr, port,      database, user,   password, pq_ssl_mode(job), ca_path,
        NO_FILE,   NO_FILE,       "disable", "5",      "UTF8", "tutti",  (OPTIONS),        NULL};
    if (pq->code == TT_OK) {
        pq->conn = pq->connectdbParams(keys, values, 0);
        if (pq->status(pq->conn) != CONNECTION_OK) {
            fail(pq, TT_EUNAVAILABLE, pq->errorMessage(pq->conn));
        }
        pq->setNoticeProcessor(pq->conn, ignore_notice, NULL);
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

static const char *copy(struct pq *pq, const char *text)
{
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
        struct pollfd readable = {.fd = pq->socket(pq->conn), .events = POLLIN};
        (void)poll(&readable, 1, POLL_MS); /* the loop repeats after any outcome */
        if (atomic_load(&pq->job->is_cancelled)) {
            fail(pq, TT_ETIMEOUT, "timed out");
        } else if (!pq->consumeInput(pq->conn)) {
            fail(pq, TT_ETIMEOUT, pq->errorMessage(pq->conn));
        }
    }
    return pq->code == TT_OK ? pq->getResult(pq->conn) : NULL;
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
        } else if (status != PGRES_COMMAND_OK) {
            const char *message = pq->resultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
            fail(pq, TT_EINVALID, message != NULL ? message : pq->errorMessage(pq->conn));
        }
    }
    return pq->code == TT_OK ? value : "";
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
    return pq->code == TT_OK
               ? pq_literal(pq, tt_str_c(take(pq, pq->encryptPasswordConn(pq->conn, text, "",
                                                                          "scram-sha-256"))))
               : "";
}
