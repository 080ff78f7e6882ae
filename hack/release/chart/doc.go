// Package chart tests charts/holdfast by rendering it with Helm. The behavior that needs a cluster
// is tested in test/integration/aggregation.
package chart
