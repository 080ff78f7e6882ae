package preview

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

const everywhere = metav1.NamespaceAll

// concurrentReads is the number of Secrets that are read at once.
const concurrentReads = 32

// ReadCluster reads the objects that a preview needs. Only the permission to list Ingresses is required. It reads
// all namespaces if it may, because they compete for hosts.
func ReadCluster(ctx context.Context, c *source.Cluster, request *Request) (*Input, error) {
	options, err := request.Options()
	if err != nil {
		return nil, err
	}

	in := &Input{}

	// 1. List the Ingresses, their Services and the workloads that may run ingress-nginx.
	scope := everywhere
	err = listInto(ctx, c, scope, networkingv1.SchemeGroupVersion, "ingresses", &in.Ingresses)
	if apierrors.IsForbidden(err) && request.Namespace != "" {
		scope = request.Namespace
		err = errors.Join(skipForbidden(in, err, "the Ingresses of other namespaces, which may own the same hosts"),
			listInto(ctx, c, scope, networkingv1.SchemeGroupVersion, "ingresses", &in.Ingresses))
	}
	if err != nil {
		return nil, err
	}

	servicesErr := listInto(ctx, c, scope, corev1.SchemeGroupVersion, "services", &in.Services)
	err = errors.Join(
		skipForbidden(in, servicesErr, "Services"),
		skipForbidden(in, listInto(ctx, c, everywhere, networkingv1.SchemeGroupVersion, "ingressclasses", &in.Classes), "IngressClasses"),
		skipForbidden(in, listInto(ctx, c, everywhere, appsv1.SchemeGroupVersion, "deployments", &in.Workloads), "Deployments"),
		skipForbidden(in, listInto(ctx, c, everywhere, appsv1.SchemeGroupVersion, "daemonsets", &in.Workloads), "DaemonSets"))

	// 2. Read the ConfigMap of ingress-nginx.
	err = errors.Join(err, readConfigMaps(ctx, c, in.controllers(options.Classes()), in))
	if err != nil {
		return nil, err
	}

	// 3. Read the referenced Secrets and ConfigMaps.
	dependencies := routes.Dependencies(in.selectIngresses(request, &options), &options)
	lookedUp, err := readSecrets(ctx, c, request, dependencies, in)
	if err != nil {
		return nil, err
	}

	configMaps, err := readHeaderConfigMaps(ctx, c, request, dependencies, in)
	if err != nil {
		return nil, err
	}

	// 4. An absent object is known not to exist only if it was looked for.
	in.IsUnknown = func(o model.Object) bool {
		if o.Kind != "Service" {
			return !lookedUp.Has(o) && !configMaps.Has(o)
		}

		outOfScope := scope != everywhere && o.Namespace != scope
		return servicesErr != nil || outOfScope
	}
	return in, nil
}

// skipForbidden records a Forbidden error in in.Unread, and returns any other error.
func skipForbidden(in *Input, err error, subject string) error {
	if apierrors.IsForbidden(err) {
		in.Unread = append(in.Unread, subject+", because reading them is forbidden")
		return nil
	}
	return err
}

// readConfigMaps reads the ConfigMaps of ingress-nginx, or all ConfigMaps if their names are unknown. It then reads
// the ConfigMaps with headers or TCP and UDP services that it refers to.
func readConfigMaps(ctx context.Context, c *source.Cluster, controllers []map[string]string, in *Input) (err error) {
	configMaps := configMapNames(controllers)
	if len(configMaps) == 0 {
		err = skipForbidden(in, listInto(ctx, c, everywhere, corev1.SchemeGroupVersion, "configmaps", &in.ConfigMaps), "ConfigMaps")
	}

	for _, name := range configMaps {
		err = errors.Join(err,
			skipForbidden(in, getInto(ctx, c, "configmaps", name, &in.ConfigMaps), "the ConfigMaps of namespace "+name.Namespace))
	}

	for _, name := range in.missingConfigMaps(controllers) {
		err = errors.Join(err, skipForbidden(in, getInto(ctx, c, "configmaps", name, &in.ConfigMaps), name.String()))
	}
	return err
}

// secretRead is the request for one Secret. found is empty if the Secret does not exist.
type secretRead struct {
	name  model.Object
	found []*corev1.Secret
	err   error
}

