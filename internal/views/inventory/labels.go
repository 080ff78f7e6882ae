package inventory

import (
	"maps"
	"slices"
	"strings"
)

// ownershipDomains are the label prefixes with which deployment tools find the objects that they manage. Subdomains
// count too.
var ownershipDomains = []string{
	"app.kubernetes.io", "applyset.kubernetes.io", "argoproj.io", "configmanagement.gke.io", "configsync.gke.io",
	"cattle.io", "fluxcd.io", "helm.sh", "kapp.k14s.io", "odo.dev", "skaffold.dev", "tanka.dev",
}

// ownershipLabels are the labels without a prefix that older Helm charts use for the same purpose.
var ownershipLabels = []string{"chart", "heritage", "release"}

// ViewLabels returns the labels of a stored object that its view gets. It omits ownership labels, or deployment tools
// would take the read-only view for one of their objects and try to prune it.
func ViewLabels(stored map[string]string) map[string]string {
	labels := maps.Clone(stored)
	maps.DeleteFunc(labels, func(key, _ string) bool { return isOwnershipLabel(key) })
	if len(labels) == 0 {
		return nil
	}
	return labels
}

func isOwnershipLabel(key string) bool {
	prefix, _, hasPrefix := strings.Cut(key, "/")
	if !hasPrefix {
		return slices.Contains(ownershipLabels, key)
	}
	return slices.ContainsFunc(ownershipDomains, func(domain string) bool { return strings.HasSuffix("."+prefix, "."+domain) })
}
