//go:build integration

package outages

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// changeLogComponent has the log's namespace and the API server's permissions in it. Only the upgrade test installs them.
const changeLogComponent = "../../../manifests/components/change-log"

// withChangeLog adds the flag of that component to the API server's Deployment.
func withChangeLog(t *testing.T, deployment string) string {
	t.Helper()
	var d appsv1.Deployment
	must(t, yaml.Unmarshal([]byte(deployment), &d))
	server := &d.Spec.Template.Spec.Containers[0]
	server.Args = append(server.Args, "--change-log-namespace=holdfast-log")

	text, err := yaml.Marshal(d)
	must(t, err)
	return string(text)
}

// awaitRecordOfThisRelease returns the name of a record whose content has the kind of template, which the previous release omits.
func (s *scenario) awaitRecordOfThisRelease() (name string) {
	s.t.Helper()
	const records = "/apis/" + views.GroupName + "/v1alpha1/namespaces/" + fleetNamespace + "/changerecords"
	s.await("this release has recorded content", func(ctx context.Context) error {
		text, err := owncluster.Output(kubectlCommand(ctx, "get", "--raw", records))
		var list views.ChangeRecordList
		if err := errors.Join(err, json.Unmarshal([]byte(text), &list)); err != nil {
			return err
		}

		for _, r := range slices.Backward(list.Items) {
			if r.Status.Content == nil {
				continue
			}

			raw, err := owncluster.Output(kubectlCommand(ctx, "get", "--raw", records+"/"+r.Name+"/content"))
			if err != nil {
				return err
			}

			content, err := record.DecodeContent([]byte(raw), r.Status.Content.Digest)
			if err != nil || content.Template != "" {
				name = r.Name
				return err
			}
		}
		return errors.New("no content has the kind of template")
	})
	return name
}

// expectPreviousReleaseVerifiesLog has the previous release's plugin verify the whole log, and read the content of a record.
func (s *scenario) expectPreviousReleaseVerifiesLog(recordName string) {
	s.t.Helper()
	s.await("the previous release verifies the change log", func(ctx context.Context) error {
		plugin := func(args ...string) (string, error) {
			return owncluster.Output(owncluster.Command(ctx, "previous/kubectl-retained", append(args, "--namespace="+fleetNamespace)...))
		}
		if report, err := plugin("history", "--verify"); err != nil {
			return errors.Join(err, errors.New(report))
		}

		configuration, err := plugin("config", "--at="+recordName)
		if err == nil && !strings.Contains(configuration, "frontend") {
			return errors.New("the recorded configuration has no frontend")
		}
		return err
	})
}
