apiVersion: cost.tutti.dev/v1
kind: PriceBook
metadata:
  name: example
spec:
  currency: EUR
  prices:
  - {provider: simulated, sku: large, price: 0.40}
  - {provider: simulated, sku: small, price: 0.10}
  - {provider: cluster, sku: cpu, unit: CoreHour, price: 0.04}
  - {provider: cluster, sku: memory, unit: GiBHour, price: 0.005}
