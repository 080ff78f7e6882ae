package fencing

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

func intentWithOrigin() (Intent, *Signer) {
	signer := &Signer{Key: []byte("old")}
	intent := Intent{UID: "uid"}
	signer.Record(&intent, IntentUpdate{PlanID: "p2", Checksum: "c2", Inputs: InputRefs{Template: "t"}, Origin: Origin{
		Position: Position{Epoch: 3, Sequence: 4}, Parent: checkpoint.OutputID{PlanID: "p1", Checksum: "c1"}, Delta: "d",
	}})
	return intent, signer
}

func TestOrigin_ForgeryIsNeverAuthentic(t *testing.T) {
	for name, forge := range map[string]func(*Intent){
		"template": func(i *Intent) { i.UID = "other" },
		"plan":     func(i *Intent) { i.PlanID = "other" },
		"checksum": func(i *Intent) { i.Checksum = "other" },
		"position": func(i *Intent) { i.Origin.Position.Sequence++ },
		"parent":   func(i *Intent) { i.Origin.Parent.Checksum = "other" },
		"delta":    func(i *Intent) { i.Origin.Delta = "other" },
		"unsigned": func(i *Intent) { i.Origin = Origin{Position: Position{Epoch: 9}} },
	} {
		t.Run(name, func(t *testing.T) {
			intent, signer := intentWithOrigin()
			forge(&intent)
			for step, write := range []func(){
				func() {},
				func() { signer.SetCanary(&intent, nil) },
				func() { signer.SignAgain(&intent) },
				func() { signer.DropDelta(&intent, intent.Output()) },
			} {
				write()
				if got, _ := intent.Authenticate(Keys{Current: signer.Key}); got.Origin != (Origin{}) {
					t.Errorf("after step %d, %+v is authentic", step, got.Origin)
				}
			}
		})
	}
}

func TestOrigin_SurvivesRotationAndDrop(t *testing.T) {
	intent, signer := intentWithOrigin()
	signer.Key = []byte("new")
	keys := Keys{Current: signer.Key}
	signer.SignAgain(&intent)
	signer.DropDelta(&intent, intent.Origin.Parent)
	if intent.AuthenticOrigin(keys).Delta == "" {
		t.Fatal("a rotation, or a drop for another output, lost the delta")
	}
	want := intent
	signer.DropDelta(&intent, intent.Output())
	want.Origin = Origin{Position: want.Origin.Position, HMAC: intent.AuthenticOrigin(keys).HMAC}
	if diff := cmp.Diff(want, intent); diff != "" || want.Origin.HMAC == "" {
		t.Errorf("want a signed position; intent (-want +got):\n%s", diff)
	}
}

// Stored signatures do not cover Origin. If this one did, an upgrade would lose the stored inputs.
func TestOrigin_IsNotInSignatureOfInputs(t *testing.T) {
	intent, _ := intentWithOrigin()
	if got := string(intent.signedContent()); got != `["holdfast-intent-v1","uid","p2","c2",{"template":"t"},null]` {
		t.Errorf("the signed content is %s", got)
	}
}
