package v1alpha1

// These names connect the ValidatingWebhookConfiguration for Ingresses with the API server and the plugin.
const (
	// WarnPath and GatePath are the API server's paths for the two entries. They are no resource, and discovery omits them.
	WarnPath = "/apis/" + GroupName + "/v1alpha1/ingressreviews/warn"
	GatePath = "/apis/" + GroupName + "/v1alpha1/ingressreviews/gate"
	// GateWebhook is the name of the entry that can deny a dry run.
	GateWebhook = "gate." + GroupName
	// GateFieldManager is the field manager with which a dry run asks for the gate.
	GateFieldManager = "holdfast-check"
)
