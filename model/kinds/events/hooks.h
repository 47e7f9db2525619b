/* Declares what the files of this folder contribute to the table in hooks.c.
 *
 * Ownership: all tables are static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_EVENTS_HOOKS_H
#define MODEL_KINDS_EVENTS_HOOKS_H

#include "model/kinds/area.h"

extern const struct tt_rule kinds_validate_events[], kinds_validate_workflow_schedule[];
extern const struct cell_rendering kinds_cells_events[];

#endif
