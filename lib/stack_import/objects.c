/* Builds the objects of the Stack. The Stack contains no references, so conv_finish escapes every
 * "${" in one pass. */
#include "lib/stack_import/converter.h"

enum { LABEL_SIZE_MAX = 63, STEM_SIZE_MAX = 50, PRIVILEGED_PORT_END = 1024 };
#define NAME_LABEL "app.kubernetes.io/name"

void conv_put(struct conv *c, yyjson_mut_val *object, const char *path, yyjson_mut_val *val)
{
    c->is_full |= object == NULL || !tt_json_set(c->doc, object, path, val);
}

void conv_put_member(struct conv *c, yyjson_mut_val *object, const char *name, yyjson_mut_val *val)
{
    c->is_full |= !tt_json_put(c->doc, object, tt_str_c(name), val);
}

yyjson_mut_val *conv_string(struct conv *c, const char *text)
{
    return yyjson_mut_str(c->doc, text);
}

void conv_put_text(struct conv *c, yyjson_mut_val *object, const char *path, const char *text)
{
    if (*text != '\0') {
        conv_put(c, object, path, conv_string(c, text));
    }
}

void conv_put_number(struct conv *c, yyjson_mut_val *object, const char *path, int64_t number)
{
    if (number >= 0) {
        conv_put(c, object, path, yyjson_mut_sint(c->doc, number));
    }
}

void conv_put_flag(struct conv *c, yyjson_mut_val *object, const char *path, bool flag)
{
    if (flag) {
        conv_put(c, object, path, yyjson_mut_true(c->doc));
    }
}

yyjson_mut_val *conv_mapping(struct conv *c, yyjson_mut_val *object, const char *path)
{
    if (conv_get(object, path) == NULL) {
        conv_put(c, object, path, yyjson_mut_obj(c->doc));
    }
    return conv_get(object, path);
}

yyjson_mut_val *conv_append(struct conv *c, yyjson_mut_val *object, const char *path,
                            yyjson_mut_val *val)
{
    if (conv_get(object, path) == NULL) {
        conv_put(c, object, path, yyjson_mut_arr(c->doc));
    }
    for (struct conv_cursor it = conv_items(conv_get(object, path)); conv_next(&it);) {
        if (tt_json_equal(it.val, val)) {
            return val;
        }
    }
    c->is_full |= !yyjson_mut_arr_append(conv_get(object, path), val);
    return val;
}

void conv_append_texts(struct conv *c, yyjson_mut_val *object, const char *path,
                       yyjson_mut_val *list)
{
    for (struct conv_cursor it = conv_items(list); conv_next(&it);) {
        const char *text = conv_text(c, it.val);
        if (*text != '\0') {
            conv_append(c, object, path, conv_string(c, text));
        }
    }
}

const char *conv_label(struct conv *c, const char *text)
{
    char label[STEM_SIZE_MAX] = "";
    size_t size = 0;
    for (; *text != '\0' && size < sizeof label; text++) {
        char lower = (char)(*text >= 'A' && *text <= 'Z' ? *text - 'A' + 'a' : *text);
        if ((lower >= 'a' && lower <= 'z') || (lower >= '0' && lower <= '9')) {
            label[size++] = lower;
        } else if (size > 0) {
            label[size++] = '-';
        }
    }
    while (size > 0 && label[size - 1] == '-') {
        size--;
    }
    return conv_printf(c, "%s%.*s", size == 0 || label[0] <= '9' ? "x" : "", (int)size, label);
}

/* ---- resources ---- */

void conv_name_stack(struct conv *c, const char *own_name)
{
    const char *fallback = c->request->default_name != NULL ? c->request->default_name : "app";
    c->name = conv_label(c, c->request->name != NULL ? c->request->name
                            : *own_name != '\0'      ? own_name
                                                     : fallback);
}

bool conv_reserve(struct conv *c, yyjson_mut_val *at, const char *kind, const char *name,
                  const char *owner)
{
    const char *key = conv_printf(c, "%s/%s", kind, name);
    const char *other = yyjson_mut_get_str(yyjson_mut_obj_get(c->owners, key));
    if (other == NULL) {
        conv_put_member(c, c->owners, key, conv_string(c, owner));
    } else if (strcmp(other, owner) != 0) {
        conv_reject(c, at,
                    conv_printf(c, "the %s %s would stand for both %s and %s: rename one", kind,
                                name, other, owner));
        return false;
    }
    return true;
}

yyjson_mut_val *conv_find(struct conv *c, const char *kind, const char *name)
{
    return yyjson_mut_obj_get(c->resources, conv_printf(c, "%s/%s", kind, name));
}

