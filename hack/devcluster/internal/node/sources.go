package node

import (
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/kubelet/configmap"
	"k8s.io/kubernetes/pkg/kubelet/secret"
	"k8s.io/kubernetes/pkg/kubelet/token"
)

// watchIdleTimeout is how long an unused watch stays open. Volumes are refreshed more often, which
// keeps their watches open.
const watchIdleTimeout = time.Minute

// sources provides ConfigMaps, Secrets and service account tokens. As the Node authorizer
// requires, it watches each object referenced by a pod individually.
type sources struct {
	configMaps configmap.Manager
	secrets    secret.Manager
	tokens     *token.Manager
}

func newSources(client kubernetes.Interface) *sources {
	return &sources{
		configMaps: configmap.NewWatchingConfigMapManager(client, watchIdleTimeout),
		secrets:    secret.NewWatchingSecretManager(client, watchIdleTimeout),
		tokens:     token.NewManager(client),
	}
}

func (s *sources) register(pod *corev1.Pod) {
	s.configMaps.RegisterPod(pod)
	s.secrets.RegisterPod(pod)
}

func (s *sources) unregister(pod *corev1.Pod) {
	s.configMaps.UnregisterPod(pod)
	s.secrets.UnregisterPod(pod)
	s.tokens.DeleteServiceAccountToken(pod.UID)
}

// GetConfigMap returns a ConfigMap that a registered pod references.
func (s *sources) GetConfigMap(namespace, name string) (*corev1.ConfigMap, error) {
	return s.configMaps.GetConfigMap(namespace, name)
}

// GetSecret returns a Secret that a registered pod references.
func (s *sources) GetSecret(namespace, name string) (*corev1.Secret, error) {
	return s.secrets.GetSecret(namespace, name)
}

// GetToken returns a service account token, which is cached until it needs a refresh.
func (s *sources) GetToken(namespace, account string, request *authenticationv1.TokenRequest) (*authenticationv1.TokenRequest, error) {
	return s.tokens.GetServiceAccountToken(namespace, account, request)
}
