/* Converts the volumes, secrets and configs of a Compose service. A named volume becomes a claim,
 * and a file of the project a ConfigMap or a Secret. */
#include "lib/stack_import/compose.h"

enum { WORD_SIZE_MAX = 250 };

struct mount {
    yyjson_mut_val *at;
    const char *type, *source, *target;
    bool is_read_only;
};

/* Removes an earlier mount of `target`, because the entry of a later file overrides it. */
static void unmount(struct compose_service *s, const char *target)
{
    struct conv_cursor it = conv_items(conv_get(s->w.container, "volumeMounts"));
    while (conv_next(&it)) {
        if (tt_str_eq_c(tt_json_mut_get_str(it.val, "mountPath"), target)) {
            tt_json_remove_item(&it.items);
        }
    }
}

/* Mounts the key "content" of a Secret or a ConfigMap as a file. */
static void mount_file(struct compose_service *s, bool is_secret, const char *name,
                       const char *target, int64_t mode)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *volume = yyjson_mut_obj(c->doc);
    conv_put_text(c, volume, is_secret ? "secret.secretName" : "configMap.name", name);
    conv_put_number(c, volume, is_secret ? "secret.defaultMode" : "configMap.defaultMode", mode);
    conv_put_text(c, conv_mount(&s->w, volume, target, true), "subPath", "content");
}

/* Returns the top-level definition of a volume, secret or config, or rejects `at`. */
static yyjson_mut_val *find_definition(struct compose_service *s, yyjson_mut_val *at,
                                       const char *section, const char *name)
{
    yyjson_mut_val *definition = yyjson_mut_obj_get(conv_get(s->project, section), name);
    if (definition == NULL) {
        conv_reject(s->w.c, at,
                    conv_printf(s->w.c, "the top-level key %s does not define %s", section, name));
    }
    conv_use(s->w.c, definition);
    return definition;
}

struct object {
    const char *name;
    const char *owner; /* for conv_reserve; definitions of one external object share it */
    bool is_external;  /* it must exist already */
};

/* Returns the object for the definition `key` of a top-level section. */
static struct object object_of(struct conv *c, yyjson_mut_val *definition, const char *section,
                               const char *key)
{
    const char *external = conv_text_at(c, definition, "external.name");
    const char *name = *external != '\0' ? external : conv_text_at(c, definition, "name");
    if (*external != '\0' || conv_flag(c, definition, "external")) {
        name = *name != '\0' ? name : key;
        return (struct object){conv_label(c, name), conv_printf(c, "the external %s", name), true};
    }
    name =
        *name != '\0' ? conv_label(c, name) : conv_printf(c, "%s-%s", c->name, conv_label(c, key));
    return (struct object){name, conv_printf(c, "%s.%s", section, key), false};
}

static void mount_named(struct compose_service *s, const struct mount *m)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *definition = find_definition(s, m->at, "volumes", m->source);
    if (definition == NULL) {
        return;
    }
    struct object claim = object_of(c, definition, "volumes", m->source);
    if (!conv_reserve(c, definition, "PersistentVolumeClaim", claim.name, claim.owner)) {
        conv_consume(c, m->at);
        return;
    }
    (void)conv_is(c, definition, "driver", "local");  /* the default */
    (void)conv_is(c, m->at, "volume.nocopy", "true"); /* a claim always starts empty */
    conv_warn(c, claim.is_external ? definition : NULL,
              conv_printf(c, "create the PersistentVolumeClaim %s", claim.name));
    yyjson_mut_val *mount = conv_mount(&s->w, conv_claim(&s->w, claim.name, claim.is_external),
                                       m->target, m->is_read_only);
    conv_put_text(c, mount, "subPath", conv_text_at(c, m->at, "volume.subpath"));
}

static bool is_name_character(char letter)
{
    return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z') ||
           (letter >= '0' && letter <= '9') || letter == '_' || letter == '-';
}

/* Reports whether a line has a sensitive name. In a comment, only an assignment to it counts. */
static bool is_sensitive_line(struct tt_str line)
{
    bool is_comment = tt_str_starts(line, TT_STR("#"));
    while (line.len > 0) {
        char word[WORD_SIZE_MAX];
        size_t size = 0;
        for (; size < line.len && size + 1 < sizeof word && is_name_character(line.ptr[size]);
             size++) {
            word[size] = line.ptr[size];
        }
        word[size] = '\0';
        line = tt_str_skip(line, size > 0 ? size : 1);
        if (size > 0 && conv_is_sensitive_name(word)) {
            struct tt_str rest = tt_str_trim(tt_str_skip(line, tt_str_starts(line, TT_STR("\""))));
            if (!is_comment || tt_str_starts(rest, TT_STR("=")) ||
                tt_str_starts(rest, TT_STR(":"))) {
                return true;
            }
        }
    }
    return false;
}

