package compatibility

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/frozen"
)

func TestSamples_StoredTypes(t *testing.T) {
	frozen.CheckType[plan.Plan](t, "plan")
	frozen.CheckType[fencing.Intent](t, "intent")
	frozen.CheckType[fleetstatus.LeaderReport](t, "leader-report")
	frozen.CheckType[routes.StoredObject](t, "outcomes-object")
	frozen.CheckType[policy.Policy](t, "auth-policy")
	frozen.CheckType[v1alpha1.HAProxyCfgSpec](t, "haproxycfg-spec")
	frozen.CheckType[v1alpha1.HAProxyCfgStatus](t, "haproxycfg-status")
	frozen.CheckType[filestore.Set](t, "agent-file-set")
	frozen.CheckType[source.ExportManifest](t, "export-manifest")
	frozen.CheckType[record.Attestation](t, "export-attestation")
}

func TestSamples_ChangeLog(t *testing.T) {
	frozen.CheckType[views.ChangeRecordStatus](t, "log-record")
	frozen.CheckValues(t, "log-constants", map[string]any{
		"ChangeDeployed":   views.ChangeDeployed,
		"ChangeWeakened":   views.ChangeWeakened,
		"ChangeTampered":   views.ChangeTampered,
		"ChangeRepaired":   views.ChangeRepaired,
		"ChangeHealth":     views.ChangeHealth,
		"ChangeGap":        views.ChangeGap,
		"ChangePruned":     views.ChangePruned,
		"ChangeUnverified": views.ChangeUnverified,
		"ChainDeployments": views.ChainDeployments,
		"ChainAccess":      views.ChainAccess,
		"ChainEvents":      views.ChainEvents,
	})
}

func TestSamples_EndpointStream(t *testing.T) {
	frozen.CheckType[stream.Request](t, "stream-request")
	frozen.CheckType[stream.Update](t, "stream-update")
	frozen.CheckValues(t, "stream-constants", map[string]any{
		"Unknown": endpoints.Unknown,
		"Absent":  endpoints.Absent,
		"Known":   endpoints.Known,
	})
}

