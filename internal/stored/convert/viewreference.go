package convert

import (
	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// CheckpointViewReference identifies the RetainedCheckpoint that shows a stored checkpoint. The API
// server uses it to name the view, and the controller to record events about the view.
func CheckpointViewReference(namespace, storedName, storedUID string) *corev1.ObjectReference {
	return viewReference("RetainedCheckpoint", "retainedcheckpoints", namespace, checkpoint.ViewName(storedName), storedUID)
}

// IntentViewReference identifies the DeploymentIntent of a template.
func IntentViewReference(namespace, templateName, templateUID string) *corev1.ObjectReference {
	return viewReference("DeploymentIntent", "deploymentintents", namespace, templateName, templateUID)
}

// viewReference derives the view's UID from the stored object's, because UIDs must be unique
// across kinds.
func viewReference(kind, resource, namespace, name, storedUID string) *corev1.ObjectReference {
	space := uuid.NewSHA1(uuid.NameSpaceDNS, []byte(views.Resource(resource).String()))
	return &corev1.ObjectReference{
		APIVersion: views.SchemeGroupVersion.String(), Kind: kind, Namespace: namespace, Name: name,
		UID: types.UID(uuid.NewSHA1(space, []byte(storedUID)).String()),
	}
}
