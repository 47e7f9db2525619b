/* The controller of GitRepositories (ADR 0474).
 *
 * Ownership: the table is static; the caller owns a new controller.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_GITOPS_GITOPS_H
#define RECONCILER_GITOPS_GITOPS_H

#include "base/buf.h"
#include "reconciler/engine/domain.h"

#define TT_GITOPS_CONTROLLER "git-repository"

extern const struct tt_domain tt_gitops_domain;

struct tt_controller *tt_git_repository_controller_new(const struct tt_domain_env *env);
/* Returns the fetch scheduler (reconciler/gitops/fetches.h) of `controller`, which must come from
 * tt_git_repository_controller_new. */
struct gitops_fetches *tt_gitops_get_fetches(struct tt_controller *controller);
/* Appends the fetch metrics of `controller`, which must come from tt_git_repository_controller_new,
 * in the Prometheus text format. */
void tt_gitops_write_metrics(const struct tt_controller *controller, struct tt_buf *buf);

#endif
