# Scales the workers of one process with KEDA. See docs/operators/monitoring.md#scale-agents-with-their-work.
#
# The names are those of the release `acme` in the namespace `quorate`, with the worker `screening`.
# Set `workers.screening.autoscaled: true` in the chart's values.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: screening
  namespace: quorate
spec:
  scaleTargetRef:
    name: acme-quorate-worker-screening
  minReplicaCount: 0
  maxReplicaCount: 20
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus.monitoring.svc:9090
        # Running steps count, too. Otherwise workers that keep up with their work would be removed.
        query: |
          sum(quorate_ready_steps{namespace="quorate", process="supplier-onboarding"})
            + (sum(quorate_worker_running_steps{namespace="quorate", pod=~"acme-quorate-worker-screening-.*"}) or vector(0))
        # Steps for each pod: the worker's --concurrency.
        threshold: "4"
