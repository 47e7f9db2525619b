/* An object name cannot contain "*", so wildcards get names below the reserved domain "invalid"
 * (RFC 2606), which hosts may therefore not use. */
#include "model/kinds/network/virtual_host.h"

#include <stdio.h>

#include "model/kinds/core/dedicated_node.h"
#include "model/object/selector.h"
#include "model/schema/format.h"

#define WILDCARD_DOMAIN "wildcard.invalid"

bool tt_virtual_host_name(struct tt_str host, char out[TT_VIRTUAL_HOST_NAME_SIZE])
{
    if (tt_str_eq_c(host, "*")) {
        memcpy(out, WILDCARD_DOMAIN, sizeof WILDCARD_DOMAIN);
        return true;
    }
    bool is_wildcard = tt_str_starts(host, TT_STR("*."));
    struct tt_str domain = tt_str_skip(host, is_wildcard ? 2 : 0);
    if (format_dns1123_subdomain(domain) != NULL || tt_str_ends(domain, TT_STR(WILDCARD_DOMAIN))) {
        return false;
    }
    return snprintf(out, TT_VIRTUAL_HOST_NAME_SIZE, "%.*s%s", TT_STR_ARG(domain),
                    is_wildcard ? "." WILDCARD_DOMAIN : "") < TT_VIRTUAL_HOST_NAME_SIZE;
}

bool tt_virtual_host_path_is_valid(struct tt_str path)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                  "/-._~%!$&'()*+,;=:@"; /* RFC 3986, section 3.3 */
    if (path.len > TT_VIRTUAL_HOST_PATH_MAX || (path.len > 0 && path.ptr[0] != '/')) {
        return false;
    }
    for (size_t i = 0; i < path.len; i++) {
        if (memchr(allowed, path.ptr[i], sizeof allowed - 1) == NULL) {
            return false;
        }
    }
    return true;
}

bool tt_virtual_host_is_on_node(yyjson_val *spec, yyjson_val *node)
{
    struct tt_str text = tt_json_get_str(spec, "nodeSelector");
    if (node == NULL ||
        !tt_node_accepts(tt_node_dedicated_to(node), tt_json_get_str(spec, "namespace"))) {
        return false;
    }
    if (text.len == 0) {
        return true;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 4 << 20);
    const struct tt_label_selector *selector;
    return tt_label_selector_parse(arena, text, &selector, NULL) == TT_OK &&
           tt_label_selector_imatch(selector, tt_json_get(node, "metadata.labels"));
}
