/* Builds a pod's DNS configuration from its dnsPolicy and dnsConfig.
 *
 * ClusterFirst, the default, uses the cluster's name server and puts the cluster's search domains
 * before the node's. It applies to pods on the pod network; ClusterFirstWithHostNet extends it to
 * hostNetwork pods. Default uses the node's resolv.conf, except for loopback name servers in a pod
 * on the pod network. None starts empty. dnsConfig is added in every case. Source: Kubernetes API,
 * PodDNSConfig; resolv.conf(5).
 *
 * Ownership: the result is allocated in the arena.
 * Thread: the loop thread.
 * Errors: none. */
#ifndef AGENT_POD_DNS_CONFIG_H
#define AGENT_POD_DNS_CONFIG_H

#include "agent/pod/pod.h"
#include "proto/cri.pb-c.h"

/* Returns the pod's DNS configuration, or NULL if the runtime should use the node's file unchanged.
 * `name_server` is the cluster's name server, or NULL; `node_file` is normally
 * "/etc/resolv.conf". */
Tutti__Cri__DNSConfig *dns_config(struct tt_arena *arena, const struct pod *pod,
                                  const char *name_server, const char *node_file);

#endif
