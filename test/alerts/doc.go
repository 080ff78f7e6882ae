// Package alerts tests the Prometheus alerts in manifests/components/monitoring with promtool.
package alerts
