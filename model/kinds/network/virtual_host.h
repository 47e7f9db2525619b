/* The rules for VirtualHosts that the ingress controller, the node authorizer and nodes share.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none; invalid input yields false. */
#ifndef MODEL_KINDS_NETWORK_VIRTUAL_HOST_H
#define MODEL_KINDS_NETWORK_VIRTUAL_HOST_H

#include "lib/json/json.h"

/* spec.controller of the IngressClasses that tutti implements. */
#define TT_INGRESS_CONTROLLER "tutti.dev/ingress"
/* On a Node: TT_INGRESS_SERVING, or the reason why HAProxy does not run. Absent if it is unused. */
#define TT_INGRESS_STATE_ANNOTATION "ingress.tutti.dev/state"
#define TT_INGRESS_SERVING          "Serving"

enum { TT_VIRTUAL_HOST_NAME_SIZE = 254, TT_VIRTUAL_HOST_PATH_MAX = 512 };
/* A node loads any certificate that needs at most the allowance, in bytes of memory. The excess of
 * larger ones is limited for each namespace (ADR 0804). */
enum { TT_CERTIFICATE_ALLOWANCE = 64 << 10, TT_CERTIFICATE_EXCESS_MAX = 32 << 20 };

/* Writes the object name of the VirtualHost for `host`: a DNS name is unchanged, "*.DOMAIN" becomes
 * "DOMAIN.wildcard.invalid", and "*" becomes "wildcard.invalid". Returns false if `host` is none of
 * these, ends with the reserved "wildcard.invalid", or yields a name that is too long. Different
 * hosts have different names. */
bool tt_virtual_host_name(struct tt_str host, char out[TT_VIRTUAL_HOST_NAME_SIZE]);
/* Reports whether `path` is empty, or is absolute, has at most TT_VIRTUAL_HOST_PATH_MAX bytes and
 * contains only the path characters of RFC 3986. */
bool tt_virtual_host_path_is_valid(struct tt_str path);
/* Reports whether `node` serves the VirtualHost with this `spec`: it matches the node selector and
 * is not dedicated to another namespace. */
bool tt_virtual_host_is_on_node(yyjson_val *spec, yyjson_val *node);

#endif
