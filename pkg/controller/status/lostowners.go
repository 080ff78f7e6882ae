package status

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

const (
	lostOwnersCause  = "The latest owners of hosts are lost. Several namespaces name these hosts, which may have changed owner: "
	lostOwnersAdvice = ". Check them, and assign them in spec.ingress.tenants.hostOwners"
)

// ReportLostOwners logs each contested host, and lists them in as few events as fit. hosts may be empty.
func (r *Reporter) ReportLostOwners(ctx context.Context, hosts []string) {
	const separator = ", "
	for _, host := range hosts {
		klog.FromContext(ctx).Info("The owner of a contested host is lost; assign it in spec.ingress.tenants.hostOwners", "host", host)
	}

	// The events beyond EventBurst would replace each other.
	for events := 0; len(hosts) > 0 && events < EventBurst; events++ {
		advice := lostOwnersAdvice
		if events == EventBurst-1 {
			advice += ". The leader's log has all of them"
		}

		count := 1
		size := len(lostOwnersCause) + len(hosts[0]) + len(advice)
		for count < len(hosts) && size+len(separator)+len(hosts[count]) <= fleet.MaxNoteBytes {
			size += len(separator) + len(hosts[count])
			count++
		}

		r.EventWithViews(nil, corev1.EventTypeWarning, EventOwnersLost, lostOwnersCause+strings.Join(hosts[:count], separator)+advice)
		hosts = hosts[count:]
	}
}
