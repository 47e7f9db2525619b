# Embeds the manifests of the baseline.
tt_embed(${target} compliance_baseline_files api/compliance/*.yaml)
