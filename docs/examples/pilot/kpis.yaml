# The targets that the team has agreed on before the pilot.
apiVersion: delivery.tutti.dev/v1
kind: KPI
metadata: {name: deployment-frequency}
spec: {metric: DeploymentFrequency, target: 3/week}
---
apiVersion: delivery.tutti.dev/v1
kind: KPI
metadata: {name: lead-time}
spec: {metric: LeadTime, target: 30m}
---
apiVersion: delivery.tutti.dev/v1
kind: KPI
metadata: {name: change-failure-rate}
spec: {metric: ChangeFailureRate, target: 15%, windowDays: 30}
---
apiVersion: delivery.tutti.dev/v1
kind: KPI
metadata: {name: time-to-restore}
spec: {metric: TimeToRestore, target: 1h}
