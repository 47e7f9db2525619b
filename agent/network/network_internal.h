/* The state of the pod network (network.h), for the files that implement it.
 *
 * Ownership: see the fields.
 * Thread: the network thread.
 * Errors: logged and retried. */
#ifndef AGENT_NETWORK_NETWORK_INTERNAL_H
#define AGENT_NETWORK_NETWORK_INTERNAL_H

#include "agent/network/cni_server.h"
#include "agent/network/netlink.h"
#include "agent/network/network.h"
#include "agent/network/overlay.h"
#include "agent/network/pod_rules.h"

enum { PATH_SIZE = 512, INFORMERS = 5 };

struct network {
    struct network_config config;
    struct tt_loop *loop;                     /* owned; its thread owns all fields below */
    struct tt_api_client *client;             /* owned; closed after the informers */
    struct tt_informer *informers[INFORMERS]; /* one per watched resource */
    size_t informer_count;                    /* open informers */
    size_t synced_count;                      /* informers that have synced */
    struct attachments *attachments;          /* owned */
    struct ruleset *rules;                    /* owned; NULL until the first setup */
    char table[POD_RULES_TABLE_SIZE];         /* nftables table name */
    struct cni_server server;                 /* open when is_listening */
    struct tt_timer tick;                     /* retries failed steps */
    struct tt_timer batch;                    /* batches changes before applying them */
    struct peers *peers;                      /* owned; the other nodes */
    struct services *services;                /* owned */
    struct service_proxy *proxy;              /* owned */
    struct isolation *isolation;              /* owned */
    struct pacer *pacer;                      /* owned */
    struct throttle *throttle;                /* owned */
    struct activators *activators;            /* closed before the loop exits; NULL = not open */
    bool lacks_activators;      /* their watch has failed, as it does with older servers */
    struct tt_list draining;    /* network_wait_drained requests */
    struct dns_server *dns;     /* owned; NULL = not started */
    struct overlay_node own;    /* this node; address 0 = no overlay */
    uint32_t mtu;               /* MTU of pod interfaces */
    bool has_range;             /* own.range is set from the podCIDR */
    bool is_dirty;              /* peers, limits or deferred rules are not yet applied */
    bool is_set_up;             /* the kernel is configured for the CIDR */
    bool is_listening;          /* the CNI socket is open */
    int lock_fd;                /* see locks_acquire_network */
    bool is_installed;          /* the CNI configuration is installed */
    char plugin_dir[PATH_SIZE]; /* "" until the runtime is ready */
    char config_dir[PATH_SIZE]; /* "" until the runtime is ready */
    struct tt_err failure;      /* startup error raised on the loop */

    struct netlink notifications; /* of routing changes; fd -1 = not open */
    int resync_ticks;             /* until the next periodic resync */
    unsigned cni_missing_ticks;   /* consecutive ticks without the CNI files or socket */
    unsigned setup_failed_ticks;  /* consecutive ticks in which the setup failed */
    bool has_fragment_filters;    /* every pod had one after the last resync */
    bool has_reported_filters;    /* a failure to add one was reported */
    _Atomic unsigned drifts;      /* bit mask for network_take_drift; any thread */

    struct services *checkpoint; /* owned; what `dns` serves until the setup, or NULL */
    uint64_t checkpoint_hash;    /* see dns_checkpoint_save */
    bool is_checkpointed;        /* no Service has changed since the last save */
};

/* Removes the interface, rules and allocation of a sandbox, as far as they exist. */
int network_detach(struct network *network, struct tt_str sandbox, struct tt_err *err) TT_MUST_USE;
/* Completes the drain requests of pods that no Service routes to any more. If `is_tick` is set,
 * also completes those that have waited since the previous tick. */
void network_complete_drained(struct network *network, bool is_tick);
/* Reports a setup that keeps failing, as when another agent holds the lock. Call on each tick. */
void network_check_setup(struct network *network, bool has_failed);
/* Restores the kernel state that other programs have removed, and sets is_dirty if the rules need a
 * commit. Call on each tick while is_set_up. */
void network_check_drift(struct network *network);

#endif
