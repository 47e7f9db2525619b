/* Copies an object, then removes what the hub has allocated or defaulted. A field that is absent
 * from the manifest belongs to the site, so updates do not conflict with the site's value.
 *
 * Node ports and classes may be either a user's choice or the hub's. The last-applied annotation
 * tells them apart. */
#include "reconciler/sites/manifest.h"

#include <stdio.h>

#include "model/kinds/core/secret_versions.h"
#include "model/kinds/secrets/credential.h"
#include "model/kinds/site/generation.h"
#include "model/kinds/site/placed.h"
#include "model/object/autoscaled.h"
#include "model/object/repair.h"
#include "model/patch/three_way.h"

static bool is_hub_annotation(struct tt_str name)
{
    static const char *const prefixes[] = {"deployment.kubernetes.io/", "deprecated.daemonset.",
                                           "pv.kubernetes.io/", "volume.kubernetes.io/",
                                           "volume.beta.kubernetes.io/storage-provisioner"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (tt_str_starts(name, tt_str_c(prefixes[i]))) {
            return true;
        }
    }
    return tt_str_eq_c(name, TT_LAST_APPLIED) || tt_str_eq_c(name, TT_STACK_ANNOTATION) ||
           tt_str_eq_c(name, TT_AUTOSCALER_ANNOTATION) || tt_str_eq_c(name, TT_REPAIR_ANNOTATION) ||
           tt_str_eq_c(name, TT_APPLIED_GENERATION_ANNOTATION);
}

static bool copy_annotations(yyjson_mut_doc *doc, yyjson_mut_val *metadata, yyjson_val *annotations)
{
    yyjson_val *key, *value;
    size_t index, count;
    yyjson_mut_val *copy = yyjson_mut_obj(doc);
    bool ok = copy != NULL;
    yyjson_obj_foreach(annotations, index, count, key, value)
    {
        ok = ok && (is_hub_annotation(tt_json_str_of(key)) ||
                    yyjson_mut_obj_add(copy, yyjson_val_mut_copy(doc, key),
                                       yyjson_val_mut_copy(doc, value)));
    }
    return ok && (yyjson_mut_obj_size(copy) == 0 ||
                  tt_json_put(doc, metadata, TT_STR("annotations"), copy));
}

/* Copies those of the named members that exist. */
static bool copy_members(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_val *from,
                         const char *const *names)
{
    bool ok = to != NULL;
    for (; ok && *names != NULL; names++) {
        yyjson_val *value = yyjson_obj_get(from, *names);
        ok = value == NULL ||
             tt_json_put(doc, to, tt_str_c(*names), yyjson_val_mut_copy(doc, value));
    }
    return ok;
}

/* Copies all members except metadata and status. The common ones come first and in a fixed order,
 * because Deliveries are compared as text. */
static bool copy_content(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_val *from)
{
    static const char *const common[] = {"apiVersion", "kind",      "spec", "data",
                                         "binaryData", "immutable", "type", NULL};
    yyjson_val *key, *value;
    size_t index, count;
    bool ok = copy_members(doc, to, from, common);
    yyjson_obj_foreach(from, index, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        bool is_done = tt_str_eq_c(name, "metadata") || tt_str_eq_c(name, "status");
        for (size_t i = 0; common[i] != NULL; i++) {
            is_done |= tt_str_eq_c(name, common[i]);
        }
        ok = ok && (is_done || yyjson_mut_obj_add(to, yyjson_val_mut_copy(doc, key),
                                                  yyjson_val_mut_copy(doc, value)));
    }
    return ok;
}

/* What is known about the fields that a user wrote. */
struct authored {
    bool is_all;
    struct tt_str applied; /* the last-applied annotation, which is compact JSON; may be empty */
};

static bool is_authored(const struct authored *authored, const char *text)
{
    return authored->is_all || tt_str_find_str(authored->applied, tt_str_c(text)) >= 0;
}

static void drop_unless_authored(yyjson_mut_val *parent, const char *port,
                                 const struct authored *authored)
{
    char text[64];
    (void)snprintf(text, sizeof text, "\"%s\":%lld", port, /* fits */
                   (long long)tt_json_mut_get_i64(parent, port, 0));
    if (!is_authored(authored, text)) {
        (void)tt_json_remove(parent, tt_str_c(port)); /* may be absent */
    }
}

/* The removals in the following functions ignore absent fields. */
static void drop_from_service(yyjson_mut_val *spec, const struct authored *authored)
{
    yyjson_mut_val *port;
    size_t index, count;
    if (!tt_str_eq_c(tt_json_mut_get_str(spec, "clusterIP"), "None")) {
        (void)tt_json_remove_path(spec, "clusterIP");
        (void)tt_json_remove_path(spec, "clusterIPs");
    }
    (void)tt_json_remove_path(spec, "ipFamilies");
    if (tt_str_eq_c(tt_json_mut_get_str(spec, "ipFamilyPolicy"), "SingleStack")) {
        (void)tt_json_remove_path(spec, "ipFamilyPolicy");
    }
    drop_unless_authored(spec, "healthCheckNodePort", authored);
    yyjson_mut_arr_foreach(tt_json_mut_get(spec, "ports"), index, count, port)
    {
        drop_unless_authored(port, "nodePort", authored);
    }
}

