package plugin

import (
	"testing"
	"time"

	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestResume_PreviewNamesIngressThatStaysRefused(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.RollBackAfter(func() {}, func() {
			Pass(time.Minute)
			s.AddHost("news", "blog.example")
			Pass(time.Minute)
			s.Within(0, "news has the host", func(f Files) bool { return f.Routes("blog.example/", "news") })
		})

		ExpectPreview(t, s.PreviewResume(), "stay refused after you resume (1):\n  * Ingress news/web: HostTaken")
		s.Resume()
		s.Within(0, "blog has the host", func(f Files) bool { return f.Routes("blog.example/", "blog") })
	})
}