static bool is_resource_name_taken(struct conv *c, const char *name)
{
    bool is_taken = !strcmp(name, "parameters") || !strcmp(name, "locals") || !strcmp(name, "each");
    for (struct conv_cursor it = conv_members(c->resources); !is_taken && conv_next(&it);) {
        is_taken = tt_str_eq_c(tt_json_mut_get_str(it.val, "name"), name);
    }
    return is_taken;
}

yyjson_mut_val *conv_resource(struct conv *c, const char *kind, const char *name)
{
    static const struct {
        const char *kind, *version, *suffix;
    } kinds[] = {
        {"Deployment", "apps/v1", ""},
        {"DaemonSet", "apps/v1", ""},
        {"Job", "batch/v1", ""},
        {"Service", "v1", "-service"},
        {"Secret", "v1", "-secret"},
        {"ConfigMap", "v1", "-config"},
        {"PersistentVolumeClaim", "v1", "-volume"},
    };
    yyjson_mut_val *resource = conv_find(c, kind, name);
    if (resource != NULL) {
        return resource;
    }
    size_t k = 0;
    while (k + 1 < sizeof kinds / sizeof kinds[0] && strcmp(kinds[k].kind, kind) != 0) {
        k++;
    }
    const char *stem = conv_label(c, name), *entry = conv_printf(c, "%s%s", stem, kinds[k].suffix);
    for (unsigned n = 2; !c->is_full && is_resource_name_taken(c, entry); n++) {
        entry = conv_printf(c, "%s-%u", stem, n);
    }
    resource =
        TT_JSON_BUILD(c->doc, "{name: %, object: {apiVersion: %, kind: %, metadata: {name: %}}}",
                      TT_IN(entry), TT_IN(kinds[k].version), TT_IN(kind), TT_IN(name));
    conv_put_member(c, c->resources, conv_printf(c, "%s/%s", kind, name), resource);
    return resource;
}

void conv_depend(struct conv *c, yyjson_mut_val *resource, yyjson_mut_val *on)
{
    conv_append(c, resource, "dependsOn", tt_json_copy(c->doc, conv_get(on, "name")));
}

static yyjson_mut_val *new_selector(struct conv_workload *w)
{
    yyjson_mut_val *labels = yyjson_mut_obj(w->c->doc);
    conv_put_member(w->c, labels, NAME_LABEL, conv_string(w->c, w->name));
    conv_put_member(w->c, labels, "app.kubernetes.io/part-of", conv_string(w->c, w->c->name));
    return labels;
}

bool conv_workload_init(struct conv_workload *w, yyjson_mut_val *at, const char *kind)
{
    struct conv *c = w->c;
    if (conv_find(c, "Deployment", w->name) || conv_find(c, "DaemonSet", w->name) ||
        conv_find(c, "Job", w->name)) {
        conv_reject(c, at, conv_printf(c, "the name %s is already in use: rename it", w->name));
        return false;
    }
    w->at = at;
    w->resource = conv_resource(c, kind, w->name);
    w->spec = conv_mapping(c, w->resource, "object.spec");
    if (strcmp(kind, "Job") != 0) {
        conv_put(c, w->spec, "selector.matchLabels", new_selector(w));
    }
    conv_put(c, w->spec, "template.metadata.labels", new_selector(w));
    w->pod = conv_mapping(c, w->spec, "template.spec");
    /* Variables such as DB_PORT=tcp://... would override the defaults of many images. */
    conv_put(c, w->pod, "enableServiceLinks", yyjson_mut_false(c->doc));
    conv_put(c, w->pod, "automountServiceAccountToken", yyjson_mut_false(c->doc));
    return !c->is_full;
}

/* ---- networking ---- */

yyjson_mut_val *conv_service(struct conv_workload *w, yyjson_mut_val *at, const char *name,
                             const char *type)
{
    struct conv *c = w->c;
    yyjson_mut_val *spec = conv_mapping(c, conv_resource(c, "Service", name), "object.spec");
    yyjson_mut_val *selector = conv_get(spec, "selector");
    if (selector == NULL) {
        bool is_headless = strcmp(type, "Headless") == 0;
        conv_put_text(c, spec, is_headless ? "clusterIP" : "type", is_headless ? "None" : type);
        conv_put(c, spec, "selector", new_selector(w));
    } else if (!tt_str_eq_c(tt_json_mut_str_of(yyjson_mut_obj_get(selector, NAME_LABEL)),
                            w->name)) {
        conv_reject(c, at, conv_printf(c, "the name %s belongs to another service", name));
        return NULL;
    }
    return spec;
}

