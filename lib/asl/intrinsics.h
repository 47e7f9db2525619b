/* The language's 18 intrinsic functions, such as States.Format and States.MathAdd.
 *
 * Ownership: as in eval.h.
 * Thread: one.
 * Errors: as in eval.h; invalid arguments fail with States.IntrinsicFailure. */
#ifndef LIB_ASL_INTRINSICS_H
#define LIB_ASL_INTRINSICS_H

#include "lib/asl/eval.h"

enum { ASL_ARGUMENTS_MAX = 64 };

struct asl_function;
/* Returns the function called `name`, such as "States.Format", or NULL if it is unknown. */
const struct asl_function *asl_function_find(struct tt_str name);
bool asl_function_is_format(const struct asl_function *function);
/* Reports whether `val` has a valid type for the zero-based argument `index`. NULL stands for a
 * value that is not known yet and is always accepted. Does not check that `index` is in range. */
bool asl_function_takes(const struct asl_function *function, size_t index, yyjson_mut_val *val);
bool asl_function_takes_count(const struct asl_function *function, size_t count);
yyjson_mut_val *asl_function_call(struct asl_eval *e, const struct asl_function *function,
                                  yyjson_mut_val *const *args, size_t count);

#endif
