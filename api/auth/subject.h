/* Who calls, however that was shown: by a certificate, a token, an impersonation.
 *
 * Ownership: views borrow from the request and from what showed the identity. Thread: any.
 * Errors: none but a full arena. */
#ifndef API_AUTH_SUBJECT_H
#define API_AUTH_SUBJECT_H

#include "base/mem.h"
#include "lib/tls/identity.h"

#define TT_GROUP_ADMINS  "tutti:admins"
#define TT_GROUP_READERS "tutti:readers"

enum tt_subject_kind {
    TT_SUBJECT_ANONYMOUS, /* showed nothing */
    TT_SUBJECT_USER,      /* a person, a program, a ServiceAccount: may what is granted to it */
    TT_SUBJECT_SERVER,
    TT_SUBJECT_AGENT,
    TT_SUBJECT_SITE, /* another cluster, which gets its work from this one */
    TT_SUBJECT_KIND_COUNT
};
/* What else is known about a user: Kubernetes' userInfo.extra. */
struct tt_subject_extra {
    struct tt_str key;           /* lower case */
    const struct tt_str *values; /* value_count of them */
    uint32_t value_count;        /* at least 1 */
};
/* Whoever fills one sets every member; views must live as long as the request. */
struct tt_subject {
    enum tt_subject_kind kind;            /* picks the rules */
    struct tt_str user;                   /* "alice", "system:node:n1", "system:anonymous" */
    struct tt_str uid;                    /* never used twice; "" when there is none */
    const struct tt_str *groups;          /* with system:authenticated or system:unauthenticated */
    uint32_t group_count;                 /* of groups */
    const struct tt_subject_extra *extra; /* NULL with extra_count 0 */
    uint32_t extra_count;                 /* of extra */
    struct tt_str node;                   /* an agent's node; "" for all others */
    struct tt_str site;                   /* a site's name; "" for all others */
    struct tt_str actor;                  /* of transactions, and what limits count on; "" when
                                             anonymous. Of a certificate its SPIFFE URI */
    struct tt_str impersonator;           /* actor of who really calls; "" when it is himself */
    uint64_t expires_ms;                  /* Unix time: the identity holds no longer */
};
/* Of a verified certificate; NULL: anonymous. False when the arena is full. */
bool tt_subject_from_peer(struct tt_arena *arena, const struct tt_peer_identity *peer,
                          struct tt_subject *ret_subject) TT_MUST_USE;
/* Of names alone, as reviews and impersonation give them: system:node:… of the group system:nodes
 * is an agent, system:server:… of system:servers a server, system:site:… of system:sites a site,
 * system:anonymous nobody. groups is complete and kept. */
void tt_subject_from_names(struct tt_str user, const struct tt_str *groups, uint32_t group_count,
                           struct tt_subject *ret_subject);
bool tt_subject_in_group(const struct tt_subject *subject, struct tt_str group);

#endif
