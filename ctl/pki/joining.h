/* The steps of exchanging a join token for a first certificate (cmd_join.c).
 *
 * Ownership: options are borrowed; ctl_join_fini wipes and releases the rest.
 * Thread: one at a time.
 * Errors: a rejected request does not consume the token. */
#ifndef CTL_PKI_JOINING_H
#define CTL_PKI_JOINING_H

#include "api/client/api_client.h"
#include "lib/tls/join_token.h"

struct ctl_joining {
    /* Options. server is comma-separated, token_file "-" is standard input, hosts may be NULL, and
     * out is a directory. */
    const char *server, *token_file, *name, *hosts, *out;
    const char *group;              /* the command's first word: "pki", "site" or "user" */
    const char *cluster_id;         /* of a joining site; borrowed; may be NULL */
    bool is_first_join;             /* that cluster has no record of an earlier join */
    struct tt_buf token_text;       /* file contents */
    struct tt_join_token token;     /* parsed from token_text */
    struct tt_buf csr_pem, key_pem; /* the new pair */
};
/* Reads token_file into token_text and parses it into `token`; prompts if it is "-" and standard
 * input is a terminal. Returns TT_EBADREQUEST unless `group` matches the token's role: "site" or
 * "user" for those roles, and "pki" for all others. */
int ctl_join_read_token(struct ctl_joining *joining, struct tt_err *err) TT_MUST_USE;
/* Generates key_pem and csr_pem, and sends the CSR with the token, which must already be parsed, to
 * `server`, verifying it against the token's CA fingerprint. The JSON response has the members
 * "certificate" and "ca", and may contain private keys. The caller wipes and releases ret->body,
 * even on failure. */
int ctl_join_exchange(struct ctl_joining *joining, struct tt_api_result *ret,
                      struct tt_err *err) TT_MUST_USE;
/* Calls ctl_join_exchange and writes NAME.key, NAME.crt and ca.crt to the directory `out`, and also
 * ca.key and seal.key if the response has them. First checks that no other identity's files are
 * overwritten (pki_files.h), and rejects the names "ca" and "seal". */
int ctl_join_to_directory(struct ctl_joining *joining, struct tt_err *err) TT_MUST_USE;
/* Performs ctl_join_to_directory without writing the files. The caller wipes ret->body. */
int ctl_join_request(struct ctl_joining *joining, struct tt_api_result *ret,
                     struct tt_err *err) TT_MUST_USE;
/* Writes the files from the result of ctl_join_request. */
int ctl_join_save(const struct ctl_joining *joining, const struct tt_api_result *result,
                  struct tt_err *err) TT_MUST_USE;
void ctl_join_fini(struct ctl_joining *joining);

#endif
