/* Terms are read twice: once to acquire their selector counts, and again when nodes are evaluated,
 * to find those counts by the same text. */
#include "reconciler/containers/scheduler/pod_terms.h"

#define REQUIRED  "requiredDuringSchedulingIgnoredDuringExecution"
#define PREFERRED "preferredDuringSchedulingIgnoredDuringExecution"

enum {
    TEXT_SIZE_MAX = 16 << 10,
    TEXTS_SIZE_MAX = 64 << 20,
    REQUIRED_RESERVE = 1024 /* selector counts reserved for required terms */
};

/* ---- the text of a selector count ---- */

/* Writes matchLabelKeys and mismatchLabelKeys as requirements on the pod's own label values. */
static void write_own_labels(struct tt_buf *text, const struct tt_view *pod, yyjson_val *term,
                             const char *comma)
{
    static const struct {
        const char *list;     /* field that lists label keys */
        const char *relation; /* operator applied to the pod's value */
    } own[] = {{"matchLabelKeys", "In"}, {"mismatchLabelKeys", "NotIn"}};
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels"), *name;
    for (size_t k = 0; k < sizeof own / sizeof own[0]; k++) {
        size_t i, n;
        yyjson_arr_foreach(yyjson_obj_get(term, own[k].list), i, n, name)
        {
            if (!tt_buf_ok(text)) {
                return;
            }
            yyjson_val *value = yyjson_obj_getn(labels, yyjson_get_str(name), yyjson_get_len(name));
            if (value != NULL) {
                tt_buf_printf(text, "%s{\"operator\":\"%s\",\"key\":", comma, own[k].relation);
                tt_json_write(text, name);
                tt_buf_c(text, ",\"values\":[");
                tt_json_write(text, value);
                tt_buf_c(text, "]}");
                comma = ",";
            }
        }
    }
}

static void write_selector(struct tt_buf *text, const struct tt_view *pod, yyjson_val *term)
{
    yyjson_val *selector = yyjson_obj_get(term, "labelSelector"), *item;
    size_t i, n;
    if (selector == NULL) {
        tt_buf_c(text, "null"); /* matches no pod */
        return;
    }
    tt_buf_c(text, "{\"matchLabels\":");
    tt_json_write(text, yyjson_obj_get(selector, "matchLabels"));
    tt_buf_c(text, ",\"matchExpressions\":[");
    yyjson_arr_foreach(yyjson_obj_get(selector, "matchExpressions"), i, n, item)
    {
        tt_buf_c(text, i > 0 ? "," : "");
        tt_json_write(text, item);
    }
    write_own_labels(text, pod, term, i > 0 ? "," : "");
    tt_buf_c(text, "]}");
}

static void write_scope(struct tt_buf *text, const struct tt_view *pod, yyjson_val *term)
{
    yyjson_val *names = yyjson_obj_get(term, "namespaces");
    yyjson_val *by = yyjson_obj_get(term, "namespaceSelector");
    tt_buf_c(text, "{\"in\":");
    if (yyjson_arr_size(names) > 0) {
        tt_json_write(text, names);
    } else if (by == NULL) {
        tt_buf_printf(text, "[\"%.*s\"]", TT_STR_ARG(pod->ref.ns));
    } else {
        tt_buf_c(text, "[]");
    }
    tt_buf_c(text, ",\"by\":");
    tt_json_write(text, by);
    tt_buf_c(text, ",\"of\":");
    write_selector(text, pod, term);
    tt_buf_char(text, '}');
}

/* Returns the text that identifies the pods matched by one term or by all terms of a list. Returns
 * an empty string if it is too long. */
static struct tt_str describe(struct tt_arena *arena, const struct tt_view *pod, struct tt_str key,
                              yyjson_val *terms)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_val *term;
    size_t i, n;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_printf(&text, "{\"key\":\"%.*s\",\"all\":[", TT_STR_ARG(key));
    if (yyjson_is_obj(terms)) {
        write_scope(&text, pod, terms);
    }
    yyjson_arr_foreach(terms, i, n, term)
    {
        tt_buf_c(&text, i > 0 ? "," : "");
        write_scope(&text, pod, term);
    }
    tt_buf_c(&text, "]}");
    struct tt_str view = tt_buf_view(&text);
    const char *copy = tt_buf_ok(&text) ? tt_arena_strndup(arena, view.ptr, view.len) : NULL;
    return tt_str(copy, copy != NULL ? view.len : 0);
}

