/* A question of home: who wants to read or change what of this cluster.
 *
 * The text is another cluster's: it says who its user is, never what he is here. Ownership: its
 * strings are its own, question_fini frees them. Thread: any. Errors: TT_EBADREQUEST. */
#ifndef AGENT_SITE_REQUEST_H
#define AGENT_SITE_REQUEST_H

#include "base/buf.h"

enum { QUESTION_SIZE_MAX = 32 << 10 };
struct question {
    uint64_t id;  /* given back with the answer */
    char *user;   /* "site:HOME/alice" */
    char *group;  /* "site:HOME"; no other crosses */
    char *path;   /* with the query; begins with / */
    char *accept; /* NULL: JSON */
    bool is_gone; /* nobody waits for it any more; it has nothing but the id then */
    /* A change: its body has to be fetched. */
    bool is_change;
    char *method; /* "PATCH" */
    char *type;   /* of the body; NULL: JSON */
    char *key;    /* Tutti-Request-Id; NULL: none */
    size_t size;  /* of the body */
    /* What has no end: a watch; what may take long: a log, a session. */
    bool is_stream;
    bool is_post;  /* of a session */
    char *upgrade; /* its protocol; NULL: no session */
    char *header;  /* and that protocol's headers, checked: see tt_site_handshake_read */
};
int question_parse(struct tt_str text, const char *home_name, struct question *ret_question,
                   struct tt_err *err) TT_MUST_USE;
/* For whoever was refused with a 403: what the site's administrators can do about it. False: it was
 * not for want of a right. */
bool question_advise(const struct question *question, struct tt_str refusal, struct tt_buf *text);
/* This cluster's people may want to know who changed what, or was in a pod: of looks there is
 * nothing to say. status: HTTP's, of their answer. */
void question_log(const struct question *question, int status);
void question_fini(struct question *question); /* zeroed is fine */
/* An answer that says why there is none: its body, and returns its HTTP status. */
int question_refuse(struct tt_buf *buf, const struct tt_err *err);

#endif
