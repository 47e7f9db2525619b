/* The effectors that tutti brings along. README.md explains how one is written, with DNS as the
 * example.
 *
 * Ownership: an effector is the caller's until it gives it to a dispatcher (engine/effects.h).
 * Thread: the dispatcher's loop. Errors: told in the results of effects. */
#ifndef RECONCILER_PROVIDER_PROVIDER_H
#define RECONCILER_PROVIDER_PROVIDER_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/effects/effector.h"

extern const struct tt_domain tt_provider_domain; /* defined in domain.c */

/* Class "dns": looks at, writes and removes record sets on name servers. Request: do (look, write
 * or remove), server, zone, name, type, ttl, values, expected (write, remove: the values that the
 * server must have), secret {namespace, name}. Result: values and ttl of the server, matches. */
struct tt_effector *tt_dns_effector_new(const char *class, const struct tt_domain_env *env);
/* Runs programs of the operator's. Each class has room of its own: "program" makes machines,
 * "installer" changes what is on them, which may take long. Request: program (its file name), do
 * (its only argument), input (any value, on its stdin), files (a list of {name, secret {namespace,
 * name, entry}}: what it finds in its directory). Result: the JSON object that it writes to stdout.
 * A program that ran and did not answer so is TT_ETIMEOUT: it may have done its work. The programs
 * are in env->providers_dir. */
struct tt_effector *tt_program_effector_new(const char *class, const struct tt_domain_env *env);
/* Class "haproxy", and "haproxy-watch", where what lasts has room of its own: the servers of a
 * backend section, by HAProxy's runtime API. Request: do, server (HOST:PORT of that API), section.
 * do "watch" answers when something is not as in `seen`, an earlier answer, or when its time is
 * over; haproxy_text.h has the form of answers. do "write" gives `orders`, as they stand there,
 * too, and answers with HAProxy's complaint, if it has one. */
struct tt_effector *tt_haproxy_effector_new(const char *class, const struct tt_domain_env *env);
/* Class "check": asks servers whether they answer, until the health of one changes. Request:
 * servers, a list of {name, address, health: "Healthy", "Unhealthy" or none}; port; path, of an
 * HTTP request, or none; periodSeconds, failureThreshold, successThreshold. A server that has a
 * port is asked there, with its own path or none. Result: servers, a list of {name, health,
 * failure} of those whose health is known. */
struct tt_effector *tt_check_effector_new(const char *class, const struct tt_domain_env *env);
/* Class "http", and "function", where what takes long has room of its own: requests of workflows.
 * Request: namespace, input: ApiEndpoint, Method, Headers, QueryParameters, RequestBody,
 * Authentication.ConnectionArn; scope: as tt_web_request has it, for requests that are signed.
 * Result: StatusCode, Headers, ResponseBody. Only env->egress_hosts may be called. */
struct tt_effector *tt_http_effector_new(const char *class, const struct tt_domain_env *env);
/* Class "aws", and likewise "aws-watch": things in an account of AWS, found by the uid of the
 * object that they are for. Request: do, region, secret {namespace, name} with accessKeyId and
 * secretAccessKey, input. do "apply server", "look server" and "delete server": an EC2 instance and
 * its security group; input as a program that makes machines has it, with the Server's `aws` and
 * `machine`, the id of the last one. "apply bucket", "look bucket" and "delete bucket": input has
 * uid, spec, and owned: only then it is made. "look records", "write records" and "remove records":
 * as class "dns" has it, with hostedZoneId in place of server. An endpoint in a Secret must be one
 * of env->egress_hosts. */
struct tt_effector *tt_aws_effector_new(const char *class, const struct tt_domain_env *env);

#endif
