#include "agent/pod/dns_config.h"

#include "base/file.h"
#include "lib/dns/resolv_conf.h"

enum { FILE_SIZE_MAX = 16 << 10, WORDS_MAX = 64 /* per list, from the node's file */ };

struct string_list {
    char **items;  /* in the arena */
    size_t *count; /* items in use */
    size_t max;    /* capacity of items */
};

static void add(struct tt_arena *arena, struct string_list list, struct tt_str text)
{
    char *copy =
        *list.count < list.max && text.len > 0 ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
    if (copy != NULL) {
        list.items[(*list.count)++] = copy;
    }
}

static struct string_list string_list_new(struct tt_arena *arena, size_t more, char ***ret_items,
                                          size_t *ret_count)
{
    size_t max = WORDS_MAX + more;
    *ret_items = tt_arena_alloc(arena, max * sizeof **ret_items);
    return (struct string_list){*ret_items, ret_count, *ret_items != NULL ? max : 0};
}

/* Parses a resolv.conf line: "nameserver A", "search A B" or "options A B". */
static void add_line(struct tt_arena *arena, struct tt_str line, struct string_list servers,
                     struct string_list searches, struct string_list options)
{
    line = tt_resolv_conf_strip_comment(line);
    struct tt_str key = tt_str_next_word(&line);
    for (struct tt_str word; (word = tt_str_next_word(&line)).len > 0;) {
        if (tt_str_eq_c(key, "nameserver")) {
            add(arena, servers, word);
        } else if (tt_str_eq_c(key, "search")) {
            add(arena, searches, word);
        } else if (tt_str_eq_c(key, "options")) {
            add(arena, options, word);
        }
    }
}

static void add_file(struct tt_arena *arena, const char *path, struct string_list servers,
                     struct string_list searches, struct string_list options)
{
    struct tt_buf text;
    struct tt_str line;
    if (tt_file_read(path, FILE_SIZE_MAX, &text, NULL) != TT_OK) {
        return;
    }
    struct tt_str rest = tt_buf_view(&text);
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        add_line(arena, line, servers, searches, options);
    }
    tt_buf_fini(&text);
}

static void add_strings(struct tt_arena *arena, yyjson_val *spec, struct string_list list)
{
    size_t index;
    size_t count;
    yyjson_val *item;
    yyjson_arr_foreach(spec, index, count, item)
    {
        add(arena, list, tt_json_str_of(item));
    }
}

static void add_options(struct tt_arena *arena, yyjson_val *spec, struct string_list list)
{
    size_t index;
    size_t count;
    yyjson_val *item;
    yyjson_arr_foreach(spec, index, count, item)
    {
        struct tt_str name = tt_json_get_str(item, "name");
        struct tt_str value = tt_json_get_str(item, "value");
        const char *text =
            tt_arena_printf(arena, value.len > 0 ? "%.*s:%.*s" : "%.*s%.*s", TT_STR_ARG(name),
                            (int)value.len, value.len > 0 ? value.ptr : "");
        add(arena, list, tt_str_c(text));
    }
}

/* Reports whether the pod's dnsPolicy selects the cluster's name server. */
static bool is_cluster_first(const struct pod *pod)
{
    struct tt_str policy = tt_json_get_str(pod->spec, "dnsPolicy");
    return tt_str_eq_c(policy, "ClusterFirstWithHostNet") ||
           (!pod->host_network && (policy.len == 0 || tt_str_eq_c(policy, "ClusterFirst")));
}

static void add_cluster(struct tt_arena *arena, const struct pod *pod, struct string_list searches,
                        struct string_list options)
{
    const char *own = tt_arena_printf(arena, "%s.svc.cluster.local", pod->namespace);
    add(arena, searches, tt_str_c(own));
    add(arena, searches, TT_STR("svc.cluster.local"));
    add(arena, searches, TT_STR("cluster.local"));
    add(arena, options, TT_STR("ndots:5"));
}

/* Replaces the node's loopback name servers, which a pod on the pod network cannot reach, with the
 * cluster's name server, which forwards to them. */
static void replace_loopback(struct tt_arena *arena, struct string_list servers,
                             const char *name_server)
{
    size_t kept = 0;
    for (size_t i = 0; i < *servers.count; i++) {
        struct tt_str address = tt_str_c(servers.items[i]);
        if (!tt_str_starts(address, TT_STR("127.")) && !tt_str_eq_c(address, "::1")) {
            servers.items[kept++] = servers.items[i];
        }
    }
    *servers.count = kept;
    if (kept == 0) {
        add(arena, servers, tt_str_c(name_server));
    }
}

Tutti__Cri__DNSConfig *dns_config(struct tt_arena *arena, const struct pod *pod,
                                  const char *name_server, const char *node_file)
{
    yyjson_val *spec = yyjson_obj_get(pod->spec, "dnsConfig");
    bool is_policy_none = tt_str_eq_c(tt_json_get_str(pod->spec, "dnsPolicy"), "None");
    bool is_first = name_server != NULL && is_cluster_first(pod);
    bool is_routed = name_server != NULL && !pod->host_network;
    Tutti__Cri__DNSConfig *config = tt_arena_alloc(arena, sizeof *config);
    bool differs = yyjson_obj_size(spec) > 0 || is_policy_none || is_first || is_routed;
    if (config == NULL || !differs) {
        return NULL;
    }
    tutti__cri__dnsconfig__init(config);
    yyjson_val *nameservers = yyjson_obj_get(spec, "nameservers");
    yyjson_val *domains = yyjson_obj_get(spec, "searches");
    yyjson_val *more = yyjson_obj_get(spec, "options");
    struct string_list servers =
        string_list_new(arena, yyjson_arr_size(nameservers), &config->servers, &config->n_servers);
    struct string_list searches =
        string_list_new(arena, yyjson_arr_size(domains), &config->searches, &config->n_searches);
    struct string_list options =
        string_list_new(arena, yyjson_arr_size(more), &config->options, &config->n_options);
    if (is_first) {
        add(arena, servers, tt_str_c(name_server));
        add_cluster(arena, pod, searches, options);
    }
    if (!is_policy_none) {
        size_t ignored = 0; /* the cluster's server forwards to the node's */
        struct string_list discard = {NULL, &ignored, 0};
        add_file(arena, node_file, is_first ? discard : servers, searches,
                 is_first ? discard : options);
    }
    if (is_routed && !is_policy_none) {
        replace_loopback(arena, servers, name_server);
    }
    add_strings(arena, nameservers, servers);
    add_strings(arena, domains, searches);
    add_options(arena, more, options);
    return config;
}
