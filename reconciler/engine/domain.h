/* The registration of controllers and effectors.
 *
 * Each folder of reconciler/ exports one `struct tt_domain` from its domain.c. The server creates
 * everything that these tables list, so a new controller or effector is one row in its own folder.
 *
 * Ownership: the tables are static. A constructor returns an object that the caller owns; the
 * object may keep the pointers in the environment, but not the environment itself.
 * Thread: constructors run on the thread that starts the server.
 * Errors: none; constructors do no I/O. */
#ifndef RECONCILER_ENGINE_DOMAIN_H
#define RECONCILER_ENGINE_DOMAIN_H

#include "base/cidr.h"
#include "base/intmath.h"

struct tt_cell;
struct tt_cluster;
struct tt_controller;
struct tt_effector;
struct tt_install_options;
struct tt_metric_store;
struct tt_sandbox;
struct tt_webhook_caller;

/* The server's settings and services that constructors may use. */
struct tt_domain_env {
    struct tt_cluster *cluster;
    struct tt_cell *ca_bundle; /* holds a struct tt_ca_bundle */
    struct tt_cidr pod_cidr;
    const char *data_dir;
    const char *providers_dir;                /* executables that objects may name; NULL: none */
    const struct tt_sandbox *sandbox;         /* confines those executables */
    const char *egress_hosts;                 /* in the format of tt_egress_allows; NULL: none */
    const struct tt_install_options *install; /* for Terraform providers */
    struct tt_metric_store *metrics;          /* model/metrics/store.h */
    struct tt_webhook_caller *webhooks;       /* reaches pods; may be NULL */
    uint64_t memory;                          /* bytes that the server may use; 0: unknown */
};

/* Returns the budget of a cache or of buffers that may take `size` bytes on a server with at least
 * 4 GiB. A smaller server gets proportionally less, but at least an eighth. */
static inline size_t tt_domain_budget(const struct tt_domain_env *env, size_t size)
{
    enum { FULL_MIB = 4096 };
    uint64_t mebibytes = env->memory > 0 ? tt_u64_min(env->memory >> 20, FULL_MIB) : FULL_MIB;
    return (size_t)(size * tt_u64_max(mebibytes, FULL_MIB / 8) / FULL_MIB);
}

/* Each engine has its own thread, so a busy engine does not delay the others. */
enum tt_engine_id {
    TT_ENGINE_MAIN,
    TT_ENGINE_INFRASTRUCTURE, /* the only engine whose controllers may use effects */
    TT_ENGINE_WORKFLOWS,
    TT_ENGINE_SITES,
    TT_ENGINE_EVENTS,
    TT_ENGINE_COUNT,
};

/* Exactly one of the two constructors is set. */
struct tt_controller_entry {
    enum tt_engine_id engine;
    struct tt_controller *(*create)(void);
    struct tt_controller *(*create_with_env)(const struct tt_domain_env *env);
};

/* Each class has its own concurrency limits. Listing a constructor under a second class keeps slow
 * calls from starving fast ones. */
struct tt_effector_entry {
    const char *class; /* stored in effect rows */
    struct tt_effector *(*create)(const char *class, const struct tt_domain_env *env);
};

struct tt_domain {
    const struct tt_controller_entry *controllers;
    size_t controller_count;
    const struct tt_effector_entry *effectors;
    size_t effector_count;
};
/* Initialize a table of a struct tt_domain and its count from an array. */
#define TT_DOMAIN_CONTROLLERS(table)                                                               \
    .controllers = (table), .controller_count = sizeof(table) / sizeof((table)[0])
#define TT_DOMAIN_EFFECTORS(table)                                                                 \
    .effectors = (table), .effector_count = sizeof(table) / sizeof((table)[0])

#endif