void conv_alias(struct conv_workload *w, yyjson_mut_val *at, const char *name)
{
    const char *label = conv_label(w->c, name);
    if (*name == '\0') {
        return;
    }
    if (tt_str_eq_nocase(tt_str_c(label), tt_str_c(name))) {
        (void)conv_service(w, at, label, "Headless"); /* reports a conflict */
    } else {
        conv_warn(w->c, at,
                  conv_printf(w->c, "%s is not a valid Service name: clients must connect to %s",
                              name, w->name));
    }
}

const char *conv_protocol(const char *name)
{
    static const char *const protocols[] = {"TCP", "UDP", "SCTP"};
    for (size_t i = 0; i < sizeof protocols / sizeof protocols[0]; i++) {
        if (*name == '\0' || tt_str_eq_nocase(tt_str_c(name), tt_str_c(protocols[i]))) {
            return protocols[i];
        }
    }
    return NULL;
}

void conv_container_port(struct conv_workload *w, struct conv_port port, bool is_on_host)
{
    int64_t host_port = is_on_host ? port.published : 0;
    conv_append(w->c, w->container, "ports",
                TT_JSON_BUILD(w->c->doc, "{containerPort: %, hostPort: %?, protocol: %}",
                              TT_IN(port.target), TT_IN(host_port), TT_IN(port.protocol)));
}

void conv_service_port(struct conv *c, yyjson_mut_val *spec, struct conv_port port)
{
    int64_t number = port.published > 0 ? port.published : port.target;
    const char *name = conv_label(c, conv_printf(c, "%s-%d", port.protocol, (int)number));
    if (spec != NULL) {
        conv_append(c, spec, "ports",
                    TT_JSON_BUILD(c->doc, "{name: %, port: %, targetPort: %, protocol: %}",
                                  TT_IN(name), TT_IN(number), TT_IN(port.target),
                                  TT_IN(port.protocol)));
    }
}

void conv_publish(struct conv_workload *w, yyjson_mut_val *at, struct conv_port port)
{
    struct conv *c = w->c;
    bool is_fixed = port.published > 0;
    const char *name = conv_printf(c, "%s-%s", w->name, is_fixed ? "published" : "nodeport");
    conv_service_port(c, conv_service(w, at, name, is_fixed ? "LoadBalancer" : "NodePort"), port);
    if (is_fixed && port.published < PRIVILEGED_PORT_END) {
        conv_warn(c, at, "a port below 1024 requires a permission or an AddressPool");
    }
}

/* ---- containers ---- */

yyjson_mut_val *conv_mount(struct conv_workload *w, yyjson_mut_val *volume, const char *target,
                           bool is_read_only)
{
    struct conv *c = w->c;
    if (conv_get(volume, "name") == NULL) {
        conv_put_text(c, volume, "name", conv_printf(c, "volume-%u", ++w->serial));
    }
    conv_append(c, w->pod, "volumes", volume);
    return conv_append(c, w->container, "volumeMounts",
                       TT_JSON_BUILD(c->doc, "{name: %, mountPath: %, readOnly: %?}",
                                     TT_IN(tt_json_mut_get_text(volume, "name")), TT_IN(target),
                                     TT_IN(is_read_only)));
}

yyjson_mut_val *conv_claim(struct conv_workload *w, const char *name, bool is_external)
{
    struct conv *c = w->c;
    if (!is_external) {
        yyjson_mut_val *claim = conv_resource(c, "PersistentVolumeClaim", name);
        conv_put_text(c, claim, "deletionPolicy", "Retain");
        conv_append(c, claim, "object.spec.accessModes", conv_string(c, "ReadWriteOnce"));
        conv_put_text(c, claim, "object.spec.resources.requests.storage", "1Gi");
        conv_depend(c, w->resource, claim);
    }
    if (tt_str_eq_c(tt_json_mut_get_str(w->resource, "object.kind"), "Deployment")) {
        /* Two instances of a database must not open the same files. */
        conv_put_text(c, w->spec, "strategy.type", "Recreate");
    }
    return TT_JSON_BUILD(c->doc, "{name: %, persistentVolumeClaim: {claimName: %}}",
                         TT_IN(conv_label(c, name)), TT_IN(name));
}

void conv_user(struct conv_workload *w, yyjson_mut_val *val)
{
    static const char *const fields[] = {"securityContext.runAsUser", "securityContext.runAsGroup"};
    struct tt_str rest = tt_str_c(conv_text(w->c, val)), part;
    for (size_t i = 0; i < 2 && rest.len > 0 && tt_str_cut(&rest, ':', &part); i++) {
        uint64_t id = 0;
        if (tt_str_eq_c(part, "root") || (tt_str_to_u64(part, &id) && id <= INT32_MAX)) {
            conv_put_number(w->c, w->container, fields[i], (int64_t)id);
        } else {
            conv_reject(w->c, val, "a pod needs numeric IDs: replace the name with its ID");
        }
    }
}

