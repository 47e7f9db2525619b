/* How a pod's programs find names, when it says more than the node's own way.
 *
 * ClusterFirst, the usual policy, is the cluster's name server with its search domains before those
 * of the node, for pods in a network of their own; ClusterFirstWithHostNet the same for others.
 * Default is the node's resolv.conf, None nothing. dnsConfig adds to each. Ownership: in the arena.
 * Thread: that of the loop. Errors: none. Source: Kubernetes API, PodDNSConfig; resolv.conf(5). */
#ifndef AGENT_POD_DNS_CONFIG_H
#define AGENT_POD_DNS_CONFIG_H

#include "agent/pod/pod.h"
#include "proto/cri.pb-c.h"

/* name_server: NULL: there is none. node_file: "/etc/resolv.conf". NULL is returned: the runtime
 * gives the pod that file. */
Tutti__Cri__DNSConfig *dns_config(struct tt_arena *arena, const struct pod *pod,
                                  const char *name_server, const char *node_file);

#endif
