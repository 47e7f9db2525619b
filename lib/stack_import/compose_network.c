/* Converts the ports and the network settings of a Compose service. A headless Service gives each
 * service its name, because Compose lets clients use ports that the file does not declare. */
#include "lib/stack_import/compose.h"

enum { PORT_MAX = 65535, RANGE_COUNT_MAX = 100 };

struct binding {
    struct tt_str address, published, target; /* the ports may be ranges */
    const char *protocol;
    bool is_on_host;
};

/* Parses PORT or FIRST-LAST. Returns the number of ports, or 0 if the text is invalid. */
static int64_t parse_range(struct tt_str text, int64_t *ret_first)
{
    struct tt_str head = TT_STR_NONE;
    uint64_t first = 0, last = 0;
    (void)tt_str_cut(&text, '-', &head); /* an empty head does not parse */
    if (!tt_str_to_u64(head, &first) || !tt_str_to_u64(text.ptr != NULL ? text : head, &last) ||
        first == 0 || last < first || last > PORT_MAX) {
        return 0;
    }
    *ret_first = (int64_t)first;
    return (int64_t)(last - first + 1);
}

/* Removes the text after the last colon from *text, and returns it. */
static struct tt_str cut_last(struct tt_str *text)
{
    size_t start = text->len;
    while (start > 0 && text->ptr[start - 1] != ':') {
        start--;
    }
    struct tt_str last = tt_str_skip(*text, start);
    *text = tt_str_head(*text, start > 0 ? start - 1 : 0);
    return last;
}

/* Parses the long syntax, or [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]. */
static struct binding parse_binding(struct conv *c, yyjson_mut_val *val)
{
    struct binding b = {0};
    if (yyjson_mut_is_obj(val)) {
        (void)conv_is(c, val, "mode", "ingress"); /* the default */
        conv_consume(c, conv_get(val, "name"));   /* a description */
        b.address = tt_str_c(conv_text_at(c, val, "host_ip"));
        b.published = tt_str_c(conv_text_at(c, val, "published"));
        b.target = tt_str_c(conv_text_at(c, val, "target"));
        b.protocol = conv_protocol(conv_text_at(c, val, "protocol"));
        b.is_on_host = conv_is(c, val, "mode", "host");
        return b;
    }
    struct tt_str rest = tt_str_c(conv_text(c, val));
    (void)tt_str_cut(&rest, '/', &b.address); /* there is always one part */
    b.protocol = conv_protocol(conv_copy(c, rest));
    b.target = cut_last(&b.address);
    b.published = cut_last(&b.address);
    return b;
}

/* Converts an item of `ports` or `expose`. `internal` is the spec of a Service with a cluster IP,
 * or NULL. */
static void convert_port(struct compose_service *s, yyjson_mut_val *val, bool is_published,
                         yyjson_mut_val *internal)
{
    struct conv *c = s->w.c;
    struct binding b = parse_binding(c, val);
    struct conv_port port = {.protocol = b.protocol};
    int64_t count = parse_range(b.target, &port.target);
    bool is_fixed = b.published.len > 0 && !tt_str_eq_c(b.published, "0");
    if (count == 0 || count > RANGE_COUNT_MAX || b.protocol == NULL ||
        (is_fixed && parse_range(b.published, &port.published) != count)) {
        conv_reject(c, val, "expected a port, or ranges of the same length with at most 100 ports");
        return;
    }
    if (b.address.len > 0 && !tt_str_eq_c(b.address, "0.0.0.0")) {
        conv_warn(c, val, "a port on one address is not published: use tuttictl port-forward");
        is_published = b.is_on_host = false;
    }
    if (b.is_on_host) {
        conv_warn_privileged(c, val);
    }
    for (; count > 0; count--, port.target++, port.published += is_fixed) {
        conv_container_port(&s->w, port, b.is_on_host);
        conv_service_port(c, internal, (struct conv_port){0, port.target, port.protocol});
        if (is_published && !(b.is_on_host && is_fixed)) {
            conv_publish(&s->w, val, port);
        }
    }
}

static void convert_ports(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *ports = conv_get(s->source, "ports"), *expose = conv_get(s->source, "expose");
    yyjson_mut_val *service = conv_get(conv_find(c, "Service", s->w.name), "object.spec");
    yyjson_mut_val *internal =
        conv_is(c, s->source, "deploy.endpoint_mode", "vip") ? service : NULL;
    (void)conv_is(c, s->source, "deploy.endpoint_mode", "dnsrr"); /* a headless Service */
    for (struct conv_cursor it = conv_items(ports); conv_next(&it);) {
        convert_port(s, it.val, true, internal);
    }
    for (struct conv_cursor it = conv_items(expose); conv_next(&it);) {
        convert_port(s, it.val, false, internal);
    }
    if (conv_get(internal, "ports") != NULL) {
        (void)tt_json_remove(internal, TT_STR("clusterIP")); /* the Service gets an address */
    } else if (conv_get(s->source, "deploy") == NULL) {
        /* Compose resolves the name of a container that is not healthy; Swarm does not. */
        conv_put_flag(c, service, "publishNotReadyAddresses", true);
    }
}

static void convert_hosts(struct compose_service *s)
{
    struct conv *c = s->w.c;
    struct conv_cursor it = conv_members(conv_get(s->source, "extra_hosts"));
    while (conv_next(&it)) {
        const char *address = conv_text(c, it.val);
        if (*address == '\0' || address[strspn(address, "0123456789abcdefABCDEF.:")] != '\0') {
            conv_reject(c, it.val, "expected an IP address");
            continue;
        }
        conv_append(
            c, s->w.pod, "hostAliases",
            TT_JSON_BUILD(c->doc, "{ip: %, hostnames: [%]}", TT_IN(address), TT_IN(it.key)));
    }
    const char *hostname = conv_text_at(c, s->source, "hostname");
    if (strcmp(hostname, conv_label(c, hostname)) == 0) {
        conv_put_text(c, s->w.pod, "hostname", hostname);
        conv_alias(&s->w, conv_get(s->source, "hostname"), hostname);
    } else {
        conv_reject(c, conv_get(s->source, "hostname"), "a host name must be a DNS label");
    }
}

void compose_network(struct compose_service *s)
{
    struct conv *c = s->w.c;
    yyjson_mut_val *name = conv_get(s->source, "container_name");
    convert_ports(s);
    convert_hosts(s);
    conv_alias(&s->w, name, conv_text(c, name));
    for (struct conv_cursor it = conv_members(conv_get(s->source, "networks")); conv_next(&it);) {
        for (struct conv_cursor alias = conv_items(conv_get(it.val, "aliases"));
             conv_next(&alias);) {
            conv_alias(&s->w, alias.val, conv_text(c, alias.val));
        }
        conv_use(c, it.val); /* the top-level key has the warning about networks */
        conv_reject(c, conv_get(it.val, "ipv4_address"),
                    "a pod has no fixed address: clients must connect by name");
    }
    (void)conv_is(c, s->source, "network_mode", "bridge"); /* the pod network */
    if (conv_is(c, s->source, "network_mode", "host")) {
        conv_put_flag(c, s->w.pod, "hostNetwork", true);
        conv_put_text(c, s->w.pod, "dnsPolicy", "ClusterFirstWithHostNet");
        conv_warn_privileged(c, conv_get(s->source, "network_mode"));
    }
    conv_append_texts(c, s->w.pod, "dnsConfig.searches", conv_get(s->source, "dns_search"));
}
