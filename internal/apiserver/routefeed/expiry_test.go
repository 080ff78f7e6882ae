package routefeed

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestFeed_ReportsExpiryWithoutAnyChange(t *testing.T) {
	for name, change := range map[string]func(*inventory.Observation){
		"with a leader":    func(*inventory.Observation) {},
		"paused":           func(o *inventory.Observation) { o.Status.Pin = &views.Pin{} },
		"without a leader": func(o *inventory.Observation) { o.Report = nil },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				const crtList = "ssl/web_tls.pem pay.example\n"
				o := w.store("edge", "1", w.apply("web/pay", "edge", ""), w.apply("web/plain", "edge", ""))
				stored := &o.Checkpoints[0].Status
				w.files.Store("crt-list", crtList)
				stored.StoredFiles = append(stored.StoredFiles, views.ArtifactStatus{
					Path: "files/certificates.txt", Checksum: checkpoint.FileChecksum([]byte(crtList)), Object: &views.ObjectReference{Name: "crt-list"},
				})
				stored.Certificates = &views.Certificates{ExpiringFirst: []views.Certificate{
					{Path: "ssl/web_tls.pem", NotAfter: metav1.NewTime(time.Now().Add(time.Minute))},
				}}
				change(&o)
				w.observe("edge", o)

				time.Sleep(time.Minute - time.Second)
				w.expect("status.state=Degraded")

				time.Sleep(10 * time.Second)
				expired := w.cache.Peek("web", "pay")
				if s := expired.Status; s.State != views.RouteDegraded || s.Reason != "CertificateInvalid" {
					t.Errorf("the view is %s with the reason %q, want Degraded and CertificateInvalid", s.State, s.Reason)
				}
				if got := w.cache.Peek("web", "plain").Status.State; got != views.RouteServed {
					t.Errorf("an Ingress without TLS is %s, want Served", got)
				}

				time.Sleep(time.Minute)
				if w.cache.Peek("web", "pay").ResourceVersion != expired.ResourceVersion {
					t.Error("the view changed again")
				}
			})
		})
	}
}
