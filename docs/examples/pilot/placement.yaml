# Delivers the objects of the imported Stack to every site. A change reaches the other sites only
# after it is ready at the canary.
apiVersion: site.tutti.dev/v1
kind: Placement
metadata: {name: shop}
spec:
  kinds: [Stack]
  expandStacks: true
  selector: {}
  sites: {}
  waves:
  - sites: {matchLabels: {stage: canary}}
