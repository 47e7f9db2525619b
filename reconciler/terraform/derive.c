/* The first guess omits zero values and deprecated arguments. Arguments that the provider rejects
 * are dropped, and arguments whose absence changes the plan are restored. */
#include "reconciler/terraform/derive.h"

enum choice {
    GUESSED,  /* the value without its optional zero values, or nothing */
    RESTORED, /* the exact value */
    DROPPED,  /* nothing */
};

static bool is_null(yyjson_mut_val *value)
{
    return value == NULL || yyjson_mut_is_null(value);
}

static bool is_zero(yyjson_mut_val *value)
{
    double number = 1;
    if (yyjson_mut_is_str(value) || yyjson_mut_is_ctn(value)) {
        return yyjson_mut_get_len(value) == 0;
    }
    return is_null(value) || yyjson_mut_is_false(value) ||
           (tt_json_to_double(value, &number) && number == 0);
}

static bool is_settable(const struct tf_field *field)
{
    return !field->is_computed || field->is_optional;
}

/* Reports whether the first guess has the argument. It keeps computed scalars, such as a name,
 * which a recreated resource needs. It omits computed collections, such as the rules of a security
 * group, which other resources may manage. */
static bool is_guessed(const struct tf_field *field, yyjson_mut_val *value)
{
    if (field->is_required || field->is_deprecated || is_zero(value)) {
        return field->is_required && !is_null(value);
    }
    if (!field->is_computed) {
        return !tt_str_eq_c(field->name, "timeouts");
    }
    return field->is_optional && !yyjson_mut_is_ctn(value) && !field->is_sensitive &&
           !tt_str_eq_c(field->name, "id");
}

/* ---- building the arguments ---- */

struct copier {
    yyjson_mut_doc *doc;
    bool is_exact;           /* keeps zero values, except empty strings of plain objects */
    struct tt_str sensitive; /* the name of a needed sensitive argument, if any */
};

static yyjson_mut_val *copy_value(struct copier *c, const struct tf_type *type,
                                  yyjson_mut_val *value);

static bool copy_field(struct copier *c, const struct tf_field *field, yyjson_mut_val *value,
                       yyjson_mut_val *to)
{
    if (field->is_sensitive) {
        c->sensitive = field->name;
        return false;
    }
    return tt_json_put(c->doc, to, field->name, copy_value(c, field->type, value));
}

static bool is_copied(const struct copier *c, const struct tf_type *type,
                      const struct tf_field *field, yyjson_mut_val *value)
{
    if (!type->has_schema) {
        /* Such an object does not say which members are required. Providers reject "" for
         * addresses, but treat a missing string as "". */
        return !is_null(value) && !(yyjson_mut_is_str(value) && is_zero(value));
    }
    return is_guessed(field, value) ||
           (c->is_exact && !is_null(value) && is_settable(field) && !field->is_sensitive);
}

static yyjson_mut_val *copy_value(struct copier *c, const struct tf_type *type,
                                  yyjson_mut_val *value)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (!yyjson_mut_is_ctn(value) || (type->item == NULL && type->kind != TF_OBJECT)) {
        return tf_redact(c->doc, type, value);
    }
    yyjson_mut_val *copy =
        yyjson_mut_is_arr(value) ? yyjson_mut_arr(c->doc) : yyjson_mut_obj(c->doc);
    bool ok = copy != NULL;
    for (size_t k = 0; ok && k < type->field_count; k++) {
        const struct tf_field *field = &type->fields[k];
        item = tt_json_member(value, field->name);
        ok = !is_copied(c, type, field, item) || copy_field(c, field, item, copy);
    }
    yyjson_mut_val *items = type->item != NULL ? value : NULL;
    yyjson_mut_arr_foreach(items, i, n, item)
    {
        ok = ok && yyjson_mut_arr_append(copy, copy_value(c, type->item, item));
    }
    yyjson_mut_obj_foreach(items, i, n, key, item)
    {
        ok = ok &&
             yyjson_mut_obj_add(copy, tt_json_copy(c->doc, key), copy_value(c, type->item, item));
    }
    return ok ? copy : NULL;
}

static yyjson_mut_val *value_at(const struct tf_derivation *d, size_t at)
{
    return tt_json_member(d->state, d->type->fields[at].name);
}

static bool is_derivable(const struct tf_derivation *d, size_t at)
{
    const struct tf_field *field = &d->type->fields[at];
    return is_settable(field) && !is_null(value_at(d, at)) &&
           tt_json_member(d->given, field->name) == NULL;
}

