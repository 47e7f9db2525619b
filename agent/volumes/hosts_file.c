#include "agent/volumes/hosts_file.h"

#include "base/file.h"

enum { NODE_FILE_MAX = 64 << 10, TEXT_MAX = 2 << 20 };
/* Tools recognize a managed hosts file by this line. */
#define MANAGED_HEADER "# Kubernetes-managed hosts file.\n"

/* Adds the localhost entries and maps the pod IP to its FQDN, if it has one, and its hostname. */
static void add_pod_entries(const struct env_context *context, struct tt_buf *out)
{
    const struct pod *pod = context->pod;
    struct tt_str name = pod_hostname(pod);
    struct tt_str subdomain = tt_json_get_str(pod->spec, "subdomain");
    tt_buf_c(out, MANAGED_HEADER "127.0.0.1\tlocalhost\n"
                                 "::1\tlocalhost ip6-localhost ip6-loopback\n"
                                 "fe00::\tip6-localnet\nfe00::\tip6-mcastprefix\n"
                                 "fe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n");
    if (context->pod_ip[0] == '\0') {
        return;
    }
    tt_buf_c(out, context->pod_ip);
    if (subdomain.len > 0) {
        tt_buf_printf(out, "\t%.*s.%.*s.%s.svc.cluster.local", TT_STR_ARG(name),
                      TT_STR_ARG(subdomain), pod->namespace);
    }
    tt_buf_printf(out, "\t%.*s\n", TT_STR_ARG(name));
}

static void add_aliases(yyjson_val *aliases, struct tt_buf *out)
{
    size_t i;
    size_t j;
    size_t count;
    size_t names;
    yyjson_val *alias;
    yyjson_val *name;
    yyjson_arr_foreach(aliases, i, count, alias)
    {
        tt_buf_str(out, tt_json_get_str(alias, "ip"));
        yyjson_arr_foreach(yyjson_obj_get(alias, "hostnames"), j, names, name)
        {
            tt_buf_char(out, '\t');
            tt_buf_str(out, tt_json_str_of(name));
        }
        tt_buf_char(out, '\n');
    }
}

int hosts_file_text(const struct env_context *context, const char *node_file,
                    struct tt_arena *arena, struct tt_str *ret_text, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf out;
    struct tt_buf node;
    tt_buf_init(&out, TEXT_MAX);
    if (!context->pod->host_network) {
        add_pod_entries(context, &out);
    } else if (tt_file_read(node_file, NODE_FILE_MAX, &node, NULL) == TT_OK) {
        tt_buf_str(&out, tt_buf_view(&node));
        tt_buf_c(&out, "\n");
        tt_buf_fini(&node);
    }
    add_aliases(yyjson_obj_get(context->pod->spec, "hostAliases"), &out);
    const char *text = tt_buf_ok(&out) ? tt_arena_strndup(arena, out.ptr, out.len) : NULL;
    *ret_text = tt_str(text, out.len);
    return text != NULL ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "hostAliases are too long");
}
