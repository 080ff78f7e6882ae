//go:build integration

package gateway

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/gateway-api/conformance"
	reportv1 "sigs.k8s.io/gateway-api/conformance/apis/v1"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
	"sigs.k8s.io/gateway-api/pkg/features"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const repository = "https://github.com/holdfast-project/holdfast"

func TestConformance(t *testing.T) {
	if !enterCluster(t) {
		return
	}

	const report = outputDir + "report.yaml"
	must(t, os.RemoveAll(report))
	installCRDs(t)
	installFleets(t)

	options := conformance.DefaultOptions(t)
	options.GatewayClassName = class
	options.ConformanceProfiles = []suite.ConformanceProfileName{
		suite.GatewayHTTPConformanceProfileName, suite.GatewayGRPCConformanceProfileName, suite.GatewayTLSConformanceProfileName,
	}
	options.ManifestFS = []fs.FS{withCommands(t, conformance.Manifests)}
	options.DisableParallelTests = true
	options.CleanupBaseResources = false // they are deleted with the cluster
	options.ReportOutputPath = report
	options.Implementation = reportv1.Implementation{
		Organization: "holdfast-project", Project: "holdfast", URL: repository, Contact: []string{repository + "/issues"},
		Version: options.Implementation.Version,
	}

	want := map[string]reportv1.Statistics{"GATEWAY-HTTP core": {Passed: 36}, "GATEWAY-GRPC core": {Passed: 14}, "GATEWAY-TLS core": {Passed: 19}}
	if effort.Current() < effort.Nightly {
		// The profiles add their core features. Without a list, the suite reads it from the GatewayClass.
		options.SupportedFeatures = []features.FeatureName{features.SupportGateway}
	} else {
		want["GATEWAY-HTTP extended"] = reportv1.Statistics{Passed: 37}
		want["GATEWAY-GRPC extended"] = reportv1.Statistics{Passed: 7}
		want["GATEWAY-TLS extended"] = reportv1.Statistics{Passed: 8}
	}

	// The suite writes its report when this subtest ends.
	t.Run("Suite", func(t *testing.T) { conformance.RunConformanceWithOptions(t, options) })
	if diff := cmp.Diff(want, statisticsOf(t, report)); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
}

// installFleets installs a release for each entry of fleets.yaml. The first has the API server and the GatewayClass.
func installFleets(t *testing.T) {
	t.Helper()
	var fleets []struct {
		Name        string
		Gateways    []string
		Passthrough bool
	}
	readYAML(t, "testdata/fleets.yaml", &fleets)

	const prefix = suite.InfrastructureNamespace + "/"
	for i, fleet := range fleets {
		saveLog(t, fleet.Name)
		must(t, helm(t, fleet.Name,
			fmt.Sprintf("apiserver.enabled=%[1]t,gatewayAPI.createClass=%[1]t", i == 0),
			"gatewayAPI.enabled=true",
			"ingress.className="+fleet.Name,
			"spec.ingress.gatewayAPI.class="+class,
			"spec.ingress.gatewayAPI.gateways={"+prefix+strings.Join(fleet.Gateways, ","+prefix)+"}",
			fmt.Sprintf("spec.ingress.gatewayAPI.passthrough=%[1]t,spec.ingress.gatewayAPI.exclusive=%[1]t", fleet.Passthrough),
			"setupJob.waitSeconds=0", // the fleets start together
		))
	}

	for _, fleet := range fleets {
		forwardService(t, fleet.Name)
	}
	await(t, "condition=Ready", "haproxytemplateconfigs", "--all", "--all-namespaces")
	await(t, "condition=Accepted", "gatewayclass/"+class)
}

var (
	echoImage = regexp.MustCompile(`(?m)^( +)image: \S+/echo-basic:\S+$`)
	dnsImage  = regexp.MustCompile(`(?m)^( +)image: \S+/coredns:\S+$`)
	podName   = regexp.MustCompile(`(?m)^( +)- name: POD_NAME$`)
)

// withCommands adds a command and POD_IP to the containers. CoreDNS must be Ready, but only the tests of UDP use it.
func withCommands(t *testing.T, manifests fs.FS) fs.FS {
	t.Helper()
	result := fstest.MapFS{}
	must(t, fs.WalkDir(manifests, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(manifests, path)
		must(t, err)

		text = echoImage.ReplaceAll(text, []byte("$0\n${1}command: [own-network, echo-basic]"))
		text = podName.ReplaceAll(text, []byte("${1}- {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}\n$0"))
		text = dnsImage.ReplaceAll(text, []byte("$0\n${1}command: [sh, -c, exec sleep infinity]"))
		result[path] = &fstest.MapFile{Data: text}
		return nil
	}))
	return result
}

func statisticsOf(t *testing.T, path string) map[string]reportv1.Statistics {
	t.Helper()
	var report reportv1.ConformanceReport
	readYAML(t, path, &report)

	all := map[string]reportv1.Statistics{}
	for _, profile := range report.ProfileReports {
		all[profile.Name+" core"] = profile.Core.Statistics
		if profile.Extended != nil {
			all[profile.Name+" extended"] = profile.Extended.Statistics
		}
	}
	return all
}

func readYAML(t *testing.T, path string, into any) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	must(t, yaml.Unmarshal(text, into))
}
