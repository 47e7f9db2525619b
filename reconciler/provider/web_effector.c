#include "reconciler/provider/web_effector.h"

void tt_web_effector_open(struct tt_effector *base)
{
    struct tt_web_effector *self = TT_CONTAINER_OF(base, struct tt_web_effector, base);
    self->limits.cpu = base->is_cpu_metered ? base->cpu : NULL;
    self->client = tt_web_client_new(base->loop, &self->limits);
}

void tt_web_effector_close(struct tt_effector *base)
{
    tt_web_client_close(TT_CONTAINER_OF(base, struct tt_web_effector, base)->client);
}