// readHeaderConfigMaps reads the ConfigMaps among the dependencies. It returns those that it has read or found not to exist.
// It skips the rest of a namespace after a denial.
func readHeaderConfigMaps(
	ctx context.Context, c *source.Cluster, request *Request, dependencies []routes.Dependency, in *Input,
) (sets.Set[model.Object], error) {
	lookedUp := sets.New[model.Object]()
	for _, configMap := range in.ConfigMaps {
		lookedUp.Insert(configMapObject(configMap))
	}

	denied := sets.New[string]()
	for _, d := range dependencies {
		forOtherNamespace := request.Namespace != "" && d.Namespace != request.Namespace
		if !d.HasHeaders || forOtherNamespace || lookedUp.Has(d.Object) || denied.Has(d.Namespace) {
			continue
		}

		err := getInto(ctx, c, "configmaps", d.Object, &in.ConfigMaps)
		if err == nil {
			lookedUp.Insert(d.Object)
			continue
		}

		denied.Insert(d.Namespace)
		if err := skipForbidden(in, err, "the ConfigMaps with headers in namespace "+d.Namespace); err != nil {
			return nil, err
		}
	}
	return lookedUp, nil
}

// readSecrets reads the Secrets among the dependencies. It returns those that it has read or found not to exist.
// It skips the rest of a namespace after a denial.
func readSecrets(
	ctx context.Context, c *source.Cluster, request *Request, dependencies []routes.Dependency, in *Input,
) (sets.Set[model.Object], error) {
	var reads []*secretRead
	wanted := sets.New[model.Object]()
	for _, d := range dependencies {
		forOtherNamespace := request.Namespace != "" && d.User.Name != "" && d.User.Namespace != request.Namespace
		if d.Kind == "Secret" && !forOtherNamespace && !wanted.Has(d.Object) {
			wanted.Insert(d.Object)
			reads = append(reads, &secretRead{name: d.Object})
		}
	}

	if err := sendReads(ctx, c, reads); err != nil {
		return nil, err
	}

	lookedUp := sets.New[model.Object]()
	denied := sets.New[string]()
	for _, r := range reads {
		switch {
		case denied.Has(r.name.Namespace):
		case r.err != nil:
			denied.Insert(r.name.Namespace)
			if err := skipForbidden(in, r.err, "the Secrets of namespace "+r.name.Namespace); err != nil {
				return nil, err
			}
		default:
			lookedUp.Insert(r.name)
			in.Secrets = append(in.Secrets, r.found...)
		}
	}
	return lookedUp, nil
}

// sendReads sends the requests concurrently, and returns the first error other than a denial. To avoid filling the audit
// log, it begins with one request for each namespace, and omits those that follow a denied one in their namespace.
func sendReads(ctx context.Context, c *source.Cluster, reads []*secretRead) error {
	var first, others []int
	seen := sets.New[string]()
	for i, r := range reads {
		if seen.Has(r.name.Namespace) {
			others = append(others, i)
		} else {
			first = append(first, i)
		}

		seen.Insert(r.name.Namespace)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var deniedAt sync.Map // the index of a denied request, by namespace
	for _, batch := range [][]int{first, others} {
		workqueue.ParallelizeUntil(ctx, concurrentReads, len(batch), func(piece int) {
			i := batch[piece]
			r := reads[i]
			if at, isDenied := deniedAt.Load(r.name.Namespace); isDenied && at.(int) < i {
				return
			}

			r.err = getInto(ctx, c, "secrets", r.name, &r.found)
			if apierrors.IsForbidden(r.err) {
				deniedAt.LoadOrStore(r.name.Namespace, i)
			} else if r.err != nil {
				cancel(r.err)
			}
		})
	}
	return context.Cause(ctx)
}

func listInto[T any](
	ctx context.Context, c *source.Cluster, namespace string, version schema.GroupVersion, resource string, into *[]*T,
) error {
	items, err := c.ListRaw(ctx, version, namespace, resource)
	for i := 0; err == nil && i < len(items); i++ {
		err = decodeInto(items[i], into)
	}
	if err != nil {
		return fmt.Errorf("listing %s: %w", resource, err)
	}
	return nil
}

// getInto appends an object of the core API group, if it exists.
func getInto[T any](ctx context.Context, c *source.Cluster, resource string, name model.Object, into *[]*T) error {
	raw, err := c.GetRaw(ctx, corev1.SchemeGroupVersion, name.Namespace, resource, name.Name)
	if err == nil {
		err = decodeInto(raw, into)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("reading %s: %w", name, err)
	}
	return nil
}

func decodeInto[T any](raw []byte, into *[]*T) error {
	object := new(T)
	if err := json.Unmarshal(raw, object); err != nil {
		return manifests.DecodeError(err)
	}
	*into = append(*into, object)
	return nil
}
