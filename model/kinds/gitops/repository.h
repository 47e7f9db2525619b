/* The names and conventions of GitRepositories that the API, the controller and tuttictl share.
 *
 * Ownership: results borrow from the arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_GITOPS_REPOSITORY_H
#define MODEL_KINDS_GITOPS_REPOSITORY_H

#include "base/str.h"

#define TT_GITOPS_GROUP  "delivery.tutti.dev"
#define TT_GITOPS_PLURAL "gitrepositories"
/* A new value of this annotation requests an immediate fetch. */
#define TT_GITOPS_REQUESTED_AT "delivery.tutti.dev/requested-at"
/* Replaces TT_GITOPS_REQUESTED_AT, which webhooks also set, while a restored cluster is paused. Its
 * value must start with the restoreID of the pause, which excludes requests in the backup. */
#define TT_GITOPS_RESTORE_REQUEST "delivery.tutti.dev/restore-request"
/* Labels a Stack with the name of the GitRepository that writes it. */
#define TT_GITOPS_LABEL "delivery.tutti.dev/repository"
/* The status fields that record who last set spec.url and spec.secretRef (ADR 0895). */
#define TT_GITOPS_URL_AUTHOR    "status.urlAuthor"
#define TT_GITOPS_SECRET_AUTHOR "status.secretRefAuthor"
/* The Stacks of the GitRepository NAME are git-NAME, git-NAME-part-2 and so on. */
#define TT_GITOPS_STACK_PREFIX "git-"
#define TT_GITOPS_PART_INFIX   "-part-"

enum {
    TT_GITOPS_NAME_SIZE_MAX = 51, /* leaves room for the affixes of its Stacks' names */
    /* Webhooks cause one write in this time. A request that arrives sooner is dated into the
     * future, and the controller waits until then. */
    TT_GITOPS_REQUEST_GAP_MS = 250,
};

/* Returns `name` without its suffix "-part-N", or unchanged if it has none. */
struct tt_str tt_gitops_without_part(struct tt_str name);

#endif