/* ---- terms ---- */

static void add(struct pod_terms *terms, struct pod_term term)
{
    terms->items = tt_xrealloc(terms->items, (terms->count + 1) * sizeof *terms->items);
    terms->items[terms->count++] = term;
}

static void read_constraints(struct pod_terms *terms, const struct tt_view *pod, yyjson_val *list)
{
    yyjson_val *constraint;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, constraint)
    {
        struct tt_str otherwise = tt_json_get_str(constraint, "whenUnsatisfiable");
        struct tt_str affinity = tt_json_get_str(constraint, "nodeAffinityPolicy");
        struct tt_str taints = tt_json_get_str(constraint, "nodeTaintsPolicy");
        bool may_fail = tt_str_eq_c(otherwise, "ScheduleAnyway"); /* not DoNotSchedule */
        add(terms, (struct pod_term){
                       .kind = POD_TERM_SPREAD,
                       .key = tt_json_get_str(constraint, "topologyKey"),
                       .text = describe(terms->arena, pod, TT_STR(""), constraint),
                       .weight = may_fail ? POD_TERMS_SPREAD_WEIGHT : 0,
                       .skew_max = tt_json_get_i64(constraint, "maxSkew", 1),
                       .domains_min = tt_json_get_i64(constraint, "minDomains", 1),
                       .skips_unselected = !tt_str_eq_c(affinity, "Ignore"),
                       .skips_tainted = tt_str_eq_c(taints, "Honor"),
                   });
    }
}

static void read_preferred(struct pod_terms *terms, const struct tt_view *pod, yyjson_val *list,
                           enum pod_term_kind kind)
{
    yyjson_val *preferred;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, preferred)
    {
        yyjson_val *term = yyjson_obj_get(preferred, "podAffinityTerm");
        add(terms, (struct pod_term){.kind = kind,
                                     .key = tt_json_get_str(term, "topologyKey"),
                                     .text = describe(terms->arena, pod, TT_STR(""), term),
                                     .weight = tt_json_get_i64(preferred, "weight", 1)});
    }
}

/* Reads pod affinity. A pod counts for the required terms only if it matches all of them. */
static void read_affinity(struct pod_terms *terms, const struct tt_view *pod, yyjson_val *affinity)
{
    yyjson_val *list = yyjson_obj_get(affinity, REQUIRED), *term;
    struct tt_str all = TT_STR_NONE;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, term)
    {
        all = i == 0 ? describe(terms->arena, pod, TT_STR(""), list) : all;
        add(terms, (struct pod_term){.kind = POD_TERM_AFFINITY,
                                     .key = tt_json_get_str(term, "topologyKey"),
                                     .text = all});
    }
    read_preferred(terms, pod, yyjson_obj_get(affinity, PREFERRED), POD_TERM_AFFINITY);
}

static void read_anti_affinity(struct pod_terms *terms, const struct tt_view *pod,
                               yyjson_val *anti_affinity)
{
    yyjson_val *term;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(anti_affinity, REQUIRED), i, n, term)
    {
        struct tt_str key = tt_json_get_str(term, "topologyKey");
        add(terms, (struct pod_term){.kind = POD_TERM_ANTI_AFFINITY,
                                     .key = key,
                                     .text = describe(terms->arena, pod, TT_STR(""), term),
                                     .anti_text = describe(terms->arena, pod, key, term)});
    }
    read_preferred(terms, pod, yyjson_obj_get(anti_affinity, PREFERRED), POD_TERM_ANTI_AFFINITY);
}

