/* The controllers that record the measurements for KPIs (model/kpi/record.h).
 *
 * Ownership: the caller owns a new controller.
 * Thread: the engine's.
 * Errors: those of a pass. */
#ifndef RECONCILER_KPI_KPI_H
#define RECONCILER_KPI_KPI_H

#include "reconciler/engine/domain.h"

/* Observations are collected for this long, so that they share one write. */
enum { TT_KPI_BATCH_MS = 1000 };

extern const struct tt_domain tt_kpi_domain;

struct tt_controller *tt_kpi_rollout_controller_new(void);
struct tt_controller *tt_kpi_workflow_controller_new(void);
struct tt_controller *tt_kpi_cleanup_controller_new(void);

#endif
