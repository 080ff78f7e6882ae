package controlplane

import (
	"fmt"
	"os"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

// auditPolicy logs the metadata of every write request, including rejected ones. It omits reads
// and the constant writes of the cluster's own components.
const auditPolicy = `apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: None
  verbs: [get, list, watch]
- level: None
  users: ["system:apiserver", "system:kube-controller-manager"]
- level: None
  userGroups: ["system:nodes"]
- level: Metadata
`

// Limits of the audit log: the size of a file in MiB and the number of rotated files.
const (
	auditMegabytes = "100"
	auditOldFiles  = "1"
)

// auditFlags writes the audit policy and returns the flags that enable it. Blocking mode makes
// kube-apiserver log a request before responding, so a test can find the entry as soon as it has
// the response.
func auditFlags(dir state.Dir) ([]string, error) {
	policy := dir.Path("run", "audit-policy.yaml")
	if err := os.WriteFile(policy, []byte(auditPolicy), 0o600); err != nil {
		return nil, fmt.Errorf("writing the audit policy: %w", err)
	}
	return []string{
		"--audit-policy-file=" + policy,
		"--audit-log-path=" + dir.Log("audit"),
		"--audit-log-mode=blocking",
		"--audit-log-maxsize=" + auditMegabytes,
		"--audit-log-maxbackup=" + auditOldFiles,
	}, nil
}
