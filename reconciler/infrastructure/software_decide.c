#include "reconciler/infrastructure/software_decide.h"

enum software_action software_decide(const struct software_state *state)
{
    if (state->is_deleting) {
        return SOFTWARE_RELEASE;
    }
    if (state->is_server_stopped) {
        return SOFTWARE_SUSPEND;
    }
    if (state->is_running) {
        return SOFTWARE_WAIT;
    }
    if (state->is_applied && state->is_recent) {
        return SOFTWARE_REPORT;
    }
    if (!state->is_server_ready) {
        return SOFTWARE_NO_SERVER;
    }
    return state->is_server_busy ? SOFTWARE_WAIT : SOFTWARE_RUN;
}
