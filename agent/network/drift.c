/* Restores the kernel state that other programs remove, from the desired state (ADR 0798).
 *
 * A routing notification only schedules a resync, which creates what is missing and deletes
 * nothing. The changes of other programs and of the agent itself therefore cause no repair. */
#include <arpa/inet.h>
#include <linux/filter.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

#include "agent/network/activators.h"
#include "agent/network/network_internal.h"
#include "agent/network/node_link.h"
#include "agent/network/peers.h"
#include "agent/network/plugin_files.h"
#include "agent/network/pod_link.h"
#include "agent/network/proxy/flows.h"
#include "agent/network/proxy/proxy.h"
#include "base/file.h"
#include "base/log.h"
#include "model/kinds/core/service_range.h"

enum { RESYNC_TICKS = 15 };  /* some sysctls have no notification */
enum { REPEAT_TICKS = 150 }; /* the Events of a Node share one rate limit */
enum drift {
    DRIFT_RULES,
    DRIFT_NODE,
    DRIFT_OVERLAY,
    DRIFT_PODS,
    DRIFT_ACTIVATOR,
    DRIFT_FILES,
    DRIFT_CNI_FAILED,
    DRIFT_SETUP_FAILED,
    DRIFT_FILTER_FAILED,
    DRIFT_COUNT
};

#define MESSAGE(what) ("Restoring " what " after a change by another program.")
static const char *const messages[DRIFT_COUNT] = {
    [DRIFT_RULES] = MESSAGE("the nftables table"),
    [DRIFT_NODE] = MESSAGE("IP forwarding or the gateway and DNS addresses"),
    [DRIFT_OVERLAY] = MESSAGE("the VXLAN interface or the routes to other nodes"),
    [DRIFT_PODS] = MESSAGE("the interfaces or routes of pods"),
    [DRIFT_ACTIVATOR] = MESSAGE("the interface for held connections"),
    [DRIFT_FILES] = MESSAGE("the CNI files or the address allocations"),
    [DRIFT_CNI_FAILED] =
        "Failed to install the CNI files; new pods cannot start. See the agent log.",
    [DRIFT_SETUP_FAILED] =
        "Failed to set up the pod network; new pods cannot start. See the agent log.",
    [DRIFT_FILTER_FAILED] =
        ("Failed to add a fragment filter, so one pod can make the node drop fragmented packets. "
         "The filter needs the kernel modules sch_ingress and cls_bpf. See the agent log."),
};

static void report(struct network *network, enum drift drift)
{
    TT_LOG(TT_LOG_WARN, "network", "the node's network configuration has drifted",
           TT_F_C("err", messages[drift]));
    network->drifts |= 1U << drift;
}

const char *network_take_drift(struct network *network)
{
    for (unsigned i = 0; network != NULL && i < DRIFT_COUNT; i++) {
        if ((atomic_fetch_and(&network->drifts, ~(1U << i)) & 1U << i) != 0) {
            return messages[i];
        }
    }
    return NULL;
}

static int repair_pods(const struct attachments *pods, struct netlink *netlink, struct tt_err *err)
{
    int first = TT_OK;
    const struct attachment *pod;
    for (size_t cursor = 0; (pod = attachments_next(pods, &cursor)) != NULL;) {
        struct pod_link link = {.address = pod->address, .gateway = attachments_gateway(pods)};
        pod_link_name(tt_str_c(pod->sandbox), link.name);
        int r = pod_link_configure_host(netlink, &link, first == TT_OK ? err : NULL);
        first = first == TT_OK ? r : first;
    }
    return first;
}

/* Adds the missing fragment filters, and reports only the first failure. An added filter is drift
 * only if all existed before: the pods of an earlier release have none. */
static void repair_filters(struct network *network, struct netlink *netlink)
{
    const unsigned changes = netlink->changes;
    const struct attachment *pod;
    bool is_complete = true;
    for (size_t cursor = 0; (pod = attachments_next(network->attachments, &cursor)) != NULL;) {
        char name[IFNAMSIZ];
        struct tt_err err;
        tt_err_init(&err);
        pod_link_name(tt_str_c(pod->sandbox), name);
        if (pod_link_filter_fragments(netlink, name, &err) == TT_OK) {
            continue;
        }
        is_complete = false;
        if (!network->has_reported_filters) {
            TT_LOG(TT_LOG_WARN, "network",
                   "failed to add a pod's fragment filter; load sch_ingress and cls_bpf",
                   TT_F_C("name", pod->name), TT_F_ERR(&err));
            network->drifts |= 1U << DRIFT_FILTER_FAILED;
            network->has_reported_filters = true;
        }
    }
    netlink->changes = network->has_fragment_filters ? netlink->changes : changes;
    network->has_fragment_filters = is_complete;
}

