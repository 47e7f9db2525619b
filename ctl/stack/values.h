/* Sets the parameters of the Stacks in a manifest from --values and --set, and resolves the
 * parameters in each Stack's own name and namespace.
 *
 * Ownership: options borrow from argv; new values are allocated in the manifest's arena.
 * Thread: one at a time.
 * Errors: TT_EBADREQUEST. Messages name the file and line or the option, and never a value. */
#ifndef CTL_STACK_VALUES_H
#define CTL_STACK_VALUES_H

#include "ctl/common/manifest.h"

struct ctl_values {
    struct tt_option_values files;       /* --values: paths */
    struct tt_option_values assignments; /* --set: NAME=VALUE */
};
/* Declares --values and --set for the struct ctl_values `member` of `type`. */
/* NOLINTBEGIN(bugprone-macro-parentheses): offsetof does not accept a member in parentheses */
#define CTL_VALUES_OPTIONS(type, member)                                                           \
    CTL_OPTION(type, member.files, "values", 0, "FILE",                                            \
               "YAML or JSON file with values of Stack parameters (repeatable; the last wins)"),   \
        CTL_OPTION(type, member.assignments, "set", 0, "NAME=VALUE",                               \
                   "Set a Stack parameter; overrides --values (repeatable)")
/* NOLINTEND(bugprone-macro-parentheses) */

/* Sets parameters from the files and then the assignments in every top-level Stack that defines the
 * parameter; a Stack without parameterDefinitions accepts any that it sets or references. Fails if
 * no Stack accepts one. Then resolves ${parameters.NAME} in the Stacks' names and namespaces, and
 * fails if that parameter is sensitive or is not a number or non-empty string. */
int ctl_values_apply(const struct ctl_values *values, struct ctl_manifest *manifest,
                     struct tt_err *err) TT_MUST_USE;
/* Returns TT_EBADREQUEST if --values or --set was given without -f (`has_manifests` is false). */
int ctl_values_check_used(const struct ctl_values *values, bool has_manifests,
                          struct tt_err *err) TT_MUST_USE;
/* Reports whether the parameter `name` of the Stack with this spec must not be shown: it is
 * sensitive, or it is passed to a Secret or to such a parameter of a nested Stack. */
bool ctl_parameter_is_hidden(yyjson_mut_val *spec, struct tt_str name);
/* Reports whether the assignment "NAME=VALUE" or "NAME.FIELD=VALUE" sets a parameter that must not
 * be shown (ctl_parameter_is_hidden) in any Stack of the manifest. */
bool ctl_assignment_is_hidden(const struct ctl_manifest *manifest, const char *assignment);
/* Reports whether the output `name` of the Stack with this spec may reveal a parameter that must
 * not be shown (ctl_parameter_is_hidden): its expression references the parameter, possibly through
 * locals, or a string in its resolved `value` contains the parameter's string value. */
bool ctl_output_is_hidden(yyjson_mut_val *spec, struct tt_str name, yyjson_mut_val *value);

#endif
