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
	// viewScheme contains the served kinds.
	viewScheme = newScheme()
	// viewCodecs are the codecs for viewScheme.
	viewCodecs = serializer.NewCodecFactory(viewScheme)
)

func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	utilruntime.Must(views.AddToScheme(scheme))
	utilruntime.Must(scheme.SetVersionPriority(views.SchemeGroupVersion))
	// Register Status, discovery and option kinds in the legacy core group, where the library
	// expects them.
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	return scheme
}

// withoutProtobuf removes protobuf from the supported media types. The codec factory offers it
// even though views have no protobuf encoding, so a client that prefers protobuf but also accepts
// JSON would get 406. Metadata and tables are still available as protobuf, because they use the
// codecs of the meta group.
type withoutProtobuf struct {
	runtime.NegotiatedSerializer
}

// SupportedMediaTypes implements runtime.NegotiatedSerializer.
func (s withoutProtobuf) SupportedMediaTypes() []runtime.SerializerInfo {
	return slices.DeleteFunc(slices.Clone(s.NegotiatedSerializer.SupportedMediaTypes()), func(info runtime.SerializerInfo) bool {
		return info.MediaType == runtime.ContentTypeProtobuf
	})
}

// newConfig returns the base server configuration. The caller adds serving, authentication and
// authorization.
//
// API Priority and Fairness is not enabled, because it would need to read the cluster's
// FlowSchemas. The max-in-flight limit bounds requests instead, and the aggregator applies
// priority and fairness before it proxies them.
func newConfig() *genericapiserver.Config {
	config := genericapiserver.NewConfig(viewCodecs)
	config.Serializer = withoutProtobuf{viewCodecs}
	config.EffectiveVersion = compatibility.NewEffectiveVersionFromString(plainVersion(baseversion.Get().GitVersion), "", "")

	config.OpenAPIConfig = genericapiserver.DefaultOpenAPIConfig(generatedopenapi.GetOpenAPIDefinitions,
		openapi.NewDefinitionNamer(viewScheme))
	config.OpenAPIConfig.Info.Title = title
	config.OpenAPIV3Config = genericapiserver.DefaultOpenAPIV3Config(generatedopenapi.GetOpenAPIDefinitions,
		openapi.NewDefinitionNamer(viewScheme))
	config.OpenAPIV3Config.Info.Title = title

	config.BuildHandlerChainFunc = func(handler http.Handler, c *genericapiserver.Config) http.Handler {
		return genericapiserver.DefaultBuildHandlerChain(withWriteDeadline(withBufferedLists(handler)), c)
	}
	config.ShutdownWatchTerminationGracePeriod = watchTerminationGracePeriod
	return config
}

// plainVersion returns the numeric part of the build version. Development builds have none and get
// 0.1.0, because the library panics on an invalid version.
func plainVersion(stamped string) string {
	parsed, err := version.ParseGeneric(stamped)
	isRelease := err == nil && (parsed.Major() > 0 || parsed.Minor() > 0)
	if !isRelease {
		return "0.1.0"
	}
	return parsed.String()
}

// config returns the server configuration with the options applied.
func (o *Options) config() (*genericapiserver.Config, error) {
	config := newConfig()
	config.ShutdownDelayDuration = o.ShutdownDelay
	if err := o.SecureServing.ApplyToConfig(config); err != nil {
		return nil, fmt.Errorf("configuring secure serving: %w", err)
	}
	if err := o.Authentication.ApplyTo(&config.Authentication, config.SecureServing, config.OpenAPIConfig); err != nil {
		return nil, fmt.Errorf("configuring authentication: %w", err)
	}
	if err := o.Authorization.ApplyTo(&config.Authorization); err != nil {
		return nil, fmt.Errorf("configuring authorization: %w", err)
	}
	if err := o.Audit.ApplyTo(config); err != nil {
		return nil, fmt.Errorf("configuring audit logging: %w", err)
	}

	config.EnableProfiling = o.Profiling
	return config, nil
}