/* Reports whether `key` is valid as the key of an annotation without a prefix. */
static bool is_annotation_key(const char *key)
{
    static const char valid[] = "._-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    size_t size = strlen(key);
    return size > 0 && size <= LABEL_SIZE_MAX && strspn(key, valid) == size &&
           strchr("._-", key[0]) == NULL && strchr("._-", key[size - 1]) == NULL;
}

void conv_annotate(struct conv_workload *w, yyjson_mut_val *labels)
{
    struct conv *c = w->c;
    for (struct conv_cursor it = conv_members(labels); conv_next(&it);) {
        bool is_sensitive = conv_is_sensitive_name(it.key) ||
                            conv_has_secret(c, conv_copy(c, tt_json_mut_str_of(it.val)));
        conv_use(c, it.val);
        if (tt_str_starts(tt_str_c(it.key), TT_STR("traefik."))) {
            conv_reject(c, it.val, "Traefik cannot read the labels of pods: write an Ingress");
        } else if (!is_annotation_key(it.key)) {
            conv_reject(c, it.val, "the name is not valid for an annotation");
        } else if (is_sensitive && !c->request->includes_secrets) {
            conv_reject(c, it.val, "the label looks sensitive; --include-secrets converts it");
        } else {
            conv_put_member(c, conv_mapping(c, w->spec, "template.metadata.annotations"), it.key,
                            conv_string(c, conv_text(c, it.val)));
        }
    }
}

void conv_warn_privileged(struct conv *c, yyjson_mut_val *at)
{
    conv_warn(c, at, "the namespace needs the label pod-security.kubernetes.io/enforce=privileged");
}

void conv_capabilities(struct conv_workload *w, yyjson_mut_val *add, yyjson_mut_val *drop)
{
    static const char baseline[] = " AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD "
                                   "NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT ";
    struct conv *c = w->c;
    for (int is_drop = 0; is_drop < 2; is_drop++) {
        for (struct conv_cursor it = conv_items(is_drop ? drop : add); conv_next(&it);) {
            const char *name = conv_text(c, it.val);
            name += strncmp(name, "CAP_", 4) == 0 ? 4 : 0;
            conv_append(c, conv_mapping(c, w->container, "securityContext.capabilities"),
                        is_drop ? "drop" : "add", conv_string(c, name));
            if (!is_drop && strstr(baseline, conv_printf(c, " %s ", name)) == NULL) {
                conv_warn_privileged(c, add);
            }
        }
    }
}

/* ---- the result ---- */

static void escape_references(struct conv *c, yyjson_mut_val *val)
{
    const char *text = yyjson_mut_get_str(val);
    if (text != NULL && strstr(text, "${") != NULL) {
        TT_AUTO_BUF struct tt_buf escaped;
        tt_buf_init(&escaped, CONV_TEXT_SIZE_MAX);
        for (; *text != '\0'; text++) {
            tt_buf_c(&escaped, text[0] == '$' && text[1] == '{' ? "$" : "");
            tt_buf_char(&escaped, *text);
        }
        (void)yyjson_mut_set_str(val, conv_copy_buf(c, &escaped)); /* neither is NULL */
    }
    struct conv_cursor it = yyjson_mut_is_arr(val) ? conv_items(val) : conv_members(val);
    while (conv_next(&it)) {
        escape_references(c, it.val);
    }
}

static yyjson_mut_val *values_of(struct conv *c, yyjson_mut_val *mapping)
{
    yyjson_mut_val *list = yyjson_mut_arr(c->doc);
    for (struct conv_cursor it = conv_members(mapping); conv_next(&it);) {
        c->is_full |= !yyjson_mut_arr_append(list, tt_json_copy(c->doc, it.val));
    }
    return list;
}

int conv_finish(struct conv *c, struct tt_stack_import *ret, struct tt_err *err)
{
    yyjson_mut_val *resources = values_of(c, c->resources), *secrets = values_of(c, c->secrets);
    escape_references(c, resources);
    yyjson_mut_val *stack = TT_JSON_BUILD(
        c->doc, "{apiVersion: %, kind: %, metadata: {name: %}, spec: {resources: %}}",
        TT_IN("infra.tutti.dev/v1"), TT_IN("Stack"), TT_IN(c->name), TT_IN(resources));
    if (c->is_full || stack == NULL || secrets == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the application is too large: import it in parts");
    }
    *ret = (struct tt_stack_import){stack, secrets, c->findings, c->finding_count};
    return TT_OK;
}
