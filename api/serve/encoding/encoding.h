/* Converts a complete JSON response to YAML, and compresses it, if the client asked for that.
 *
 * Ownership: the encoded body is in the request's arena.
 * Thread: the worker's.
 * Errors: none; a response that cannot be converted or compressed is sent as it is. */
#ifndef API_SERVE_ENCODING_ENCODING_H
#define API_SERVE_ENCODING_ENCODING_H

#include "api/serve/request.h"

enum { API_YAML_SOURCE_SIZE_MAX = 8 << 20 }; /* of the JSON that is converted */

struct api_encoded {
    struct tt_http_part body;
    const char *content_type;
    bool is_gzip;
};
/* Converts a JSON response to YAML if the client requested that. Otherwise compresses it, if the
 * client accepts gzip and it is a JSON response of 32 KiB to 32 MiB to a GET of a Table, a
 * subresource or a non-resource route. Returns true after setting *ret_encoded and releasing
 * `parts`. Returns false if neither applies or encoding fails; the caller then sends `parts`. */
bool api_encode(struct api_request *rq, const char *content_type, const struct tt_http_part *parts,
                size_t part_count, struct api_encoded *ret_encoded);

#endif
