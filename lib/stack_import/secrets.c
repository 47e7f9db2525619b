/* Converts the values that may be sensitive: variables, arguments, health checks and files. A
 * sensitive value goes into a Secret, which is outside the Stack unless the user asks otherwise. */
#include "lib/stack_import/converter.h"

/* Shorter secrets would match unrelated text. */
enum { KNOWN_SECRET_SIZE_MIN = 6, NAME_SIZE_MAX = 256 };

bool conv_is_sensitive_name(const char *name)
{
    static const char *const parts[] = {"PASSW", "PASSPHRASE", "SECRET",  "TOKEN", "CREDENTIAL",
                                        "PASS_", "_PW_",       "PWD_",    "KEY_",  "_SALT_",
                                        "_DSN_", "_AUTH_STR",  "_COOKIE_"};
    static const char *const harmless[] = {"_FILE_", "_PATH_", "_DIR_", "_PLUGIN_", "_NAME_"};
    char upper[NAME_SIZE_MAX] = "_";
    size_t size = 1;
    for (; *name != '\0' && size + 2 < sizeof upper; name++) {
        int letter = *name >= 'a' && *name <= 'z' ? *name - 'a' + 'A' : *name;
        upper[size++] = (char)(letter >= 'A' && letter <= 'Z' ? letter : '_');
    }
    upper[size++] = '_';
    bool is_sensitive = false;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        is_sensitive |= strstr(upper, parts[i]) != NULL;
    }
    for (size_t i = 0; i < sizeof harmless / sizeof harmless[0]; i++) {
        is_sensitive &= !tt_str_ends(tt_str(upper, size), tt_str_c(harmless[i]));
    }
    return is_sensitive;
}

/* Reports whether `text` has a URL or a connection string with a password, or a private key. */
static bool has_credentials(const char *text)
{
    for (const char *at = text; (at = strstr(at, "://")) != NULL;) {
        at += 3;
        size_t size = strcspn(at, "@/ \n");
        if (at[size] == '@' && memchr(at, ':', size) != NULL) {
            return true;
        }
    }
    return strstr(text, "PRIVATE KEY-----") != NULL || strstr(text, "assword=") != NULL ||
           strstr(text, "@tcp(") != NULL;
}

bool conv_has_secret(struct conv *c, const char *text)
{
    bool is_found = has_credentials(text);
    for (struct conv_cursor it = conv_items(c->secret_values); !is_found && conv_next(&it);) {
        is_found = tt_str_find_str(tt_str_c(text), tt_json_mut_str_of(it.val)) >= 0;
    }
    return is_found;
}

void conv_remember_secret(struct conv *c, const char *value)
{
    if (strlen(value) >= KNOWN_SECRET_SIZE_MIN) {
        c->is_full |= !yyjson_mut_arr_append(c->secret_values, conv_string(c, value));
    }
}

void conv_store(struct conv_workload *w, bool is_secret, const char *name, const char *key,
                struct tt_str value)
{
    struct conv *c = w->c;
    yyjson_mut_val *object = yyjson_mut_obj_get(c->secrets, name);
    if (!is_secret || c->request->includes_secrets) {
        yyjson_mut_val *resource = conv_resource(c, is_secret ? "Secret" : "ConfigMap", name);
        conv_depend(c, w->resource, resource);
        object = conv_get(resource, "object");
    } else if (object == NULL) {
        object = TT_JSON_BUILD(c->doc, "{apiVersion: %, kind: %, metadata: {name: %}}", TT_IN("v1"),
                               TT_IN("Secret"), TT_IN(name));
        conv_put_member(c, c->secrets, name, object);
    }
    if (tt_utf8_valid(value) && tt_str_find(value, '\0') < 0) {
        conv_put_member(c, conv_mapping(c, object, is_secret ? "stringData" : "data"), key,
                        conv_string(c, conv_copy(c, value)));
        return;
    }
    char *encoded = tt_arena_alloc(c->arena, tt_base64_encoded_size(value.len) + 1);
    if (encoded != NULL) {
        (void)tt_base64_encode(value.ptr, value.len, encoded); /* the text ends with a NUL */
    }
    conv_put_member(c, conv_mapping(c, object, is_secret ? "data" : "binaryData"), key,
                    conv_string(c, encoded));
}

