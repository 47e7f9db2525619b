/* Sets the account name and pull secrets. If the pod needs a token, adds the volume and mounts it
 * in each container that has no mount at that path. A pod that was exported and recreated already
 * has such a volume, which is reused. */
#include "model/kinds/core/pod_account.h"

#include <stdio.h>

#define MOUNT_PATH    "/var/run/secrets/kubernetes.io/serviceaccount"
#define VOLUME_PREFIX "kube-api-access-"
enum { VOLUME_NAME_SIZE = sizeof VOLUME_PREFIX + 5, ARENA_CHUNK = 4 << 10, ARENA_MAX = 64 << 10 };

static const char volume_format[] =
    "{\"name\":\"%s\",\"projected\":{\"sources\":["
    "{\"serviceAccountToken\":{\"expirationSeconds\":3607,\"path\":\"token\"}},"
    "{\"configMap\":{\"name\":\"" TT_ROOT_CA_CONFIG "\","
    "\"items\":[{\"key\":\"ca.crt\",\"path\":\"ca.crt\"}]}},"
    "{\"downwardAPI\":{\"items\":[{\"path\":\"namespace\","
    "\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.namespace\"}}]}}],"
    "\"defaultMode\":420}}";

struct tt_str tt_pod_account_name(yyjson_mut_val *pod)
{
    struct tt_str name = tt_json_mut_get_str(pod, "spec.serviceAccountName");
    if (name.len == 0) {
        name = tt_json_mut_get_str(pod, "spec.serviceAccount");
    }
    return name.len > 0 ? name : TT_STR(TT_ACCOUNT_DEFAULT);
}

/* Reports whether to mount a token. The pod's setting overrides the account's, and the default is
 * true. */
static bool automounts_token(yyjson_mut_val *pod, yyjson_val *account)
{
    yyjson_mut_val *own = tt_json_mut_get(pod, "spec.automountServiceAccountToken");
    if (yyjson_mut_is_bool(own)) {
        return yyjson_mut_get_bool(own);
    }
    return !yyjson_is_false(yyjson_obj_get(account, "automountServiceAccountToken"));
}

static bool has_mount(yyjson_mut_val *container)
{
    size_t index, count;
    yyjson_mut_val *mount;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "volumeMounts"), index, count, mount)
    {
        if (tt_str_eq_c(tt_json_mut_get_str(mount, "mountPath"), MOUNT_PATH)) {
            return true;
        }
    }
    return false;
}

/* Returns the named list, creating it if it is missing. Returns NULL if the arena is full or the
 * value is not a list. */
static yyjson_mut_val *list_of(yyjson_mut_doc *doc, yyjson_mut_val *object, const char *name)
{
    yyjson_mut_val *list = yyjson_mut_obj_get(object, name);
    if (!list || yyjson_mut_is_null(list)) {
        list = yyjson_mut_arr(doc);
        if (!list || !tt_json_put(doc, object, tt_str_c(name), list)) {
            return NULL;
        }
        list = yyjson_mut_obj_get(object, name); /* an existing null was overwritten in place */
    }
    return yyjson_mut_is_arr(list) ? list : NULL;
}

static int mount_in(yyjson_mut_doc *doc, yyjson_mut_val *containers, const char *volume,
                    bool *mounted, struct tt_err *err)
{
    size_t index, count;
    yyjson_mut_val *container;
    yyjson_mut_arr_foreach(containers, index, count, container)
    {
        if (has_mount(container)) {
            continue;
        }
        yyjson_mut_val *mounts = list_of(doc, container, "volumeMounts");
        yyjson_mut_val *mount = mounts ? yyjson_mut_obj(doc) : NULL;
        if (!mount || !yyjson_mut_arr_append(mounts, mount) ||
            !tt_json_put_str(doc, mount, TT_STR("name"), tt_str_c(volume)) ||
            !tt_json_put(doc, mount, TT_STR("readOnly"), yyjson_mut_bool(doc, true)) ||
            !tt_json_put_str(doc, mount, TT_STR("mountPath"), TT_STR(MOUNT_PATH))) {
            return TT_TOO_LARGE(err, "the ServiceAccount volume of the pod");
        }
        *mounted = true;
    }
    return TT_OK;
}

/* Writes the name of the pod's existing token volume and returns true, or generates a name and
 * returns false. */