/* Reports whether a file has a sensitive name or a secret, or is binary and cannot be checked. */
static bool is_sensitive_file(struct conv *c, struct tt_str text)
{
    struct tt_str rest = text, line;
    if (tt_str_find(text, '\0') >= 0 || !tt_utf8_valid(text)) {
        return true;
    }
    while (tt_str_cut(&rest, '\n', &line)) {
        if (is_sensitive_line(tt_str_trim(line))) {
            return true;
        }
    }
    return conv_has_secret(c, conv_copy(c, text));
}

static void mount_bind(struct compose_service *s, const struct mount *m)
{
    struct conv *c = s->w.c;
    if (tt_str_ends(tt_str_c(m->source), TT_STR("/docker.sock"))) {
        conv_reject(c, m->at, "the nodes do not run Docker: use the Kubernetes API instead");
        return;
    }
    if (*m->source == '/') {
        conv_warn_privileged(c, m->at);
        conv_mount(&s->w, TT_JSON_BUILD(c->doc, "{hostPath: {path: %}}", TT_IN(m->source)),
                   m->target, m->is_read_only);
        return;
    }
    struct tt_str text;
    if (!compose_read(c, m->at, m->source, &text)) {
        return;
    }
    if (text.ptr == NULL) {
        conv_reject(c, m->at,
                    conv_printf(c,
                                "%s is a directory, missing or too large: copy it into the "
                                "image, mount single files, or use a named volume",
                                m->source));
        return;
    }
    const char *name = conv_printf(c, "%s-%s-file-%u", c->name, s->w.name, ++s->w.serial);
    bool is_secret = is_sensitive_file(c, text);
    if (!conv_reserve(c, m->at, is_secret ? "Secret" : "ConfigMap", name,
                      conv_printf(c, "a file of services.%s", s->key))) {
        return;
    }
    conv_store(&s->w, is_secret, name, "content", text);
    mount_file(s, is_secret, name, m->target, tt_str_starts(text, TT_STR("#!")) ? 0755 : -1);
    conv_warn(c, m->is_read_only ? NULL : m->at, "the container gets a read-only copy of the file");
}

static void mount_memory(struct compose_service *s, const char *target, const char *size)
{
    conv_mount(&s->w,
               TT_JSON_BUILD(s->w.c->doc, "{emptyDir: {medium: %, sizeLimit: %?}}", TT_IN("Memory"),
                             TT_IN(size)),
               target, false);
}

/* Parses [SOURCE:]TARGET[:OPTIONS]. */
static void parse_short_mount(struct conv *c, struct mount *m)
{
    struct tt_str rest = tt_str_c(conv_text(c, m->at)), first, second = TT_STR_NONE, option;
    (void)tt_str_cut(&rest, ':', &first); /* there is always one part */
    bool has_source = tt_str_cut(&rest, ':', &second);
    m->source = has_source ? conv_copy(c, first) : "";
    m->target = conv_copy(c, has_source ? second : first);
    m->type = has_source && strchr("./~", *m->source) != NULL ? "bind" : "volume";
    while (tt_str_cut(&rest, ',', &option)) {
        m->is_read_only |= tt_str_eq_c(option, "ro");
        if (!tt_str_eq_c(option, "ro") && !tt_str_eq_c(option, "rw")) {
            conv_warn(c, m->at, conv_printf(c, "the option %.*s is ignored", TT_STR_ARG(option)));
        }
    }
}

static void convert_volume(struct compose_service *s, yyjson_mut_val *val)
{
    struct conv *c = s->w.c;
    struct mount m = {val, conv_text_at(c, val, "type"), conv_text_at(c, val, "source"),
                      conv_text_at(c, val, "target"), conv_flag(c, val, "read_only")};
    if (!yyjson_mut_is_obj(val)) {
        parse_short_mount(c, &m);
    }
    unmount(s, m.target);
    if (*m.target != '/') {
        conv_reject(c, val, "the target must be an absolute path");
    } else if (strcmp(m.type, "bind") == 0) {
        mount_bind(s, &m);
    } else if (strcmp(m.type, "tmpfs") == 0) {
        mount_memory(s, m.target, compose_quantity(c, conv_get(val, "tmpfs.size"), false));
    } else if (strcmp(m.type, "volume") != 0) {
        conv_reject(c, val, "the type must be volume, bind or tmpfs");
    } else if (*m.source != '\0') {
        mount_named(s, &m);
    } else if (conv_flag(c, s->source, "read_only")) {
        conv_mount(&s->w, TT_JSON_BUILD(c->doc, "{emptyDir: %}", TT_IN(yyjson_mut_obj(c->doc))),
                   m.target, false);
    } else { /* an emptyDir would hide the files that Docker copies from the image */
        conv_warn(c, val, "no volume is mounted, so the files last as long as the container");
    }
}

