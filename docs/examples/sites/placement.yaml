# Six copies of the hello example, shared out among all sites, and none here. When one of them is
# lost, the others do its part.
apiVersion: site.tutti.dev/v1
kind: Placement
metadata:
  name: hello
spec:
  selector: {matchLabels: {app: hello}}
  sites: {}
  spread: Divided
  replicas: 6
  failover: {afterSeconds: 30}
