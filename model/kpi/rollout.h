/* Follows the rollouts and the availability of one object, and decides what they add to the KPIs.
 * docs/guides/kpis.md has the definitions, and ADR 0478 the reasons.
 *
 * An application is a Stack, Deployment, StatefulSet or DaemonSet that no Stack manages. A change
 * is a new fingerprint of its spec. The decision depends on the stored tracker and not on events,
 * so seeing a state twice adds nothing.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none; invalid annotations are ignored. */
#ifndef MODEL_KPI_ROLLOUT_H
#define MODEL_KPI_ROLLOUT_H

#include "model/kpi/record.h"

/* A rollout that is not ready after this time has failed, even if its kind has no deadline. */
#define TT_KPI_STALLED_MS TT_HOUR_MS

enum tt_kpi_source {
    TT_KPI_DEPLOYMENT,
    TT_KPI_STATEFUL_SET,
    TT_KPI_DAEMON_SET,
    TT_KPI_STACK,
    TT_KPI_PLACEMENT, /* only for the availability of its pods at the sites */
    TT_KPI_SOURCE_COUNT,
};
struct tt_kpi_source_info {
    const char *group, *plural, *kind;
};
extern const struct tt_kpi_source_info tt_kpi_sources[TT_KPI_SOURCE_COUNT];

/* The values of these two enums are stored. */
enum tt_kpi_phase {
    TT_KPI_SETTLED, /* the current spec has been ready, or predates the recording */
    TT_KPI_ROLLING,
    TT_KPI_HELD,        /* not being applied: paused, scaled to zero or awaiting approval */
    TT_KPI_BROKEN,      /* it has failed */
    TT_KPI_ROLLED_BACK, /* it has failed, and the Stack has restored the last ready spec */
};
enum tt_kpi_availability {
    TT_KPI_STARTING, /* has never been available; not measured */
    TT_KPI_UP,
    TT_KPI_DOWN,
    TT_KPI_UNMEASURED, /* no replica is desired, or the state is unknown */
};

/* What one version of an object shows. */
struct tt_kpi_observation {
    int64_t identity;    /* the revision that created the object */
    int64_t fingerprint; /* 0: not an application */
    enum tt_kpi_phase phase;
    enum tt_kpi_availability availability; /* never TT_KPI_STARTING */
    int64_t created_ms;
    int64_t failed_ms;         /* when the object reported the failure; 0: unknown */
    int64_t commit, commit_ms; /* a hash of the annotations, and the time; 0: none */
    int64_t since_ms, at_ms;   /* when its spec and its status were first seen */
};
/* Returns the rollout state and availability of `object`, without identity, since_ms and at_ms,
 * which the caller sets. A workload is TT_KPI_UP if at least one pod is ready; a Stack is always
 * TT_KPI_UNMEASURED. Sets only the availability for a Placement or an object that a Stack
 * manages. */
struct tt_kpi_observation tt_kpi_observe(enum tt_kpi_source source, yyjson_val *object);

enum tt_kpi_tracker_field {
    TT_KPI_IDENTITY,
    TT_KPI_UPTIME, /* an enum tt_kpi_availability */
    TT_KPI_PHASE,
    TT_KPI_CURRENT,     /* the fingerprint of the spec */
    TT_KPI_GOOD,        /* of the last spec that was ready */
    TT_KPI_PREVIOUS,    /* of the one before, while a return to it is a rollback */
    TT_KPI_STARTED_MS,  /* when the current rollout began */
    TT_KPI_DEPLOYED_MS, /* when the last spec became ready */
    TT_KPI_FAILING_MS,  /* when the oldest failed rollout that is not restored began; 0: none */
    TT_KPI_COMMIT,      /* the last commit with a lead time */
    TT_KPI_COMMIT_MS,
    TT_KPI_TRACKER_COUNT,
};
extern const char *const tt_kpi_tracker_names[TT_KPI_TRACKER_COUNT];

/* What one observation adds to the records. */
struct tt_kpi_outcome {
    int64_t deployed, changes, failed;
    int64_t reverted_ms;         /* the deployment of this time has turned out to be a failure */
    int64_t lead_ms, restore_ms; /* negative: no sample */
};
/* Updates an object's `tracker` with the observation `seen`, and returns the deployments, failures
 * and durations to record. Pass zeros if no tracker is stored; a different seen->identity also
 * resets it. The current spec of an object that is first seen over 10 minutes after its creation
 * does not count as a rollout. */
struct tt_kpi_outcome tt_kpi_advance(int64_t tracker[TT_KPI_TRACKER_COUNT],
                                     const struct tt_kpi_observation *seen);

#endif
