/* The controllers of secrets.tutti.dev.
 *
 * Ownership: the table is static.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_SECRETS_SECRETS_H
#define RECONCILER_SECRETS_SECRETS_H

#include "reconciler/engine/domain.h"

extern const struct tt_domain tt_secrets_domain;

#endif
