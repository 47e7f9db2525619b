/* The Map Runs of an Execution: their progress in status.mapRuns and overrides in spec.mapRuns.
 *
 * Ownership: as in journal.h.
 * Thread: the object's.
 * Errors: as in journal.h. */
#ifndef MODEL_EXECUTION_MAP_RUNS_H
#define MODEL_EXECUTION_MAP_RUNS_H

#include "model/object/object.h"

/* Reports whether spec.mapRuns has a setting that a running Map Run has not applied yet. */
bool tt_map_runs_need_step(const struct tt_object *execution);

#endif
