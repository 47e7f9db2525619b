/* Definition validation. check.c validates state machines and their transitions, check_state.c the
 * fields of a state, and check_parts.c the values of those fields.
 *
 * Ownership: a check borrows all of its inputs.
 * Thread: one.
 * Errors: reported as diagnostics, in document order, including running out of memory. */
#ifndef LIB_ASL_CHECK_H
#define LIB_ASL_CHECK_H

#include "lib/asl/machine.h"

/* A location in the definition: the path from the root, linked through stack frames. */
struct asl_location {
    const struct asl_location *parent; /* NULL: the root */
    struct tt_str name;                /* member name; ptr NULL: an array element */
    size_t index; /* element index, or number of earlier members with this name */
};

/* The states of one state machine, indexed by name. */
struct asl_states {
    const struct asl_states *outer; /* enclosing state machine; NULL: none */
    yyjson_mut_val **names;         /* sorted keys; a key's `next` is its state */
    size_t count;
};
/* Returns the slot of states->names that holds `name`, or NULL if there is no such state. */
yyjson_mut_val **asl_states_find(const struct asl_states *states, struct tt_str name);

struct asl_check {
    struct tt_arena *arena; /* for expressions and names */
    struct tt_str text;     /* the definition as written */
    struct tt_asl_diagnostics *diagnostics;
    const struct asl_states *states; /* states of the state machine being checked */
    bool is_stored;                  /* previously accepted; see asl_report_strict */
    yyjson_mut_val *root;            /* the whole definition */
    bool is_jsonata;                 /* the language of the state being checked */
    const char *outcome; /* "result" or "errorOutput" if $states has that member in this field */
    bool has_jsonata, uses_context; /* findings for struct tt_asl_machine */
};

void asl_report(struct asl_check *c, const struct asl_location *loc, const char *fmt, ...)
    TT_PRINTF(3, 4);
/* Adds a validation error at `loc` for a problem that executions tolerate. Does nothing when
 * loading a stored definition, which an earlier version may have accepted. */
void asl_report_strict(struct asl_check *c, const struct asl_location *loc, const char *message);

/* Adds a diagnostic at `loc`, marked is_unsupported, for a valid language feature that tutti lacks.
 * The definition is rejected, as for any other diagnostic. */
void asl_report_unsupported(struct asl_check *c, const struct asl_location *loc,
                            const char *message);
/* Adds a diagnostic for each duplicate JSON object member in the definition. Returns true if it
 * added any. Does nothing if the definition is too large or is not valid JSON. */
bool asl_report_duplicates(struct asl_check *c);
/* Returns the 1-based line of the first JSON syntax error in `text`, or 1 if it is valid. */
size_t asl_syntax_error_line(struct tt_str text);

/* Validates a state machine, branch or item processor and all its states, adding a diagnostic for
 * each problem. `loc` is NULL at the top level; `is_processor` allows ProcessorConfig. */
void asl_check_machine(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *machine,
                       bool is_processor);
/* ---- check_state.c ---- */

void asl_check_language(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val);
void asl_check_state(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *state);

/* ---- check_parts.c: a false result means that a diagnostic was added ---- */

/* Validates that the transition target `name` is a state in the same States object. Adds a
 * diagnostic and returns false if it is not. */
bool asl_check_target(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *name);
bool asl_check_integer(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val,
                       int64_t min, int64_t max);
/* Validates that `path` is a JSONPath ("$..."), not an intrinsic function. Adds a diagnostic and
 * returns false otherwise. */
bool asl_check_path(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *path);
bool asl_check_result_path(struct asl_check *c, const struct asl_location *loc,
                           yyjson_mut_val *path);
/* Validates that `path` is a JSONPath or a call of States.ArrayGetItem, Base64Encode, Base64Decode,
 * Format, JsonToString, Hash or UUID, the intrinsic functions that may return a string. Adds a
 * diagnostic and returns false otherwise. */
bool asl_check_text_path(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *path);
void asl_check_template(struct asl_check *c, const struct asl_location *loc,
                        yyjson_mut_val *template);
void asl_check_assign(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *assign);
void asl_check_choices(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list);
void asl_check_retry(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list);
void asl_check_catch(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list);

/* ---- check_map.c ---- */

/* Validates ItemReader, ItemBatcher or ResultWriter, whichever `loc` names. */
void asl_check_map_field(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val);
/* Adds an is_unsupported diagnostic if the Map `state` has an ItemReader, ItemBatcher or
 * ResultWriter but is not distributed. */
void asl_check_map_mode(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *state);

/* ---- check_jsonata.c ---- */

/* Validates every "{% ... %}" string in `template`, at any depth. Adds a diagnostic for a syntax
 * error, an unmatched delimiter, a top-level reference to the input, "$$", $eval, or a member of
 * $states that this field lacks (c->outcome). May set c->uses_context. */
void asl_check_jsonata(struct asl_check *c, const struct asl_location *loc,
                       yyjson_mut_val *template);
/* Validates the field at `loc` and returns true, even if it is invalid, if it belongs to the other
 * query language, is a JSONata expression in place of a literal, or is a JSONata state's Error or
 * Cause string. Returns false for any other field, which the caller must validate. */
bool asl_check_language_field(struct asl_check *c, const struct asl_location *loc,
                              yyjson_mut_val *val);
void asl_check_items(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *items);
void asl_check_jsonata_rule(struct asl_check *c, const struct asl_location *loc,
                            yyjson_mut_val *rule);

#endif
