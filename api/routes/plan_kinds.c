/* The placeholders exist only in a private snapshot of the registry. */
#include "api/routes/plan_kinds.h"

#include <ctype.h>

#include "base/mem.h"
#include "model/crd/crd.h"
#include "model/crd/terraform_kind.h"

enum { PLACEHOLDERS_MAX = 256 };
#define GROUP "terraform.tutti.dev"
#define ANY   "{\"x-kubernetes-preserve-unknown-fields\":true}"

/* Returns the definition of a placeholder, which the caller frees, or NULL if none is needed. */
static char *placeholder(const struct tt_kinds *kinds, struct tt_str type)
{
    char kind[TT_TERRAFORM_KIND_SIZE], lower[TT_TERRAFORM_KIND_SIZE] = {0};
    struct tt_str name = tt_terraform_kind(type, kind);
    for (size_t i = 0; i < name.len; i++) {
        if (!isalnum((unsigned char)kind[i])) {
            return NULL;
        }
        lower[i] = (char)tolower((unsigned char)kind[i]);
    }
    if (name.len == 0 || tt_kinds_kind(kinds, TT_STR(GROUP "/v1"), name) != NULL) {
        return NULL;
    }
    const char *suffix = lower[name.len - 1] == 's' ? "es" : "s";
    /* The singular is the plural, because a real one may be another kind's plural. */
    return tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s%s." GROUP "\"},\"spec\":{\"group\":\"" GROUP "\","
        "\"scope\":\"Namespaced\",\"names\":{\"kind\":\"%s\",\"listKind\":\"%sList\","
        "\"plural\":\"%s%s\",\"singular\":\"%s%s\"},\"versions\":[{\"name\":\"v1\",\"served\":true,"
        "\"storage\":true,\"subresources\":{\"status\":{}},\"schema\":{\"openAPIV3Schema\":"
        "{\"type\":\"object\",\"properties\":{\"spec\":" ANY ",\"status\":" ANY "}}}}]}}",
        lower, suffix, kind, kind, lower, suffix, lower, suffix);
}

struct tt_kinds *plan_kinds_new(const struct tt_kinds *kinds, yyjson_val *objects)
{
    struct tt_definition definitions[PLACEHOLDERS_MAX];
    char *texts[PLACEHOLDERS_MAX];
    size_t count = 0, i, n, j, m;
    yyjson_val *object, *type;
    yyjson_arr_foreach(objects, i, n, object)
    {
        bool is_provider = tt_str_eq_c(tt_json_get_str(object, "kind"), "Provider") &&
                           tt_str_eq_c(tt_json_get_str(object, "apiVersion"), "infra.tutti.dev/v1");
        yyjson_val *types = is_provider ? tt_json_get(object, "spec.resources") : NULL;
        yyjson_arr_foreach(types, j, m, type)
        {
            char *text = count < PLACEHOLDERS_MAX ? placeholder(kinds, tt_json_str_of(type)) : NULL;
            if (text != NULL) {
                texts[count] = text;
                definitions[count++] =
                    (struct tt_definition){.name = tt_json_str_of(type), .json = tt_str_c(text)};
            }
        }
    }
    struct tt_kinds *extended = count > 0 ? tt_kinds_extend(kinds, definitions, count) : NULL;
    for (i = 0; i < count; i++) {
        tt_free(texts[i]);
    }
    return extended;
}