func TestSamples_AgentProtocol(t *testing.T) {
	frozen.CheckType[api.State](t, "protocol-state")
	frozen.CheckType[api.Manifest](t, "protocol-manifest")
	frozen.CheckType[api.Result](t, "protocol-result")
	frozen.CheckType[api.Announcement](t, "protocol-announcement")
	frozen.CheckType[api.Floor](t, "protocol-floor")
	frozen.CheckType[api.Conflict](t, "protocol-conflict")
	frozen.CheckType[api.Missing](t, "protocol-missing")
	frozen.CheckType[api.DrainReport](t, "protocol-drain-report")
	frozen.CheckType[api.ErrorDetail](t, "protocol-error")
	frozen.CheckValues(t, "protocol-constants", map[string]any{
		"Version":               api.Version,
		"IdentityVersion":       api.IdentityVersion,
		"PlanSchemaVersion":     api.PlanSchemaVersion,
		"RouteHealth":           api.RouteHealth,
		"RouteReady":            api.RouteReady,
		"RouteState":            api.RouteState,
		"RouteApply":            api.RouteApply,
		"RouteEpoch":            api.RouteEpoch,
		"RouteDrain":            api.RouteDrain,
		"RouteEndpoints":        api.RouteEndpoints,
		"QueryVerify":           api.QueryVerify,
		"QuerySpread":           api.QuerySpread,
		"QueryMaxAge":           api.QueryMaxAge,
		"QueryPlan":             api.QueryPlan,
		"QueryReloadInterval":   api.QueryReloadInterval,
		"HeaderPodUID":          api.HeaderPodUID,
		"HeaderTemplateUID":     api.HeaderTemplateUID,
		"HeaderTemplateName":    api.HeaderTemplateName,
		"HeaderTerm":            api.HeaderTerm,
		"ControllerName":        api.ControllerName,
		"AgentName":             api.AgentName,
		"PartManifest":          api.PartManifest,
		"PartPlan":              api.PartPlan,
		"PartFile":              api.PartFile,
		"ConfigPath":            api.ConfigPath,
		"ModeAuto":              api.ModeAuto,
		"ModeReload":            api.ModeReload,
		"ReasonWrongPod":        api.ReasonWrongPod,
		"ReasonWrongTemplate":   api.ReasonWrongTemplate,
		"ReasonStaleEpoch":      api.ReasonStaleEpoch,
		"ReasonEpochJump":       api.ReasonEpochJump,
		"ReasonTokenReused":     api.ReasonTokenReused,
		"ReasonPhaseMismatch":   api.ReasonPhaseMismatch,
		"ReasonPrevMismatch":    api.ReasonPrevMismatch,
		"ReasonUnknownBaseline": api.ReasonUnknownBaseline,
		"StageStartup":          api.StageStartup,
		"StageRequest":          api.StageRequest,
		"StageManifest":         api.StageManifest,
		"StageParts":            api.StageParts,
		"StageState":            api.StageState,
		"StageFiles":            api.StageFiles,
		"StageIdentity":         api.StageIdentity,
		"StageBusy":             api.StageBusy,
		"StageStopping":         api.StageStopping,
		"StageProbe":            api.StageProbe,
		"StageTraffic":          api.StageTraffic,
		"ProtocolTCP":           api.ProtocolTCP,
		"ProtocolHTTP":          api.ProtocolHTTP,
		"ProtocolHTTPS":         api.ProtocolHTTPS,
		"PhaseBootstrap":        api.PhaseBootstrap,
		"PhaseConfigured":       api.PhaseConfigured,
		"PhaseDisowned":         api.PhaseDisowned,
		"WorkerOwned":           api.WorkerOwned,
		"WorkerForeign":         api.WorkerForeign,
		"WorkerAbsent":          api.WorkerAbsent,
		"MasterResponsive":      api.MasterResponsive,
		"MasterUnresponsive":    api.MasterUnresponsive,
		"MasterAbsent":          api.MasterAbsent,
		"OutcomeReload":         api.OutcomeReload,
		"OutcomeScheduled":      api.OutcomeScheduled,
		"OutcomeRuntime":        api.OutcomeRuntime,
		"OutcomeFileOnly":       api.OutcomeFileOnly,
		"OutcomeNoop":           api.OutcomeNoop,
		"OutcomeRejected":       api.OutcomeRejected,
		"StageReload":           api.StageReload,
		"StageUnresolved":       api.StageUnresolved,
		"StageFenced":           api.StageFenced,
		"StageEndpoints":        api.StageEndpoints,
		"EncodingDiff":          api.EncodingDiff,

		"OpServerAddress": runtimeops.OpServerAddress,
		"OpServerWeight":  runtimeops.OpServerWeight,
		"OpServerState":   runtimeops.OpServerState,
		"OpServerAdd":     runtimeops.OpServerAdd,
		"OpServerDelete":  runtimeops.OpServerDelete,
		"OpBackendAdd":    runtimeops.OpBackendAdd,
		"OpBackendDelete": runtimeops.OpBackendDelete,
		"OpMapSet":        runtimeops.OpMapSet,
		"OpMapAdd":        runtimeops.OpMapAdd,
		"OpMapDelete":     runtimeops.OpMapDelete,
		"OpMapReplace":    runtimeops.OpMapReplace,
		"OpMapMerge":      runtimeops.OpMapMerge,
		"OpCertReplace":   runtimeops.OpCertReplace,
		"OpCertAdd":       runtimeops.OpCertAdd,
		"OpCertDelete":    runtimeops.OpCertDelete,
		"OpCRTListUpdate": runtimeops.OpCRTListUpdate,
		"OpCAAdd":         runtimeops.OpCAAdd,
		"OpCADelete":      runtimeops.OpCADelete,
		"FileConfig":      plan.FileConfig,
		"FileMap":         plan.FileMap,
		"FileCert":        plan.FileCert,
		"FileCA":          plan.FileCA,
		"FileCRTList":     plan.FileCRTList,
		"FileGeneral":     plan.FileGeneral,
	})
}
