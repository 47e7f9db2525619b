#include "agent/network/dns_notes.h"

#include <stdbool.h>
#include <stddef.h>

#include "base/mem.h"
#include "base/rng.h"

static struct dns_note *choose(struct dns_notes *notes, const struct sockaddr_in *asker)
{
    struct dns_note *free_one = NULL, *own = NULL;
    size_t own_count = 0;
    for (size_t i = 0; i < DNS_NOTES_MAX; i++) {
        struct dns_note *note = &notes->all[i];
        if (note->until_ms == 0) {
            free_one = note;
        } else if (note->asker.sin_addr.s_addr == asker->sin_addr.s_addr) {
            own_count++;
            own = own == NULL || note->until_ms < own->until_ms ? note : own;
        }
    }
    if (own_count >= DNS_NOTES_ASKER_MAX) {
        return own; /* the client's oldest query */
    }
    /* A random victim most likely belongs to the busiest client. */
    return free_one != NULL ? free_one : &notes->all[tt_random_u64() % DNS_NOTES_MAX];
}

struct dns_note *dns_notes_place(struct dns_notes *notes, const struct sockaddr_in *asker)
{
    struct dns_note *note = choose(notes, asker);
    tt_free(note->alias);
    *note = (struct dns_note){.until_ms = 0};
    return note;
}

void dns_notes_fini(struct dns_notes *notes)
{
    for (size_t i = 0; i < DNS_NOTES_MAX; i++) {
        tt_free(notes->all[i].alias);
        notes->all[i].alias = NULL;
    }
}
