/* Authorizes the objects that a Placement delivers. A site authorizes them for the site agent's
 * user, and those that act later run as that user unless they name a ServiceAccount. The hub must
 * therefore authorize them for the identity that they come from. See ADR 0485.
 *
 * Ownership: allocates in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission, or the reason why the hub cannot determine
 * the required permissions; TT_EINVALID; TT_ETOOLARGE. */
#ifndef API_ADMISSION_DELIVERED_DELIVERED_H
#define API_ADMISSION_DELIVERED_DELIVERED_H

#include "api/admission/object.h"
#include "api/auth/scope.h"

/* Reports whether objects of this resource can act with or refer to other permissions, as Stacks
 * and StateMachines do, so that tt_authorize_delivered checks their content. */
bool tt_delivered_needs_authorization(struct tt_str group, struct tt_str plural);
/* Reports whether objects of this resource have fields that only some writers may set, such as a
 * PriorityClass or an external IP. tt_authorize_delivered checks those that the hub has not
 * admitted, because they come from an override or an expanded Stack (ADR 0888). */
bool tt_delivered_has_restricted_fields(struct tt_str group, struct tt_str plural);
/* Checks that `local`, the fields that the site owns, overlaps no field on which the permissions
 * of an object of this kind depend, such as its ServiceAccount. `local` may be NULL. */
int tt_delivered_check_local(const struct tt_kind *kind, yyjson_val *local,
                             struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject, which must not be NULL, has the permissions that `manifest` uses
 * at a site, including those of the resources of a Stack, or may act as the ServiceAccount that it
 * names. Accepts any manifest from a superuser. `local` lists the fields that the site owns, and
 * may be NULL; the manifest is rejected if its permissions depend on one of them. `stored` is the
 * admitted object from which the manifest was derived, or NULL; its restricted fields are accepted.
 *
 * If `manifest` is a Stack or a workflow without a ServiceAccount and the subject is not a
 * superuser, appends the scope (api/auth/scope.h) within which the site must run it to `scope`,
 * which is empty or NULL. Rejects the manifest if that overflows. */
int tt_authorize_delivered(struct tt_admission *admission, yyjson_mut_val *manifest,
                           yyjson_val *stored, yyjson_val *local, struct tt_buf *scope,
                           struct tt_err *err) TT_MUST_USE;
/* Reports whether tt_service_has_authorized_ports would hold if admission->subject wrote the
 * manifest `service` on the hub, as an update of `stored` unless that is NULL. A NULL subject has
 * all permissions. Returns false on any error. */
bool tt_delivered_authorizes_ports(struct tt_admission *admission, yyjson_mut_val *service,
                                   yyjson_val *stored);

#endif
