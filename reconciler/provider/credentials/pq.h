/* A blocking connection to PostgreSQL through libpq, which is loaded on first use.
 *
 * Ownership: pq_close releases a connection, also after a failure. Strings live in the call's
 * arena.
 * Thread: the job's.
 * Errors: the first failure is kept in `code` and `err`, and later calls do nothing. */
#ifndef RECONCILER_PROVIDER_CREDENTIALS_PQ_H
#define RECONCILER_PROVIDER_CREDENTIALS_PQ_H

#include <libpq-fe.h>

#include "reconciler/provider/credentials/issuer.h"

/* clang-format off */
#define PQ_FUNCTIONS(X)                                                                            \
    X(clear) X(connectPoll) X(connectStartParams) X(consumeInput) X(encryptPasswordConn)           \
    X(errorMessage) X(escapeIdentifier) X(escapeLiteral) X(finish) X(freemem) X(getResult)         \
    X(getvalue) X(isBusy) X(ntuples) X(resultErrorField) X(resultStatus) X(sendQuery)              \
    X(setErrorVerbosity) X(setNoticeProcessor) X(setnonblocking) X(socket) X(status)
/* clang-format on */

struct pq {
    const char *user; /* from the source's Secret; in the job's arena */
#define PQ_MEMBER(name) __typeof__(PQ##name) *(name);
    PQ_FUNCTIONS(PQ_MEMBER)
#undef PQ_MEMBER
    struct issuer_job *job;
    PGconn *conn;            /* NULL: not connected */
    uint64_t received_size;  /* on `conn` */
    bool ignores_denial;     /* pq_run accepts SQLSTATE 42501, insufficient_privilege */
    const char *tls_problem; /* static; why the certificates were rejected, or NULL */
    int code;
    struct tt_err *err;
};

/* Initializes *pq and connects to `database` on the PostgreSQL server of the job's
 * CredentialSource, with the username and password in the source's Secret. Check pq->code for
 * failure. `err` also receives the errors of later calls, so it must outlive the connection. */
void pq_open(struct pq *pq, struct issuer_job *job, const char *database, struct tt_err *err);
void pq_close(struct pq *pq);
/* Runs printf-style SQL, whose statements form one transaction. Does not escape the arguments; use
 * pq_identifier and pq_literal. Returns the first column of the first row of the last query, or ""
 * if it has no rows or this or an earlier call has failed (see pq->code). */
const char *pq_run(struct pq *pq, const char *fmt, ...) TT_PRINTF(2, 3);
/* Discards the current failure, so that later calls run, unless the connection is broken.
 * Returns whether there was a failure. */
bool pq_recover(struct pq *pq);
/* Return `text` as a quoted identifier or literal, or "" if the connection has failed. */
const char *pq_identifier(struct pq *pq, struct tt_str text);
const char *pq_literal(struct pq *pq, struct tt_str text);
/* Returns the SCRAM verifier of a password as a literal, so that the server never sees or logs the
 * password. `password` must be generated: its cost is not limited. May run a statement. */
const char *pq_verifier(struct pq *pq, struct tt_str password);
/* Returns libpq's name for the source's sslMode. */
const char *pq_ssl_mode(const struct issuer_job *job);

#endif
