/* Declares what the files of this folder contribute to the table in hooks.c.
 *
 * Ownership: all tables are static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_HOOKS_H
#define MODEL_KINDS_CORE_HOOKS_H

#include "model/kinds/area.h"

extern const struct tt_rule kinds_validate_core[];
extern const struct tt_rule kinds_validate_container[];
extern const struct tt_rule kinds_validate_pod[];
extern const struct tt_rule kinds_validate_quota[];
extern const struct tt_rule kinds_validate_resources[];
extern const struct tt_rule kinds_validate_scheduling[];
extern const struct tt_rule kinds_validate_volume[];
extern const struct cell_rendering kinds_cells_core[];

#endif
