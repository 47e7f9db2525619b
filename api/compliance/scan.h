/* The compliance scan: evaluates the bound ValidatingAdmissionPolicies against the stored objects,
 * in their desired and their observed state. A scan is a function of one store version and the
 * time. It writes nothing, and keeps only the objects that violate a policy.
 *
 * Ownership: a report is immutable and reference-counted. Successive reports share the findings of
 * unchanged objects.
 * Thread: any.
 * Errors: a scan fails if the policies cannot be loaded or it is cancelled. */
#ifndef API_COMPLIANCE_SCAN_H
#define API_COMPLIANCE_SCAN_H

#include <stdatomic.h>

#include "api/admission/webhooks.h"
#include "base/crash.h"

/* The result types of openreports.io, without "pass". */
enum tt_compliance_result {
    TT_COMPLIANCE_FAIL,  /* the binding denies such requests */
    TT_COMPLIANCE_WARN,  /* the binding only warns or audits */
    TT_COMPLIANCE_ERROR, /* the policy could not be evaluated */
    TT_COMPLIANCE_SKIP,  /* a PolicyException covers the violation */
    TT_COMPLIANCE_RESULTS,
};
/* Returns the name of a result type, such as "fail". */
const char *tt_compliance_result_name(enum tt_compliance_result result);

struct tt_compliance_binding {
    struct tt_str name, policy;
    struct tt_str severity;    /* may be empty */
    struct tt_str skip_reason; /* why the scan does not evaluate it; empty if it does */
    bool is_enforced;
    uint64_t counts[TT_COMPLIANCE_RESULTS];
};
struct tt_compliance_violation {
    struct tt_str message;
    uint32_t binding; /* index in the report's bindings */
    enum tt_compliance_result result;
    bool is_observed; /* the desired state does not have this violation */
};
/* An object and its violations. */
struct tt_compliance_finding {
    atomic_size_t refs;
    size_t size; /* of the allocation, which includes the strings */
    struct tt_str key, api_version, kind, uid, created;
    struct tt_str owner, stack; /* may be empty */
    bool is_deferred;           /* not evaluated yet, which its only violation says */
    size_t count;               /* at least 1 */
    struct tt_compliance_violation violations[];
};
struct tt_compliance_report {
    atomic_size_t refs;
    struct tt_arena *arena;      /* holds the bindings */
    struct tt_map *param_hashes; /* namespace → uint64_t; of parameters that apply only there */
    struct tt_compliance_binding *bindings;
    size_t binding_count;
    struct tt_compliance_finding **findings; /* in key order */
    size_t count;
    uint64_t revision, kinds_generation; /* of the input */
    uint64_t time_ms;                    /* wall clock */
    uint64_t valid_until_ms;             /* the next expiry of a PolicyException, or UINT64_MAX */
    uint64_t rules_hash;                 /* of the policies, shared parameters and exceptions */
    uint64_t object_count;               /* of the kinds that the policies name */
    uint64_t deferred_count;             /* objects that are left to the next scan */
    uint64_t evaluated_count;            /* objects whose result was not reused */
};
struct tt_compliance_report *tt_compliance_report_ref(struct tt_compliance_report *report);
/* Releases a reference. Accepts NULL. */
void tt_compliance_report_free(struct tt_compliance_report *report);
TT_DEFINE_AUTO(tt_compliance_report)
/* Returns the index of the first finding whose key is not less than `key`, or report->count. */
size_t tt_compliance_report_seek(const struct tt_compliance_report *report, struct tt_str key);

/* The name of the scan in --controllers and in Quarantines. */
#define TT_COMPLIANCE_CONTROLLER "compliance"

/* Connects the scan to the component that records its crashes. Only the scan's thread calls it. */
struct tt_compliance_guard {
    struct tt_crash_handler *handler;
    /* Loads the current Quarantines. Runs before each scan. */
    void (*load)(struct tt_compliance_guard *guard);
    /* Reports whether the object with this store key has crashed a scan. */
    bool (*is_quarantined)(const struct tt_compliance_guard *guard, struct tt_str key);
};

struct tt_compliance_input {
    struct tt_version *version;
    const struct tt_kinds *kinds;
    struct tt_webhooks *policies;                /* a cache, which the scan refreshes */
    const struct tt_compliance_report *previous; /* NULL: evaluate every object */
    uint64_t now_ms;                             /* wall clock */
    const atomic_bool *is_cancelled;
    const struct tt_compliance_guard *guard;
};
/* Scans a store version and sets *ret_report to a new report. Evaluates only the objects that were
 * deferred or changed, or whose Namespace or its parameters changed, since the previous report,
 * unless the rules have changed. Skips encrypted kinds and the bindings that get a skip_reason.
 * Defers the remaining objects of a namespace that exceeds its cost limit, and quarantined
 * objects. */
int tt_compliance_scan(const struct tt_compliance_input *input,
                       struct tt_compliance_report **ret_report, struct tt_err *err) TT_MUST_USE;

#endif
