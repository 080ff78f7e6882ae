package apiserver

import (
	"fmt"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/endpoints/openapi"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/component-base/compatibility"
	baseversion "k8s.io/component-base/version"

	generatedopenapi "github.com/holdfast-project/holdfast/generated/openapi"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const title = "Holdfast"

var (
	// viewScheme knows the kinds that are served.
	viewScheme = newScheme()
	// viewCodecs encode them.
	viewCodecs = serializer.NewCodecFactory(viewScheme)
)

func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	utilruntime.Must(views.AddToScheme(scheme))
	utilruntime.Must(scheme.SetVersionPriority(views.SchemeGroupVersion))
	// Status, discovery and option kinds live in the unversioned group.
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	return scheme
}

// withoutProtobuf hides the protobuf encoding, which the codec factory offers
// although no view has one. Otherwise a client that prefers protobuf and would
// take JSON gets 406. Metadata and tables still come in protobuf, since those
// are encoded by the codecs of the meta group.
type withoutProtobuf struct {
	runtime.NegotiatedSerializer
}

// SupportedMediaTypes lists what views can be encoded as.
func (s withoutProtobuf) SupportedMediaTypes() []runtime.SerializerInfo {
	return slices.DeleteFunc(slices.Clone(s.NegotiatedSerializer.SupportedMediaTypes()), func(info runtime.SerializerInfo) bool {
		return info.MediaType == runtime.ContentTypeProtobuf
	})
}

// newConfig is the configuration of a server of our kinds without a way to
// serve or to tell users apart; both come from options, or from a test. It has no
// priority and fairness, which needs to read the cluster's flow schemas: requests are
// bounded by the maximum in flight, and the aggregator in front has it.
func newConfig() *genericapiserver.Config {
	config := genericapiserver.NewConfig(viewCodecs)
	config.Serializer = withoutProtobuf{viewCodecs}
	config.EffectiveVersion = compatibility.NewEffectiveVersionFromString(plainVersion(baseversion.Get().GitVersion), "", "")

	config.OpenAPIConfig = genericapiserver.DefaultOpenAPIConfig(generatedopenapi.GetOpenAPIDefinitions, openapi.NewDefinitionNamer(viewScheme))
	config.OpenAPIConfig.Info.Title = title
	config.OpenAPIV3Config = genericapiserver.DefaultOpenAPIV3Config(generatedopenapi.GetOpenAPIDefinitions, openapi.NewDefinitionNamer(viewScheme))
	config.OpenAPIV3Config.Info.Title = title

	config.BuildHandlerChainFunc = func(handler http.Handler, c *genericapiserver.Config) http.Handler {
		return genericapiserver.DefaultBuildHandlerChain(inTime(forLists(handler)), c)
	}
	config.ShutdownWatchTerminationGracePeriod = watchTerminationGracePeriod
	return config
}

// plainVersion keeps the numbers of a version. An unstamped build has none, and
// the library panics on a text that is no version.
func plainVersion(stamped string) string {
	parsed, err := version.ParseGeneric(stamped)
	if err != nil || parsed.Major() == 0 && parsed.Minor() == 0 {
		return "0.1.0"
	}
	return parsed.String()
}

// config applies the options.
func (o *Options) config() (*genericapiserver.Config, error) {
	config := newConfig()
	config.ShutdownDelayDuration = o.ShutdownDelay
	if err := o.SecureServing.ApplyToConfig(config); err != nil {
		return nil, fmt.Errorf("serving: %w", err)
	}
	if err := o.Authentication.ApplyTo(&config.Authentication, config.SecureServing, config.OpenAPIConfig); err != nil {
		return nil, fmt.Errorf("authentication: %w", err)
	}
	if err := o.Authorization.ApplyTo(&config.Authorization); err != nil {
		return nil, fmt.Errorf("authorization: %w", err)
	}
	if err := o.Audit.ApplyTo(config); err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	config.EnableProfiling = o.Profiling
	return config, nil
}
