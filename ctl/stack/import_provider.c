/* Matches the names of Providers with the provider configurations of a Terraform state. */
#include "ctl/stack/import_provider.h"

static bool lists_type(yyjson_val *provider, struct tt_str type)
{
    size_t i, n;
    yyjson_val *listed;
    yyjson_arr_foreach(tt_json_get(provider, "spec.resources"), i, n, listed)
    {
        if (tt_str_eq(tt_json_str_of(listed), type)) {
            return true;
        }
    }
    return false;
}

static bool is_named_after_another(const struct ctl_tf_state *state,
                                   const struct ctl_tf_configuration *own, struct tt_str name)
{
    for (size_t i = 0; i < state->configuration_count; i++) {
        const struct ctl_tf_configuration *other = &state->configurations[i];
        /* Different plugins can offer the same types, as google and google-beta do. */
        bool competes = tt_str_eq(other->plugin, own->plugin) ||
                        (other->alias.len > 0 && tt_str_eq(other->type_prefix, own->type_prefix));
        if (other != own && competes &&
            (tt_str_eq(name, other->alias) || tt_str_eq(name, other->full_name))) {
            return true;
        }
    }
    return false;
}

static bool is_only_configuration(const struct ctl_tf_state *state,
                                  const struct ctl_tf_configuration *own)
{
    for (size_t i = 0; i < state->configuration_count; i++) {
        const struct ctl_tf_configuration *other = &state->configurations[i];
        if (other != own && tt_str_eq(other->plugin, own->plugin)) {
            return false;
        }
    }
    return true;
}

/* Reports whether `own` is its plugin's default configuration: the root module's configuration
 * without an alias, or else the only configuration without one. */
static bool is_default_configuration(const struct ctl_tf_state *state,
                                     const struct ctl_tf_configuration *own)
{
    for (size_t i = 0; i < state->configuration_count; i++) {
        const struct ctl_tf_configuration *other = &state->configurations[i];
        if (other != own && tt_str_eq(other->plugin, own->plugin) && other->alias.len == 0 &&
            (own->is_in_module || !other->is_in_module)) {
            return false;
        }
    }
    return own->alias.len == 0;
}

struct tt_str ctl_import_select_provider(const struct ctl_tf_state *state,
                                         const struct ctl_tf_resource *resource,
                                         yyjson_val *providers)
{
    const struct ctl_tf_configuration *own = resource->configuration;
    bool is_default = is_default_configuration(state, own);
    struct tt_str short_name = is_default ? own->plugin : own->alias;
    struct tt_str named = TT_STR(""), candidate = TT_STR("");
    size_t i, n, candidate_count = 0;
    yyjson_val *provider;
    yyjson_arr_foreach(providers, i, n, provider)
    {
        struct tt_str name = tt_json_get_str(provider, "metadata.name");
        if (!lists_type(provider, resource->type) || is_named_after_another(state, own, name)) {
            continue;
        }
        if (tt_str_eq(name, own->full_name)) {
            return name;
        }
        named = tt_str_eq(name, short_name) ? name : named;
        candidate = name;
        candidate_count++;
    }
    if (candidate_count == 1 && (is_default || is_only_configuration(state, own))) {
        return candidate;
    }
    return named;
}