static void drop_from_job(yyjson_mut_val *job)
{
    static const char *const generated[] = {"controller-uid", "batch.kubernetes.io/controller-uid",
                                            "job-name", "batch.kubernetes.io/job-name"};
    /* The site agent would recreate an expired Job, which would run again. */
    (void)tt_json_remove_path(job, "spec.ttlSecondsAfterFinished");
    if (yyjson_mut_is_true(tt_json_mut_get(job, "spec.manualSelector"))) {
        return;
    }
    (void)tt_json_remove_path(job, "spec.selector");
    for (size_t i = 0; i < sizeof generated / sizeof generated[0]; i++) {
        struct tt_str label = tt_str_c(generated[i]);
        (void)tt_json_remove(tt_json_mut_get(job, "metadata.labels"), label);
        (void)tt_json_remove(tt_json_mut_get(job, "spec.template.metadata.labels"), label);
    }
}

/* Removes a class that the hub's admission is known to have defaulted. */
static void drop_default_class(yyjson_mut_val *spec, const char *field,
                               const struct authored *authored)
{
    if (authored->applied.len > 0 && !is_authored(authored, field)) {
        (void)tt_json_remove_path(spec, field);
    }
}

/* Disables the site's restart controller for a workload that the hub's controller tracks. The
 * hub's restarts reach the site in the pod template (ADR 0726). */
static void drop_restart_request(yyjson_mut_val *metadata)
{
    yyjson_mut_val *annotations = yyjson_mut_obj_get(metadata, "annotations");
    if (tt_json_remove(annotations, TT_STR(TT_RESTART_CHECKSUM))) {
        (void)tt_json_remove(annotations, TT_STR(TT_RESTART_ON_CHANGE));
    }
}

static void drop_hub_fields(yyjson_mut_val *manifest, const struct authored *authored)
{
    const struct tt_placed *placed = tt_placed_kind(tt_json_mut_get_str(manifest, "apiVersion"),
                                                    tt_json_mut_get_str(manifest, "kind"));
    struct tt_str kind = tt_json_mut_get_str(manifest, "kind");
    yyjson_mut_val *spec = tt_json_mut_get(manifest, "spec");
    if (tt_str_eq_c(kind, "Pod") && !is_authored(authored, "\"nodeName\"")) {
        (void)tt_json_remove_path(spec, "nodeName");
    } else if (placed == NULL) {
        return;
    } else if (tt_str_eq_c(kind, "Stack")) { /* suspended so that it runs only at the sites */
        (void)tt_json_remove_path(spec, "suspend");
    } else if (tt_str_eq_c(kind, "Service")) {
        drop_from_service(spec, authored);
    } else if (tt_str_eq_c(kind, "Job")) {
        drop_from_job(manifest);
    } else if (tt_str_eq_c(kind, "ServiceAccount")) { /* the hub's token Secrets */
        (void)tt_json_remove_path(manifest, "secrets");
    } else if (tt_str_eq_c(kind, "Secret")) {
        (void)tt_json_remove(tt_json_mut_get(manifest, "data"), TT_STR(TT_SECRET_VERSIONS_KEY));
    } else if (tt_str_eq_c(kind, "Ingress")) {
        drop_default_class(spec, "ingressClassName", authored);
    } else if (tt_str_eq_c(kind, "PersistentVolumeClaim")) {
        (void)tt_json_remove_path(spec, "volumeName");
        drop_default_class(spec, "storageClassName", authored);
    }
}

yyjson_mut_val *placement_manifest(yyjson_mut_doc *doc, yyjson_val *object, bool is_literal)
{
    static const char *const identity[] = {"name", "namespace", "labels", NULL};
    yyjson_val *from = yyjson_obj_get(object, "metadata");
    yyjson_val *annotations = yyjson_obj_get(from, "annotations");
    yyjson_mut_val *manifest = yyjson_mut_obj(doc), *metadata = yyjson_mut_obj(doc);
    if (!copy_content(doc, manifest, object) || !copy_members(doc, metadata, from, identity) ||
        !copy_annotations(doc, metadata, annotations) ||
        !tt_json_put(doc, manifest, TT_STR("metadata"), metadata)) {
        return NULL;
    }
    const struct authored authored = {is_literal,
                                      tt_json_str_of(yyjson_obj_get(annotations, TT_LAST_APPLIED))};
    drop_restart_request(metadata);
    drop_hub_fields(manifest, &authored);
    return manifest;
}

yyjson_val *placement_freeze(struct tt_arena *arena, yyjson_mut_val *value)
{
    yyjson_alc alc;
    tt_json_alc(arena, &alc);
    return yyjson_doc_get_root(yyjson_mut_val_imut_copy(value, &alc));
}

const char *placement_type(struct tt_arena *arena, const struct tt_kind *kind)
{
    char type[TT_PLACED_NAME_SIZE];
    tt_placed_type(kind->group, kind->plural, type);
    return tt_arena_printf(arena, "%s", type);
}
