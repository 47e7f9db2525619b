/* The authenticated identity of a caller, established by a certificate, a token or impersonation.
 *
 * Ownership: views borrow from the request and from its credential.
 * Thread: any.
 * Errors: only a full arena. */
#ifndef API_AUTH_SUBJECT_H
#define API_AUTH_SUBJECT_H

#include "base/mem.h"
#include "lib/tls/identity.h"

#define TT_GROUP_ADMINS  "tutti:admins"
#define TT_GROUP_READERS "tutti:readers"

enum tt_subject_kind {
    TT_SUBJECT_ANONYMOUS, /* presented no credential */
    TT_SUBJECT_USER,      /* a person, client or ServiceAccount; subject to RBAC */
    TT_SUBJECT_SERVER,
    TT_SUBJECT_AGENT,
    TT_SUBJECT_SITE, /* another cluster that gets workloads from this one */
    TT_SUBJECT_KIND_COUNT
};
/* In an agent's extra, names the namespace that owns the node according to its certificate. */
#define TT_SUBJECT_NODE_OWNER "tutti.dev/node-owner"
/* One entry of Kubernetes' userInfo.extra. */
struct tt_subject_extra {
    struct tt_str key; /* lower case */
    const struct tt_str *values;
    uint32_t value_count; /* at least 1 */
};
/* Authenticators must set every member except `scope`. The views must live as long as the
 * request. */
struct tt_subject {
    enum tt_subject_kind kind;   /* selects the authorization rules */
    struct tt_str user;          /* "alice", "system:node:n1", "system:anonymous" */
    struct tt_str uid;           /* never reused; "" if none */
    const struct tt_str *groups; /* includes system:authenticated or system:unauthenticated */
    uint32_t group_count;
    const struct tt_subject_extra *extra; /* NULL if extra_count is 0 */
    uint32_t extra_count;
    struct tt_str node; /* an agent's node; otherwise "" */
    struct tt_str site; /* a site's name; otherwise "" */
    /* Identity recorded in transactions and used for limits: the SPIFFE URI of a certificate; "" if
     * anonymous. */
    struct tt_str actor;
    struct tt_str impersonator; /* actor of the real caller; "" without impersonation */
    struct tt_str scope;        /* restricts the permissions (scope.h); empty: no restriction */
    uint64_t expires_ms;        /* Unix time at which the credential expires */
    /* From an agent's certificate that names an owner (tt_peer_identity); otherwise empty. */
    struct tt_str owner;
    uint64_t owner_revision, issued_revision;
};
/* Builds the subject of a verified certificate, or the anonymous subject if `peer` is NULL or has
 * no role. Adds the group system:authenticated to all but the anonymous subject; only a user keeps
 * the certificate's own groups. Borrows strings from `peer`. Returns false if the arena is full. */
bool tt_subject_from_peer(struct tt_arena *arena, const struct tt_peer_identity *peer,
                          struct tt_subject *ret_subject) TT_MUST_USE;
/* Builds a subject from names, as given in reviews and impersonation. system:node:NAME in the group
 * system:nodes is an agent, system:server:NAME in system:servers is a server, system:site:NAME in
 * system:sites is a site, system:anonymous is anonymous, and any other is a user. Adds no group,
 * not even system:authenticated. The subject borrows `user` and `groups`. */
void tt_subject_from_names(struct tt_str user, const struct tt_str *groups, uint32_t group_count,
                           struct tt_subject *ret_subject);
bool tt_subject_in_group(const struct tt_subject *subject, struct tt_str group);

#endif
