package recorder

import (
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

func TestOrdinary_ChecksumNeedsAnIntent(t *testing.T) {
	inWorld(t, func(w *world) {
		publish := func(backend string, endpoint int) {
			w.state.Intact = map[string]bool{"cfg": true}
			w.state.Ordinary = &inventory.Ordinary{Object: inventory.File{Kind: checkpoint.KindCfg, Name: "cfg"}, Checksum: checksumOf(backend, endpoint), Writers: backend}
			w.after(time.Second)
		}
		// HAPTIC has no history.
		publish("x", 0)
		publish("y", 0)
		w.want()

		// The intent can arrive after its output.
		w.deploy("a")
		publish("b", 0)
		w.deploy("b")
		w.want("Deployed to-a [a]", "Deployed to-b [b]")

		publish("brief", 0)
		publish("b", 0)
		w.want("Tampered NotIntended brief", "Repaired Verified")

		publish("lasting", 0)
		w.want("Tampered NotIntended lasting")
		w.stop()
		w.start()
		w.want("Gap RecorderStarted")
		publish("b", 0)
		w.want("Repaired Verified")

		// The history has only the ends of a series.
		w.merge("b", 2)
		w.state.Changes[1].Last = time.Now()
		publish("b", 1)
		w.after(publishLag)
		w.want()
	})
}
