/* The built-in effectors. README.md explains how to write one, using DNS as the example.
 *
 * Ownership: the caller owns an effector until it passes it to a dispatcher (effects.h).
 * Thread: the dispatcher's loop.
 * Errors: reported in the results of effects. */
#ifndef RECONCILER_PROVIDER_PROVIDER_H
#define RECONCILER_PROVIDER_PROVIDER_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/effects/effector.h"

extern const struct tt_domain tt_provider_domain; /* defined in domain.c */

/* Creates the effector of class "dns", which reads, writes and removes record sets on name servers.
 *
 * Request: do ("look", "write" or "remove"), server, zone, name, type, ttl, values, expected (the
 * prerequisite of a write or removal), secret {namespace, name}.
 * Result of "look": the server's values and ttl, and `matches`, whether they equal the request's
 * (record_set.h). */
struct tt_effector *tt_dns_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates an effector that runs the executables in env->providers_dir. Each class has its own
 * concurrency limit: "program" provisions machines, and "installer" installs software, which may be
 * slow.
 *
 * Request: program (file name), do (its only argument), input (any value, for stdin), files (a list
 * of {name, secret {namespace, name, entry}}, created in its directory).
 * Result: the JSON object on stdout. A process that ran but failed or wrote no such object yields
 * TT_ETIMEOUT, because it may have had side effects. */
struct tt_effector *tt_program_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates an effector that manages a backend's servers through HAProxy's runtime API. The classes
 * are "haproxy" and, with its own concurrency limit for long calls, "haproxy-watch".
 *
 * Request: do, server (HOST:PORT of the API), section (the backend). "watch" completes when the
 * state differs from `seen`, an earlier result, or on timeout. "write" sends the commands in
 * `orders` and returns HAProxy's first error, if any. haproxy_text.h describes both formats. */
struct tt_effector *tt_haproxy_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates the effector of class "check", which probes servers until the health of one changes.
 *
 * Request: servers, a list of {name, address, health: "Healthy", "Unhealthy" or absent}; port; an
 * optional HTTP path; periodSeconds, failureThreshold, successThreshold. A server with its own port
 * also uses its own path, if any.
 * Result: servers, a list of {name, health, failure} for those whose health is known. */
struct tt_effector *tt_check_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates an effector for the HTTP requests of workflows, which may call only env->egress_hosts.
 * The classes are "http" and, with its own concurrency limit for long calls, "function".
 *
 * Request: namespace; input with ApiEndpoint, Method, Headers, QueryParameters, RequestBody and
 * Authentication.ConnectionArn; scope (see tt_web_request) for signed requests.
 * Result: StatusCode, Headers, ResponseBody. */
struct tt_effector *tt_http_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates the effector of class "credentials", for CredentialSources of the types postgres and pki.
 *
 * Request: do ("check source", or "issue", "activate", "renew" or "revoke" and " credential"),
 * source (its spec), secret {namespace, name}, input {namespace and name of the lease, username,
 * ttlSeconds, maxExpireMs, dnsNames, acceptedCa (a fingerprint), previousAddress, namespaceUid,
 * sealedPassword (for an activation; from the result)}.
 * Result: startMs, expireMs and, after an issue, the encrypted `data` of a Secret and a user's
 * sealedPassword; or `gone` if the user does not exist. A revocation has only `gone`, or `remains`
 * if it has not dropped the user. A pki source adds `ca`, a CredentialCA. A check has only
 * `privileged` if a user can keep its access through the permanent role. */
struct tt_effector *tt_credentials_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates an effector of class "aws" or "aws-watch" for AWS resources, which are found by their
 * object's UID. An endpoint in the Secret must be in env->egress_hosts.
 *
 * Request: do, region, secret {namespace, name} with accessKeyId and secretAccessKey, input. `do`
 * is one of the following, where "look" only reads:
 * - "apply server", "look server", "delete server": an EC2 instance and its security group. The
 *   input is that of a provider executable, plus `aws`, `machine` (the last instance ID) and
 *   `accountId` (its owner). The result adds `accountId` and `duplicates` (instance IDs).
 * - "stop server": stops that instance.
 * - "power instances": lists, starts and stops the EC2 and RDS instances that have `tags`.
 * - "apply bucket", "look bucket", "delete bucket": an S3 bucket. The input has uid, spec,
 *   endpoint and owned. The bucket is created only if owned is set.
 * - "look records", "write records", "remove records": as for class "dns", with hostedZoneId
 *   instead of server.
 * - "find waste": the unattached volumes and addresses, instances and (with `rds`) databases with
 *   `tags`. The result's `resources` have kind, id, state, sku and, from CloudWatch, activity.
 * - "stop waste", "delete waste": the EC2 resource among them with `kind` and `id`. A stop does not
 *   check its activity again; a deletion skips it if it is attached or running.
 * - "check source", "issue credential": as for class "credentials", with STS.
 * - "watch targets", "write targets": the targets of a load balancer's target group. The result of
 *   a write has `errors`, by the name of the server. */
struct tt_effector *tt_aws_effector_new(const char *class, const struct tt_domain_env *env);
/* Creates an effector of class "aws-call" or "aws-invoke" (for calls that may take minutes), which
 * calls one operation of any AWS service.
 *
 * Request: region and secret as for class "aws"; roleArn, a role to assume first; input {service,
 * operation, parameters, style}. The style is "sdk", "optimized" or "jsonBody" (enum tt_aws_style),
 * or "gateway" for the parameters of apigateway:invoke.
 * Result: that of tt_aws_response_read, with `headers` unless the style is "sdk". An error that AWS
 * returns is a result with the code TT_OK. */
struct tt_effector *tt_aws_call_effector_new(const char *class, const struct tt_domain_env *env);

#endif