void pod_terms_read(const struct tt_view *pod, struct pod_terms *ret_terms)
{
    yyjson_val *affinity = tt_json_get(pod->root, "spec.affinity.podAffinity");
    yyjson_val *anti_affinity = tt_json_get(pod->root, "spec.affinity.podAntiAffinity");
    yyjson_val *constraints = tt_json_get(pod->root, "spec.topologySpreadConstraints");
    *ret_terms = (struct pod_terms){.count = 0};
    if (affinity != NULL || anti_affinity != NULL || constraints != NULL) {
        ret_terms->arena = tt_arena_new(4 << 10, TEXTS_SIZE_MAX);
        read_constraints(ret_terms, pod, constraints);
        read_affinity(ret_terms, pod, affinity);
        read_anti_affinity(ret_terms, pod, anti_affinity);
    }
}

void pod_terms_fini(struct pod_terms *terms)
{
    tt_free(terms->items);
    tt_arena_free(terms->arena);
    *terms = (struct pod_terms){.count = 0};
}

bool pod_terms_are_local(const struct tt_view *pod)
{
    yyjson_val *anti_affinity = tt_json_get(pod->root, "spec.affinity.podAntiAffinity"), *term;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(anti_affinity, REQUIRED), i, n, term)
    {
        yyjson_val *name;
        size_t k, count;
        yyjson_arr_foreach(yyjson_obj_get(term, "namespaces"), k, count, name)
        {
            if (!tt_str_eq(tt_json_str_of(name), pod->ref.ns)) {
                return false;
            }
        }
        if (yyjson_is_obj(yyjson_obj_get(term, "namespaceSelector"))) {
            return false;
        }
    }
    return anti_affinity != NULL || tt_json_get(pod->root, "spec.affinity.podAffinity") != NULL ||
           tt_json_get(pod->root, "spec.topologySpreadConstraints") != NULL;
}

/* Returns how much quota the required terms need, or SIZE_MAX if one has no text.
 * Preferred terms beyond POD_TERMS_MAX are included, because each term costs a scan of all
 * nodes. */
static size_t count_missing(const struct selector_counts *counts, const struct pod_terms *terms)
{
    size_t count = 0;
    for (size_t i = 0; i < terms->count; i++) {
        const struct pod_term *term = &terms->items[i];
        const struct tt_str texts[] = {term->text, term->anti_text};
        bool may_lack = term->weight != 0 && i < POD_TERMS_MAX;
        bool has_anti_text = term->weight == 0 && term->kind == POD_TERM_ANTI_AFFINITY;
        size_t needed = may_lack ? 0 : 1;
        needed += has_anti_text ? 1 : 0;
        for (size_t k = 0; k < needed; k++) {
            if (texts[k].len == 0) {
                return SIZE_MAX;
            }
            count +=
                selector_counts_find(counts, texts[k]) == NULL ? selector_count_cost(texts[k]) : 0;
        }
    }
    return count;
}

/* Acquires the counts of either the required or the preferred terms. Preferred terms leave a
 * reserve, because only required terms can make a pod unschedulable. */
static void hold(struct counted_pod *counted, const struct selector_counts *counts,
                 const struct pod_terms *terms, bool is_preferred)
{
    for (size_t i = 0; i < terms->count && counted->holds.count <= POD_TERMS_MAX; i++) {
        const struct pod_term *term = &terms->items[i];
        const struct tt_str texts[] = {term->text, term->anti_text};
        for (size_t k = 0; k < sizeof texts / sizeof texts[0]; k++) {
            bool has_capacity = !is_preferred ||
                                counted_pod_quota_left(counted) >=
                                    REQUIRED_RESERVE + selector_count_cost(texts[k]) ||
                                selector_counts_find(counts, texts[k]) != NULL;
            if ((term->weight != 0) == is_preferred && texts[k].len > 0 && has_capacity) {
                bool is_held = counted_pod_hold(counted, texts[k]);
                TT_ASSERT(is_held || is_preferred); /* pod_terms_hold checked the capacity */
            }
        }
    }
}

bool pod_terms_hold(struct counted_pod *counted, const struct selector_counts *counts,
                    const struct tt_view *pod)
{
    struct pod_terms terms;
    pod_terms_read(pod, &terms);
    bool is_counted = count_missing(counts, &terms) <= counted_pod_quota_left(counted);
    if (is_counted) {
        hold(counted, counts, &terms, false);
        hold(counted, counts, &terms, true);
    }
    pod_terms_fini(&terms);
    return is_counted;
}
