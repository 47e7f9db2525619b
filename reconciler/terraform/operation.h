/* Runs one operation on a resource or data source through its provider.
 *
 *   resource  [import] → upgrade → read → validate → plan → [apply]
 *             (validate and plan repeat while derived arguments are corrected)
 *   deletion  upgrade → read → [plan] → apply
 *   data      validate → read
 *
 * Ownership: the caller keeps the operation valid until `done`; strings and values are in its
 * arena.
 * Thread: the loop's.
 * Errors: passed to `done`. After a failed apply, `state` still describes what exists. If both
 * `is_applied` and `is_lost` are set, the outcome is unknown. */
#ifndef RECONCILER_TERRAFORM_OPERATION_H
#define RECONCILER_TERRAFORM_OPERATION_H

#include "base/cpu_share.h"
#include "reconciler/terraform/derive.h"
#include "reconciler/terraform/host.h"

enum tf_goal { TF_REFRESH, TF_APPLY, TF_DELETE, TF_READ_DATA };
enum tf_action { TF_NOTHING, TF_CREATE, TF_UPDATE, TF_REPLACE };

struct tf_operation {
    /* Inputs, set before tf_operation_start. */
    struct tf_session *session; /* joined and ready */
    struct tt_arena *arena;     /* borrowed; will hold secrets */
    struct tt_cpu_share *cpu;   /* borrowed; is charged for each response, including `done` */
    uint64_t account;           /* in `cpu` */
    enum tf_goal goal;
    struct tt_str type_name;     /* "time_static", "data.aws_ami" */
    yyjson_mut_val *arguments;   /* may be NULL */
    bool derives_arguments;      /* derive missing arguments from the state */
    bool plans_values;           /* TF_REFRESH: plan a replacement's new resource too */
    bool is_tainted;             /* with plans_values: replace it regardless of the changes */
    bool verifies_identity;      /* fail with TF_EMISMATCH at another resource (identity.h) */
    bool ignores_drift;          /* with verifies_identity: drift is no sign of a mismatch */
    struct tt_str import;        /* ID to import, or empty */
    struct tt_str state_json;    /* the prior state, or empty */
    int64_t state_version;       /* schema version of state_json */
    struct tt_str private_bytes; /* the provider's private state */
    void (*done)(struct tf_operation *op, const struct tt_err *err); /* called once */
    /* Called after a read that finds the resource. An error ends the operation. */
    int (*check_read)(struct tf_operation *op, yyjson_mut_val *prior, struct tt_err *err);
    void *ctx;
    /* Outputs. private_bytes is updated too. */
    struct tf_schema schema;
    yyjson_mut_val *state;          /* null if the resource does not exist */
    enum tf_action action;          /* the pending action */
    yyjson_mut_val *changes;        /* names of the changed attributes */
    yyjson_mut_val *forces;         /* the changes that force a replacement */
    yyjson_mut_val *planned_values; /* the state after apply; may hold unknowns */
    yyjson_mut_val *derived;        /* arguments derived from the state, or NULL */
    bool is_applied;                /* an apply request was sent */
    bool is_lost;                   /* a call got no response: exited or cancelled */
    /* Private. */
    yyjson_mut_doc *doc;             /* owns all values */
    int step;                        /* enum step in operation.c */
    struct tt_unary call;            /* the current step's RPC */
    yyjson_mut_val *prior;           /* the state before the read, if verifies_identity */
    yyjson_mut_val *settings;        /* the complete configuration value */
    struct tt_str config;            /* settings as MessagePack */
    struct tt_str state_bytes;       /* MessagePack, as returned by the provider */
    struct tt_str planned;           /* the planned state, as MessagePack */
    struct tt_str planned_private;   /* the planned private state */
    struct tt_str identity;          /* as last returned by the provider; may be empty */
    struct tf_derivation derivation; /* if arguments are derived; otherwise `doc` is NULL */
};
/* Starts op->goal (refresh, apply, delete or data source read) through the Terraform provider.
 * op->done is called once, later, with the outcome, unless this function fails. TF_APPLY does not
 * execute a replacement or recreate a resource that has disappeared; it reports these in
 * op->action. */
int tf_operation_start(struct tf_operation *op, struct tt_err *err) TT_MUST_USE;
/* Reports whether the operation's error `err` means that a resource's arguments were rejected: it
 * is TT_EINVALID and occurred in the validate or plan step. Returns false for a data source. */
bool tf_operation_is_rejected(const struct tf_operation *op, const struct tt_err *err);
/* Cancels the operation's current provider call. Call it only between a successful
 * tf_operation_start and op->done, which is still called. */
void tf_operation_cancel(struct tf_operation *op);

#endif
