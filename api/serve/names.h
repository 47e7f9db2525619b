/* Registers the names that servers and nodes have, or have had.
 *
 * A join token for a specific name grants that name, even if it is in use. A token for any name
 * grants only an unused name: one that no Node, member, named token, or issued, seen or revoked
 * certificate has, regardless of role (server or agent) and case.
 *
 * A registration is the row t/identities/<role>.<lower-case name>. It is written on joining, when a
 * named token is created, and when a certificate is first seen (one signed directly with the CA key
 * is not announced). It is never removed; to reuse a name, create a token for it.
 *
 * Automation that acts for tenants requests a token on behalf of an owner, and gets one only for a
 * name that is unused or already that owner's. The row t/name-owners/<lower-case name> records the
 * owner. An administrator must revoke the identity before reassigning it (docs/adr/0344). The
 * agent's certificate repeats the owner, because a restore can lose the row (docs/adr/0504).
 *
 * Ownership: keys live in the request's arena.
 * Thread: the worker's.
 * Errors: documented per function. */
#ifndef API_SERVE_NAMES_H
#define API_SERVE_NAMES_H

#include "api/serve/request.h"

enum { API_NAME_ROWS = 3, API_NAMES_KNOWN = 2048 };

/* One worker's cache of registered clients. */
struct api_names {
    uint64_t known[API_NAMES_KNOWN]; /* hashes of registered identities, indexed by low bits */
    struct tt_propose_op op;         /* registers a new identity; valid while is_pending */
    bool is_pending;                 /* one at a time; a later request retries */
};
/* Tries to record in the store, asynchronously and without reporting failure, that the name of a
 * server or agent that presented a certificate is in use, unless that is already recorded. Does
 * nothing for other roles, for a NULL `peer`, or while another registration by this worker is
 * pending. */
void api_name_register(struct tt_api_worker *worker, const struct tt_peer_identity *peer);

/* Builds the store key t/<table>/<id> of an internal record, in the request's arena. */
int api_row_key(struct api_request *rq, struct tt_str table, struct tt_str id,
                struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;
/* Builds the store key of the record that registers `name` as used by a server or agent
 * (`role`). */
int api_name_row(struct api_request *rq, enum tt_role role, const char *name,
                 struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;
/* Builds the three store keys that are all absent while no server or node uses `name`: its server
 * registration, its agent registration and its Node. A write that claims the name must be
 * conditional on them. */
int api_name_rows(struct api_request *rq, const char *name, struct tt_str ret_keys[API_NAME_ROWS],
                  struct tt_err *err) TT_MUST_USE;
/* Checks that a joining server or node may take `name`, ignoring case. Returns TT_EEXISTS if a
 * registration, Node or cluster member has the name, or a server or agent with that name was
 * revoked. `role` affects only the message. */
int api_name_check_free(struct api_request *rq, struct tt_version *version, enum tt_role role,
                        const char *name, struct tt_err *err) TT_MUST_USE;

/* Sets *ret_owner to the namespace that owns the node name or did until its deletion, in the
 * request's arena, or to "". */
int api_name_owner(struct api_request *rq, struct tt_version *version, const char *name,
                   const char **ret_owner, struct tt_err *err) TT_MUST_USE;

/* The conditions and writes with which the transaction of a named token registers its name. The
 * caller appends the token to each array, so that it is newer than a revocation in `ops`. */
struct api_name_claim {
    struct tt_compare compares[2 + API_NAME_ROWS];
    struct tt_txn_op ops[4];
    uint32_t compare_count, op_count;
    const struct tt_item *replaced; /* the name's owner row, borrowed from the version, or NULL */
};
/* Fills *ret_claim with the writes that register `name` for an administrator's token. For a
 * server or agent, they also end any ownership of the name. Returns TT_EEXISTS if a namespace owns
 * the name and it has not been revoked since. Adds no writes if `name` is "". */
int api_name_assign(struct api_request *rq, struct tt_version *version, enum tt_role role,
                    const char *name, struct api_name_claim *ret_claim,
                    struct tt_err *err) TT_MUST_USE;
/* Fills *ret_claim with the conditions and writes that register `name` (not "") for an agent token
 * and record `owner`, which it borrows, as its owner. Returns TT_EEXISTS unless the name is unused,
 * or belongs to `owner` and has not been revoked since. A name of a deleted namespace belongs to a
 * later one of that name only if its Node is absent or has the label TT_DEDICATED_TO_NONE. */
int api_name_claim(struct api_request *rq, struct tt_version *version, const char *name,
                   struct tt_str owner, struct api_name_claim *ret_claim,
                   struct tt_err *err) TT_MUST_USE;

#endif
