/* Declares the features that serve views (view.h). api/routes/features.c lists them.
 *
 * Ownership: features are constants.
 * Thread: see api/serve/feature.h.
 * Errors: none. */
#ifndef API_ROUTES_VIEWS_FEATURES_H
#define API_ROUTES_VIEWS_FEATURES_H

#include "api/serve/feature.h"

/* Holds the watches of all views. */
extern const struct api_feature api_view_feature;
extern const struct api_feature api_graph_feature;
extern const struct api_feature api_why_feature, api_summary_feature, api_doctor_feature;
extern const struct api_feature api_search_feature;
extern const struct api_feature api_approvals_feature;
extern const struct api_feature api_event_views_feature;
extern const struct api_feature api_workflow_definition_feature;

#endif
