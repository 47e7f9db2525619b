/* The 18 intrinsic functions of the language: States.Format, States.MathAdd …
 *
 * Ownership, errors: as eval.h. Thread: one. A function that cannot work with its arguments fails
 * with States.IntrinsicFailure. */
#ifndef LIB_ASL_INTRINSICS_H
#define LIB_ASL_INTRINSICS_H

#include "lib/asl/eval.h"

enum { ASL_ARGUMENTS_MAX = 64 };

struct asl_function;
const struct asl_function *asl_function_find(struct tt_str name); /* "States.Format"; or NULL */
bool asl_function_is_format(const struct asl_function *function);
/* Could this value be argument `index`? NULL: any value that a path may give. */
bool asl_function_takes(const struct asl_function *function, size_t index, yyjson_mut_val *val);
bool asl_function_takes_count(const struct asl_function *function, size_t count);
yyjson_mut_val *asl_function_call(struct asl_eval *e, const struct asl_function *function,
                                  yyjson_mut_val *const *args, size_t count);

#endif