static int repair(struct network *network, enum drift drift, struct netlink *netlink,
                  struct tt_err *err)
{
    const struct peers_local own = {.node = network->own,
                                    .gateway = attachments_gateway(network->attachments)};
    if (drift == DRIFT_NODE) {
        return node_link_set_up(netlink, own.gateway, TT_SERVICE_DNS, err);
    }
    if (drift == DRIFT_PODS) {
        repair_filters(network, netlink);
        return repair_pods(network->attachments, netlink, err);
    }
    if (drift == DRIFT_ACTIVATOR) {
        return activators_repair(network->activators, &netlink->changes, err);
    }
    int r = own.node.address != 0 ? overlay_repair(netlink, own.node.address, network->mtu, err)
                                  : TT_OK;
    return r != TT_OK ? r : peers_repair(network->peers, netlink, &own, err);
}

/* Restores everything except the nftables table. Returns false if a step has failed. */
static bool resync(struct network *network)
{
    struct netlink netlink;
    if (netlink_open(&netlink, NULL) != TT_OK) {
        return false;
    }
    bool is_complete = true;
    netlink.keeps_existing = true;
    for (enum drift drift = DRIFT_NODE; drift <= DRIFT_ACTIVATOR; drift++) {
        struct tt_err err;
        tt_err_init(&err);
        netlink.changes = 0;
        if (repair(network, drift, &netlink, &err) != TT_OK) {
            TT_LOG(TT_LOG_WARN, "network", "failed to restore the pod network; will retry",
                   TT_F_ERR(&err));
            is_complete = false;
        }
        if (netlink.changes > 0) {
            report(network, drift);
            network->is_dirty = true; /* adding a new node's route may have failed meanwhile */
        }
    }
    netlink_close(&netlink);
    return is_complete;
}

/* Subscribes to routing notifications, except for the frequent updates of neighbour entries. */
static void subscribe(struct netlink *netlink)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct nlmsghdr, nlmsg_type)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_NEWNEIGH), 0, 1),
        BPF_STMT(BPF_RET | BPF_K, 0),
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
    };
    const struct sock_fprog program = {sizeof code / sizeof code[0], code};
    const uint32_t groups = RTMGRP_LINK | RTMGRP_NEIGH | RTMGRP_IPV4_IFADDR | RTMGRP_IPV4_ROUTE |
                            RTMGRP_IPV6_IFADDR | 1U << (RTNLGRP_IPV4_NETCONF - 1);
    if (netlink_open(netlink, NULL) == TT_OK) { /* the periodic resync covers any failure */
        (void)setsockopt(netlink->fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
        (void)netlink_subscribe(netlink, groups);
    }
}

static int discard(void *ctx, struct tt_str body)
{
    (void)ctx, (void)body;
    return TT_OK;
}

/* Restores removed allocations, and makes a later sync recreate the CNI files and socket. */
static void check_files(struct network *network)
{
    char directory[PATH_SIZE];
    bool is_missing = attachments_restore(network->attachments);
    if (network->is_installed && !plugin_files_exist(network->plugin_dir, network->config_dir)) {
        network->is_installed = false;
        is_missing = true;
    }
    (void)snprintf(directory, sizeof directory, "%s/network", network->config.root);
    bool lacks_socket = network->is_listening && !tt_path_exists(network->server.path) &&
                        tt_dir_create(directory, S_IRWXU, NULL) == TT_OK;
    if (lacks_socket) {
        cni_server_close(&network->server);
        network->is_listening = false;
    }
    if (is_missing || lacks_socket) {
        report(network, DRIFT_FILES);
    }
}

/* Reports CNI files that a sync has failed to recreate. The Node stays Ready (ADR 0806). */
static void check_installation(struct network *network)
{
    bool is_missing =
        !network->is_listening || (!network->is_installed && network->plugin_dir[0] != '\0' &&
                                   !plugin_files_exist(network->plugin_dir, network->config_dir));
    network->cni_missing_ticks = is_missing ? network->cni_missing_ticks + 1 : 0;
    /* A socket that is being reopened is missing for one tick. */
    if (network->cni_missing_ticks % REPEAT_TICKS == 2) {
        report(network, DRIFT_CNI_FAILED);
    }
}

void network_check_setup(struct network *network, bool has_failed)
{
    network->setup_failed_ticks = has_failed ? network->setup_failed_ticks + 1 : 0;
    if (network->setup_failed_ticks % REPEAT_TICKS == 2) {
        network->drifts |= 1U << DRIFT_SETUP_FAILED; /* the cause is already logged */
    }
}

void network_check_drift(struct network *network)
{
    check_installation(network);
    check_files(network);
    if (ruleset_take_drift(network->rules)) {
        const struct attachment *pod;
        report(network, DRIFT_RULES);
        network->is_dirty = true;
        service_proxy_recheck_flows(network->proxy);
        for (size_t cursor = 0; (pod = attachments_next(network->attachments, &cursor)) != NULL;) {
            flows_mark_pod(network->services, pod);
        }
    }
    if (network->notifications.fd < 0) {
        subscribe(&network->notifications);
    }
    if (netlink_drain(&network->notifications, discard, NULL) || --network->resync_ticks <= 0) {
        network->resync_ticks = resync(network) ? RESYNC_TICKS : 0;
    }
}