/* Reads the value of a secret or a config. The results are those of compose_read. */
static bool read_content(struct conv *c, yyjson_mut_val *definition, bool *is_secret,
                         struct tt_str *ret_text)
{
    const char *file = conv_text_at(c, definition, "file");
    const char *variable = conv_text_at(c, definition, "environment");
    yyjson_mut_val *content = conv_get(definition, "content");
    struct tt_str text = TT_STR_NONE;
    if (*file != '\0') {
        if (!compose_read(c, definition, file, &text)) {
            return false;
        }
    } else if (*variable != '\0') {
        text = tt_str_c(compose_variable(c, variable));
        *is_secret |= compose_is_sensitive_variable(c, variable);
    } else if (content != NULL) {
        const struct conv_origin *origin = conv_origin(c, content);
        text = tt_str_c(conv_sensitive_text(c, content));
        *is_secret |= origin != NULL && origin->is_secret;
    }
    *is_secret |= is_sensitive_file(c, text);
    *ret_text = text;
    return true;
}

static int64_t read_mode(struct conv *c, yyjson_mut_val *val)
{
    const char *text = yyjson_mut_get_str(conv_get(val, "mode"));
    if (text == NULL) {
        return conv_number(c, val, "mode", -1);
    }
    int64_t mode = 0;
    if (strlen(text) > 4 || text[strspn(text, "01234567")] != '\0') {
        return -1; /* not consumed, and therefore reported */
    }
    for (text = conv_text_at(c, val, "mode"); *text != '\0'; text++) {
        mode = mode * 8 + (*text - '0');
    }
    return mode;
}

static void convert_grant(struct compose_service *s, yyjson_mut_val *val, bool is_secret)
{
    struct conv *c = s->w.c;
    const char *key = conv_text(c, yyjson_mut_is_obj(val) ? conv_get(val, "source") : val);
    const char *target = conv_text_at(c, val, "target");
    const char *section = is_secret ? "secrets" : "configs";
    yyjson_mut_val *definition = find_definition(s, val, section, key);
    if (definition == NULL) {
        return;
    }
    if (*target != '/') {
        target = conv_printf(c, "%s/%s", is_secret ? "/run/secrets" : "", *target ? target : key);
    }
    struct object object = object_of(c, definition, section, key);
    struct tt_str text = TT_STR_NONE;
    bool is_allowed = object.is_external || read_content(c, definition, &is_secret, &text);
    const char *kind = is_secret ? "Secret" : "ConfigMap", *name = object.name;
    if (!is_allowed || !conv_reserve(c, definition, kind, name, object.owner)) {
        conv_consume(c, val);
        return;
    }
    const char *remedy = conv_printf(c, "create the %s %s with the key \"content\"", kind, name);
    if (text.ptr != NULL) {
        conv_store(&s->w, is_secret, name, "content", text);
    } else if (object.is_external) {
        conv_warn(c, definition, remedy);
    } else {
        conv_reject(c, definition, conv_printf(c, "the value cannot be read: %s", remedy));
    }
    unmount(s, target);
    mount_file(s, is_secret, name, target, read_mode(c, val));
}

void compose_mounts(struct compose_service *s)
{
    struct conv *c = s->w.c;
    for (struct conv_cursor it = conv_items(conv_get(s->source, "volumes")); conv_next(&it);) {
        convert_volume(s, it.val);
    }
    for (struct conv_cursor it = conv_items(conv_get(s->source, "secrets")); conv_next(&it);) {
        convert_grant(s, it.val, true);
    }
    for (struct conv_cursor it = conv_items(conv_get(s->source, "configs")); conv_next(&it);) {
        convert_grant(s, it.val, false);
    }
    for (struct conv_cursor it = conv_items(conv_get(s->source, "tmpfs")); conv_next(&it);) {
        const char *text = conv_text(c, it.val);
        size_t size = strcspn(text, ":");
        conv_warn(c, text[size] == ':' ? it.val : NULL, "the mount options are ignored");
        mount_memory(s, conv_copy(c, tt_str(text, size)), "");
    }
    const char *shared = compose_quantity(c, conv_get(s->source, "shm_size"), false);
    if (*shared != '\0') {
        mount_memory(s, "/dev/shm", shared);
    }
}