static bool name_volume(yyjson_mut_val *spec, uint64_t random, char out[VOLUME_NAME_SIZE])
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    size_t index, count;
    yyjson_mut_val *volume;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "volumes"), index, count, volume)
    {
        struct tt_str name = tt_json_mut_get_str(volume, "name");
        if (tt_str_starts(name, TT_STR(VOLUME_PREFIX)) && name.len < VOLUME_NAME_SIZE &&
            yyjson_mut_obj_get(volume, "projected")) {
            (void)snprintf(out, VOLUME_NAME_SIZE, "%.*s", TT_STR_ARG(name)); /* cannot truncate */
            return true;
        }
    }
    (void)snprintf(out, VOLUME_NAME_SIZE, VOLUME_PREFIX); /* cannot truncate */
    for (size_t i = sizeof VOLUME_PREFIX - 1; i < VOLUME_NAME_SIZE - 1; i++) {
        out[i] = alphabet[random % (sizeof alphabet - 1)];
        random /= sizeof alphabet - 1;
    }
    out[VOLUME_NAME_SIZE - 1] = '\0';
    return false;
}

static int add_volume(yyjson_mut_doc *doc, yyjson_mut_val *spec, const char *name,
                      struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    char text[sizeof volume_format + VOLUME_NAME_SIZE];
    yyjson_mut_doc *parsed = NULL;
    int size = snprintf(text, sizeof text, volume_format, name);
    TT_ASSERT(size > 0 && (size_t)size < sizeof text);
    int r = tt_json_parse(arena, tt_str(text, (size_t)size), TT_JSON_DUPLICATES_REJECT, NULL,
                          &parsed, err);
    if (r) {
        return r;
    }
    yyjson_mut_val *volumes = list_of(doc, spec, "volumes");
    yyjson_mut_val *volume = tt_json_copy(doc, yyjson_mut_doc_get_root(parsed));
    return volumes && volume && yyjson_mut_arr_append(volumes, volume)
               ? TT_OK
               : TT_TOO_LARGE(err, "the ServiceAccount volume of the pod");
}

static int mount_token(yyjson_mut_doc *doc, yyjson_mut_val *spec, uint64_t random,
                       struct tt_err *err)
{
    char name[VOLUME_NAME_SIZE];
    bool mounted = false;
    bool exists = name_volume(spec, random, name);
    int r = mount_in(doc, yyjson_mut_obj_get(spec, "initContainers"), name, &mounted, err);
    if (r == TT_OK) {
        r = mount_in(doc, yyjson_mut_obj_get(spec, "containers"), name, &mounted, err);
    }
    return r == TT_OK && mounted && !exists ? add_volume(doc, spec, name, err) : r;
}

static int copy_pull_secrets(yyjson_mut_doc *doc, yyjson_mut_val *spec, yyjson_val *account,
                             struct tt_err *err)
{
    yyjson_val *secrets = yyjson_obj_get(account, "imagePullSecrets");
    if (yyjson_arr_size(secrets) == 0 ||
        yyjson_mut_arr_size(yyjson_mut_obj_get(spec, "imagePullSecrets")) > 0) {
        return TT_OK;
    }
    yyjson_mut_val *copy = yyjson_val_mut_copy(doc, secrets);
    return copy && tt_json_put(doc, spec, TT_STR("imagePullSecrets"), copy)
               ? TT_OK
               : TT_TOO_LARGE(err, "the ServiceAccount volume of the pod");
}

int tt_pod_apply_account(yyjson_mut_doc *doc, yyjson_mut_val *pod,
                         const struct tt_pod_account *account, struct tt_err *err)
{
    struct tt_str name = tt_pod_account_name(pod);
    yyjson_mut_val *spec = yyjson_mut_obj_get(pod, "spec");
    if (!account->object && !tt_str_eq_c(name, TT_ACCOUNT_DEFAULT)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "error looking up service account %.*s/%.*s: serviceaccount \"%.*s\" not "
                       "found",
                       TT_STR_ARG(account->ns), TT_STR_ARG(name), TT_STR_ARG(name));
    }
    if (!yyjson_mut_is_obj(spec)) {
        return TT_OK; /* validation reports this */
    }
    if (!tt_json_put_str(doc, spec, TT_STR("serviceAccountName"), name) ||
        !tt_json_put_str(doc, spec, TT_STR("serviceAccount"), name)) {
        return TT_TOO_LARGE(err, "the ServiceAccount volume of the pod");
    }
    int r = copy_pull_secrets(doc, spec, account->object, err);
    if (r == TT_OK && account->has_tokens && automounts_token(pod, account->object)) {
        r = mount_token(doc, spec, account->volume_random, err);
    }
    return r;
}