static bool is_included(const struct tf_derivation *d, size_t at)
{
    return is_derivable(d, at) &&
           (d->choices[at] == RESTORED ||
            (d->choices[at] == GUESSED && is_guessed(&d->type->fields[at], value_at(d, at))));
}

int tf_derive_arguments(const struct tf_derivation *d, yyjson_mut_val **ret_derived,
                        struct tt_err *err)
{
    struct copier c = {.doc = d->doc};
    *ret_derived = yyjson_mut_obj(d->doc);
    bool ok = *ret_derived != NULL;
    for (size_t i = 0; ok && i < d->type->field_count; i++) {
        c.is_exact = d->choices[i] == RESTORED;
        ok =
            !is_included(d, i) || copy_field(&c, &d->type->fields[i], value_at(d, i), *ret_derived);
    }
    if (c.sensitive.len > 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "%.*s is sensitive and cannot be stored in the spec: provide it with "
                       "spec.argumentSecrets",
                       TT_STR_ARG(c.sensitive));
    }
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the values are too large");
}

/* ---- corrections ---- */

static bool is_named(Tutti__Tfplugin__Diagnostic *const *diagnostics, size_t count,
                     struct tt_str name)
{
    for (size_t i = 0; i < count; i++) {
        const Tutti__Tfplugin__AttributePath *path = diagnostics[i]->attribute;
        if (diagnostics[i]->severity == TF_SEVERITY_ERROR && path != NULL && path->n_steps > 0 &&
            tt_str_eq_c(name, path->steps[0]->attribute_name)) {
            return true;
        }
    }
    return false;
}

/* Reports whether `a` should be dropped before `b`. The provider fills in a computed argument
 * again. Of two alternatives, the shorter name is the usual one: name, not name_prefix. */
static bool is_less_needed(const struct tf_field *a, const struct tf_field *b)
{
    return a->is_computed != b->is_computed ? a->is_computed : a->name.len > b->name.len;
}

/* Moves one argument that the errors name to its next choice. Drops only one, because providers
 * report both sides of a conflict. */
static bool correct_named(struct tf_derivation *d, Tutti__Tfplugin__Diagnostic *const *diagnostics,
                          size_t count)
{
    const struct tf_field *fields = d->type->fields;
    size_t none = d->type->field_count, surplus = none, lacking = none;
    for (size_t i = 0; i < d->type->field_count; i++) {
        if (!is_derivable(d, i) || !is_named(diagnostics, count, fields[i].name)) {
            continue;
        }
        if (d->choices[i] == GUESSED && (!is_included(d, i) || fields[i].is_block)) {
            lacking = i;
        } else if (is_included(d, i) && !fields[i].is_required &&
                   (surplus == none || is_less_needed(&fields[i], &fields[surplus]))) {
            surplus = i;
        }
    }
    if (surplus != none) {
        d->choices[surplus] = DROPPED;
    } else if (lacking != none) {
        d->choices[lacking] = RESTORED;
    }
    return surplus != none || lacking != none;
}

bool tf_derive_after_errors(struct tf_derivation *d,
                            Tutti__Tfplugin__Diagnostic *const *diagnostics, size_t count)
{
    if (correct_named(d, diagnostics, count)) {
        return true;
    }
    /* The errors name no argument, so leave all computed ones to the provider. */
    bool is_changed = false;
    for (size_t i = 0; i < d->type->field_count; i++) {
        if (d->type->fields[i].is_computed && is_included(d, i)) {
            d->choices[i] = DROPPED;
            is_changed = true;
        }
    }
    return is_changed;
}

int tf_derive_after_plan(struct tf_derivation *d, yyjson_mut_val *planned, bool *ret_is_changed,
                         struct tt_err *err)
{
    struct tt_str lost = TT_STR("");
    *ret_is_changed = false;
    for (size_t i = 0; i < d->type->field_count; i++) {
        const struct tf_field *field = &d->type->fields[i];
        yyjson_mut_val *was = value_at(d, i), *now = tt_json_member(planned, field->name);
        if (!is_derivable(d, i) || tf_is_unknown(now) || tt_json_equal(was, now) ||
            tt_str_eq_c(field->name, "timeouts")) {
            continue;
        }
        if (d->choices[i] == GUESSED && !(field->is_sensitive && is_zero(was))) {
            d->choices[i] = RESTORED;
            *ret_is_changed = true;
        } else if (d->choices[i] == DROPPED && !(is_zero(was) && is_zero(now))) {
            lost = field->name;
        }
    }
    if (*ret_is_changed || lost.len == 0) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "cannot derive the arguments: the provider rejects the current value of %.*s, "
                   "and omitting it would change the resource; set spec.arguments",
                   TT_STR_ARG(lost));
}
