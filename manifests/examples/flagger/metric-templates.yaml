# Flagger checks that read Holdfast's traffic metrics. Set both addresses to that of your Prometheus.
# They work with a canary Ingress and with an HTTPRoute. See docs/tasks/routing.md#roll-out-applications-with-flagger.
#
# The percentage of the new version's requests that did not get a 5xx response.
apiVersion: flagger.app/v1beta1
kind: MetricTemplate
metadata:
  name: holdfast-success-rate
spec:
  provider:
    type: prometheus
    address: http://prometheus-operated.monitoring:9090
  query: |
    100 * (1 -
      sum(rate(holdfast_agent_ingress_requests_total{
        ingress_namespace="{{ namespace }}", ingress=~"{{ ingress }}-canary|httproute:{{ service }}", ingress_service="{{ service }}-canary", status_class="5xx"
      }[{{ interval }}]))
      /
      sum(rate(holdfast_agent_ingress_requests_total{
        ingress_namespace="{{ namespace }}", ingress=~"{{ ingress }}-canary|httproute:{{ service }}", ingress_service="{{ service }}-canary"
      }[{{ interval }}]))
    )
---
# The 99th percentile of the new version's latency, in milliseconds.
apiVersion: flagger.app/v1beta1
kind: MetricTemplate
metadata:
  name: holdfast-latency
spec:
  provider:
    type: prometheus
    address: http://prometheus-operated.monitoring:9090
  query: |
    1000 * histogram_quantile(0.99,
      sum by (le) (rate(holdfast_agent_ingress_latency_seconds_bucket{
        ingress_namespace="{{ namespace }}", ingress=~"{{ ingress }}-canary|httproute:{{ service }}", ingress_service="{{ service }}-canary"
      }[{{ interval }}]))
    )
