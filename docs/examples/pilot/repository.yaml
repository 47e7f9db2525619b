apiVersion: delivery.tutti.dev/v1
kind: GitRepository
metadata: {name: shop, namespace: shop}
spec:
  url: https://git.example.com/shop.git
  ref: {branch: main}
  path: deploy
  serviceAccountName: deployer
  interval: 1h # the webhook announces each push
  webhook: {secretRef: {name: git-webhook}}
