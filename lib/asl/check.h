/* Checking a definition: check.c goes through machines and where their states lead,
 * check_state.c through the fields of a state, check_parts.c through what lies in them.
 *
 * Ownership: a check borrows all it is given. Thread: one. Errors: faults, in the order of the
 * text; a check that runs out of memory says so as a fault. */
#ifndef LIB_ASL_CHECK_H
#define LIB_ASL_CHECK_H

#include "lib/asl/machine.h"

/* Where the check is: the way from the root, made of stack frames. */
struct asl_place {
    const struct asl_place *parent; /* NULL: the root */
    struct tt_str name;             /* the member; ptr NULL: an element */
    size_t index;                   /* of the element; of members: how many of the name before it */
};

/* The states of a machine, to find them by name. */
struct asl_states {
    const struct asl_states *outer; /* of the machine around it; NULL: none */
    yyjson_mut_val **names;         /* sorted; a key's next is its state */
    size_t count;                   /* of names */
};
yyjson_mut_val **asl_states_find(const struct asl_states *states, struct tt_str name); /* or NULL */

struct asl_check {
    struct tt_arena *arena;          /* for expressions and names */
    struct tt_str text;              /* the definition as written */
    struct tt_asl_faults *faults;    /* receives what is found */
    const struct asl_states *states; /* of the machine whose states are being checked */
    bool is_kept;                    /* it was accepted once: see asl_new_fault */
};

void asl_fault(struct asl_check *c, const struct asl_place *place, const char *fmt, ...)
    TT_PRINTF(3, 4);
/* One that earlier versions let through, and that executions can live with: only definitions that
 * are written now have it. */
void asl_new_fault(struct asl_check *c, const struct asl_place *place, const char *message);

/* A fault of ours, not of the definition. */
void asl_unsupported(struct asl_check *c, const struct asl_place *place, const char *message);
/* Members of the same name in one object: a fault each; false: there are none. */
bool asl_find_repeated(struct asl_check *c);
/* Where a text that is no JSON stops being some; 1 when it is some. */
size_t asl_line_of_mistake(struct tt_str text);

/* check.c: a machine or a part that is one. */
void asl_check_machine(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *machine,
                       bool is_processor);
/* check_state.c */
void asl_check_language(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *val);
void asl_check_state(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *state);

/* check_parts.c: false: nothing to go on with, and a fault says why. */
bool asl_check_target(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *name);
bool asl_check_whole(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *val,
                     int64_t min, int64_t max);
/* "$…"; null too where it may be. */
bool asl_check_path(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *path);
bool asl_check_result_path(struct asl_check *c, const struct asl_place *place,
                           yyjson_mut_val *path);
/* A path or a function that gives a text. */
bool asl_check_text_path(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *path);
void asl_check_template(struct asl_check *c, const struct asl_place *place,
                        yyjson_mut_val *template);
void asl_check_assign(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *assign);
void asl_check_choices(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *list);
void asl_check_retry(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *list);
void asl_check_catch(struct asl_check *c, const struct asl_place *place, yyjson_mut_val *list);

#endif