/* Escapes the syntax $(NAME) and $$, which the agent expands in variables and arguments. */
static const char *escape_expansion(struct conv *c, const char *text)
{
    TT_AUTO_BUF struct tt_buf escaped;
    tt_buf_init(&escaped, CONV_TEXT_SIZE_MAX);
    for (; *text != '\0'; text++) {
        tt_buf_c(&escaped, text[0] == '$' && (text[1] == '(' || text[1] == '$') ? "$" : "");
        tt_buf_char(&escaped, *text);
    }
    return conv_copy_buf(c, &escaped);
}

/* Returns a key of a Secret for the name of a variable, which may contain any character. */
static const char *key_of(struct conv *c, const char *name)
{
    static const char valid[] = "._-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    return name[strspn(name, valid)] == '\0' ? name : conv_label(c, name);
}

const char *conv_env_from_secret(struct conv_workload *w, const char *name, const char *suffix,
                                 const char *owner)
{
    struct conv *c = w->c;
    const char *container = conv_copy(c, tt_json_mut_get_text(w->container, "name"));
    const char *key = key_of(c, name);
    const char *secret = strcmp(container, w->name) == 0
                             ? conv_printf(c, "%s-%s-%s", c->name, w->name, suffix)
                             : conv_printf(c, "%s-%s-%s-%s", c->name, w->name, container, suffix);
    if (!conv_reserve(c, w->at, "Secret", secret,
                      conv_printf(c, "the variables of %s/%s", w->name, container)) ||
        !conv_reserve(c, w->at, "key", conv_printf(c, "%s/%s", secret, key), owner)) {
        return NULL;
    }
    conv_append(c, w->container, "env",
                TT_JSON_BUILD(c->doc, "{name: %, valueFrom: {secretKeyRef: {name: %, key: %}}}",
                              TT_IN(name), TT_IN(secret), TT_IN(key)));
    return secret;
}

void conv_env(struct conv_workload *w, const char *name, const char *value, bool is_secret)
{
    struct conv *c = w->c;
    bool is_sensitive = conv_is_sensitive_name(name);
    if (is_sensitive) {
        conv_remember_secret(c, value);
    }
    if (*value == '\0' || !(is_secret || is_sensitive || conv_has_secret(c, value))) {
        conv_append(c, w->container, "env",
                    TT_JSON_BUILD(c->doc, "{name: %, value: %}", TT_IN(name),
                                  TT_IN(escape_expansion(c, value))));
        return;
    }
    const char *secret = conv_env_from_secret(w, name, "env", name);
    if (secret != NULL) {
        conv_store(w, true, secret, key_of(c, name), tt_str_c(value));
    }
}

/* Stores `text` in a Secret, and returns the name of a variable that holds it. */
static const char *hide(struct conv_workload *w, const char *text)
{
    const char *name = conv_printf(w->c, "IMPORTED_VALUE_%u", ++w->serial);
    conv_env(w, name, text, true);
    return name;
}

yyjson_mut_val *conv_words(struct conv *c, yyjson_mut_val *list)
{
    yyjson_mut_val *words = yyjson_mut_arr(c->doc);
    for (struct conv_cursor it = conv_items(list); conv_next(&it);) {
        yyjson_mut_val *word = conv_string(c, conv_sensitive_text(c, it.val));
        conv_set_origin(c, word, conv_origin(c, it.val));
        c->is_full |= !yyjson_mut_arr_append(words, word);
    }
    return words;
}

