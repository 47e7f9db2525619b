/* Declares what the files of this folder contribute to the table in hooks.c.
 *
 * Ownership: all tables are static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_COST_HOOKS_H
#define MODEL_KINDS_COST_HOOKS_H

#include "model/kinds/area.h"

extern const struct tt_rule kinds_validate_schedule[];
extern const struct tt_rule kinds_validate_idle[];
extern const struct tt_rule kinds_validate_price[];
extern const struct tt_rule kinds_validate_source[];

#endif
