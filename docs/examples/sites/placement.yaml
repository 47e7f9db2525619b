# Six replicas of the hello example, divided among all sites, with none on the hub. The replicas of
# a lost site fail over to the others.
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
