#include "agent/pod/pod_objects.h"

#include "base/map.h"
#include "model/schema/format.h"

enum { KEY_SIZE = 256 }; /* kind and name; valid names always fit */

struct finder {
    struct pod *pod;
    struct tt_map *seen;                      /* owned; keyed by a kind byte and the name */
    struct pod_object found[POD_OBJECTS_MAX]; /* pod->object_count are in use */
};

static void find(struct finder *finder, yyjson_val *object, const char *path,
                 enum pod_object_kind kind)
{
    struct pod *pod = finder->pod;
    struct tt_str name = tt_json_get_str(object, path);
    char key[KEY_SIZE];
    /* No object has an invalid name, and the servers could reject every retry of its watch. */
    if (name.len == 0 || name.len >= sizeof key || format_dns1123_subdomain(name) != NULL ||
        pod->has_more_objects) {
        return;
    }
    key[0] = (char)('0' + kind);
    memcpy(key + 1, name.ptr, name.len);
    if (tt_map_get(finder->seen, tt_str(key, name.len + 1)) != NULL) {
        return;
    }
    struct pod_object *next = &finder->found[pod->object_count];
    if (pod->object_count == POD_OBJECTS_MAX ||
        tt_map_set(finder->seen, tt_str(key, name.len + 1), next, NULL) != TT_OK ||
        (next->name = tt_arena_strndup(pod->arena, name.ptr, name.len)) == NULL) {
        pod->has_more_objects = true;
        return;
    }
    next->kind = kind;
    pod->object_count++;
}

static void find_in_volume(struct finder *finder, yyjson_val *volume)
{
    size_t index;
    size_t count;
    yyjson_val *source;
    find(finder, volume, "configMap.name", POD_CONFIG_MAP);
    find(finder, volume, "secret.secretName", POD_SECRET);
    yyjson_arr_foreach(tt_json_get(volume, "projected.sources"), index, count, source)
    {
        find(finder, source, "configMap.name", POD_CONFIG_MAP);
        find(finder, source, "secret.name", POD_SECRET);
    }
}

static void find_in_container(struct finder *finder, yyjson_val *container)
{
    size_t index;
    size_t count;
    yyjson_val *item;
    yyjson_arr_foreach(yyjson_obj_get(container, "env"), index, count, item)
    {
        find(finder, item, "valueFrom.configMapKeyRef.name", POD_CONFIG_MAP);
        find(finder, item, "valueFrom.secretKeyRef.name", POD_SECRET);
    }
    yyjson_arr_foreach(yyjson_obj_get(container, "envFrom"), index, count, item)
    {
        find(finder, item, "configMapRef.name", POD_CONFIG_MAP);
        find(finder, item, "secretRef.name", POD_SECRET);
    }
}

void pod_objects_read(struct pod *pod)
{
    struct finder finder = {.pod = pod};
    size_t index;
    size_t count;
    yyjson_val *item;
    finder.seen = tt_map_new(POD_OBJECTS_MAX, NULL);
    find(&finder, pod->spec, "runtimeClassName", POD_RUNTIME_CLASS);
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "volumes"), index, count, item)
    {
        find_in_volume(&finder, item);
    }
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "imagePullSecrets"), index, count, item)
    {
        find(&finder, item, "name", POD_SECRET);
    }
    for (size_t i = 0; i < pod->container_count; i++) {
        find_in_container(&finder, pod->containers[i].spec);
    }
    tt_map_free(finder.seen);
    size_t size = pod->object_count * sizeof *pod->objects;
    pod->objects = tt_arena_alloc(pod->arena, size);
    if (pod->objects == NULL) {
        pod->has_more_objects = true;
        pod->object_count = 0;
        return;
    }
    memcpy(pod->objects, finder.found, size);
}