/* Reports whether an argument is sensitive by itself or as the value of the option before it. */
static bool is_secret_word(struct conv *c, yyjson_mut_val *word, const char *previous)
{
    const char *text = conv_copy(c, tt_json_mut_str_of(word));
    const struct conv_origin *origin = conv_origin(c, word);
    for (const char *at = text; *at != '\0'; at += strspn(at, "= ")) { /* it may be a script */
        size_t size = strcspn(at, "= ");
        bool has_value = at[size] == '=' || (at[0] == '-' && at[size] == ' ');
        if (has_value && conv_is_sensitive_name(conv_copy(c, tt_str(at, size)))) {
            return true;
        }
        at += size;
    }
    return (origin != NULL && origin->is_secret) || conv_has_secret(c, text) ||
           (previous[0] == '-' && text[0] != '-' && strchr(previous, '=') == NULL &&
            conv_is_sensitive_name(previous));
}

void conv_arguments(struct conv_workload *w, const char *field, yyjson_mut_val *words)
{
    struct conv *c = w->c;
    const char *previous = "";
    for (struct conv_cursor it = conv_items(words); conv_next(&it);) {
        const char *text = conv_sensitive_text(c, it.val);
        const char *argument = is_secret_word(c, it.val, previous)
                                   ? conv_printf(c, "$(%s)", hide(w, text))
                                   : escape_expansion(c, text);
        (void)yyjson_mut_set_str(it.val, argument); /* neither is NULL */
        previous = text;
    }
    if (yyjson_mut_arr_size(words) > 0) {
        conv_put(c, w->container, field, words);
    }
}

/* Returns the words as a command line of the shell. */
static const char *join_words(struct conv *c, yyjson_mut_val *words)
{
    TT_AUTO_BUF struct tt_buf line;
    tt_buf_init(&line, CONV_TEXT_SIZE_MAX);
    for (struct conv_cursor it = conv_items(words); conv_next(&it);) {
        tt_buf_c(&line, line.len > 0 ? " '" : "'");
        for (const char *at = conv_sensitive_text(c, it.val); *at != '\0'; at++) {
            tt_buf_str(&line, *at == '\'' ? TT_STR("'\\''") : tt_str(at, 1));
        }
        tt_buf_char(&line, '\'');
    }
    return conv_copy_buf(c, &line);
}

static yyjson_mut_val *shell_command(struct conv *c, const char *script)
{
    return TT_JSON_BUILD(c->doc, "[%, %, %]", TT_IN("/bin/sh"), TT_IN("-c"), TT_IN(script));
}

yyjson_mut_val *conv_probe(struct conv_workload *w, yyjson_mut_val *test)
{
    struct conv *c = w->c;
    yyjson_mut_val *words = conv_words(c, test);
    const char *form = yyjson_mut_is_arr(test)
                           ? conv_sensitive_text(c, yyjson_mut_arr_remove_first(words))
                           : "CMD-SHELL";
    bool is_shell = strcmp(form, "CMD-SHELL") == 0, is_secret = false;
    if (strcmp(form, "NONE") == 0) {
        return NULL;
    }
    if (yyjson_mut_arr_size(words) == 0 || (!is_shell && strcmp(form, "CMD") != 0)) {
        conv_reject(c, test, "expected CMD or CMD-SHELL, followed by a command");
        return NULL;
    }
    const char *previous = "", *script = "";
    for (struct conv_cursor it = conv_items(words); conv_next(&it);) {
        is_secret |= is_secret_word(c, it.val, previous);
        previous = conv_sensitive_text(c, it.val);
        script = conv_printf(c, "%s%s%s", script, *script != '\0' ? " " : "", previous);
    }
    if (is_secret) { /* the command of a probe cannot refer to a Secret, but a shell can */
        const char *variable = hide(w, is_shell ? script : join_words(c, words));
        script = conv_printf(c, "eval \"$%s\"", variable);
        conv_warn(c, is_shell ? NULL : test,
                  "the command contains a secret, so it comes from a Secret and needs /bin/sh");
    }
    return TT_JSON_BUILD(c->doc, "{exec: {command: %}}",
                         TT_IN(is_shell || is_secret ? shell_command(c, script) : words));
}
