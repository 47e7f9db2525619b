/* The annotation with which a client takes over an object that runs as its author.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_INFRA_AUTHOR_H
#define MODEL_KINDS_INFRA_AUTHOR_H

/* A user who changes the value of this annotation accepts the whole spec and becomes the author. */
#define TT_REAUTHORIZE_ANNOTATION "tutti.dev/reauthorize"

#endif
