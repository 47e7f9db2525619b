/* Renders audit records as JSON: in tutti's own form, and as Kubernetes audit events.
 * Source: k8s.io/apiserver/pkg/apis/audit/v1, and kube-apiserver's output at the level Metadata.
 *
 * Ownership: everything is borrowed.
 * Thread: any.
 * Errors: reported through the writer's buffer. */
#ifndef API_ROUTES_AUDIT_RENDER_H
#define API_ROUTES_AUDIT_RENDER_H

#include "base/json.h"
#include "model/object/keys.h"
#include "model/schema/registry.h"
#include "store/audit.h"

/* Returns the object or collection that a record's key names. Its resource is "" if the key names
 * neither. */
struct tt_object_ref audit_key_ref(struct tt_str key);
/* Returns the kind of a group and plural in any version, or NULL. */
const struct tt_kind *audit_kind(const struct tt_kinds *kinds, struct tt_str group,
                                 struct tt_str resource);
/* Writes the record in tutti's own JSON form, as an item of an array. Omits empty members. */
void audit_write_record(struct tt_json_writer *w, const struct tt_audit_record *record);
/* Writes the record as an audit.k8s.io/v1 Event, as an item of an array. */
void audit_write_event(struct tt_json_writer *w, const struct tt_kinds *kinds,
                       const struct tt_audit_record *record);

#endif
