version: "2"
run:
  build-tags: [integration]
  timeout: 30m
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  # errcheck, govet, ineffassign, staticcheck and unused.
  default: standard
  enable: [bodyclose, depguard, gosec, misspell]
  exclusions:
    # Do not require checking the errors of Close, Flush, fmt.Fprint and os.Remove.
    presets: [std-error-handling]
    rules:
    # These linters check only product code.
    - linters: [bodyclose, gosec]
      path: ^(hack|test)/|_test\.go$
    # These rules report mostly correct code: names such as "Secret" (G101), what errcheck covers (G104), every integer
    # conversion (G115), stored cancel functions (G118), programs and paths from flags (G204, G304, G703), the modes of
    # directories and sockets (G302), and jitter (G404).
    - linters: [gosec]
      text: ^G(101|104|115|118|204|302|304|404|703)
    # These files deliberately use unsafe (G103), embed a style sheet (G203), or accept any certificate of a pod (G402).
    - linters: [gosec]
      text: ^G(103|203|402)
      path: (checkpoint/zerocopy|status/page|agent/server/probe|auth/server/external)\.go$
    # The callers of these functions close the whole connection.
    - linters: [bodyclose]
      source: websocket\.Dial|http\.ReadResponse
    # Tests use these typos as input.
    - linters: [misspell]
      text: '`(strat|balanse)`'
      path: _test\.go$
  settings:
    staticcheck:
      # The default checks, without the optional quick fixes.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    # The import rules of ARCHITECTURE.md.
    depguard:
      rules:
        # Pure packages decide but never act. They have no API client, log or subprocess.
        pure:
          list-mode: lax
          files:
          - "**/internal/stored/plan/*.go"
          - "**/internal/stored/pack/*.go"
          - "**/internal/stored/delta/*.go"
          - "**/internal/stored/checkpoint/*.go"
          - "**/internal/stored/fencing/*.go"
          - "**/internal/proxy/agent/api/*.go"
          - "**/internal/proxy/agent/fence/*.go"
          - "**/internal/proxy/agent/runtimeops/*.go"
          - "**/internal/endpoints/*.go"
          - "**/internal/endpoints/addresses/*.go"
          - "**/internal/haproxy/inherit/*.go"
          - "**/internal/haproxy/syntax/*.go"
          - "**/internal/haproxy/redact/*.go"
          - "**/internal/stored/selection/*.go"
          - "**/internal/views/inventory/*.go"
          - "**/internal/views/served/*.go"
          - "**/internal/routes/**"
          - "**/internal/stored/fleetmode/*.go"
          - "**/internal/stored/fleetstatus/*.go"
          - "**/internal/stored/unreachable/*.go"
          - "**/internal/inspect/**"
          - "**/internal/changelog/record/*.go"
          - "**/internal/apiserver/teamhistory/*.go"
          - "**/pkg/controller/queue/*.go"
          - "!$test"
          allow:
          - k8s.io/client-go/util/cert
          - k8s.io/client-go/util/keyutil
          deny:
          - {pkg: k8s.io/client-go, desc: pure packages must not perform I/O}
          - {pkg: k8s.io/apiserver, desc: pure packages must not perform I/O}
          - {pkg: k8s.io/klog, desc: pure packages must not perform I/O}
          - {pkg: net/http/httputil, desc: pure packages must not perform I/O}
          - {pkg: os/exec, desc: pure packages must not perform I/O}
        # The prediction of "preview" is pure, although its package also reads and prints.
        pure-preview:
          list-mode: lax
          files:
          - "**/internal/cli/commands/preview/*.go"
          - "!**/internal/cli/commands/preview/{cluster,files,print,settings}.go"
          - "!$test"
          deny:
          - {pkg: k8s.io/client-go, desc: the prediction must not perform I/O}
          - {pkg: k8s.io/klog, desc: the prediction must not perform I/O}
          - {pkg: os, desc: the prediction must not perform I/O}
          - {pkg: github.com/holdfast-project/holdfast/internal/cli, desc: the prediction must not perform I/O}
        # The stored format does not depend on Kubernetes libraries.
        stored-format:
          list-mode: lax
          files:
          - "**/internal/stored/plan/*.go"
          - "**/internal/stored/pack/*.go"
          - "**/internal/stored/checkpoint/*.go"
          - "!$test"
          deny:
          - {pkg: k8s.io/, desc: convert Kubernetes objects in internal/stored/convert}
          - {pkg: sigs.k8s.io/, desc: convert Kubernetes objects in internal/stored/convert}
        # One rule for each group in internal. The group's doc.go explains it. A group imports only those before it:
        # util, stored, endpoints, haproxy, routes, inspect, changelog, render, proxy, views, apiserver, issuer, cli.
        group-stored:
          list-mode: lax
          files: ["**/internal/stored/**", "**/pkg/apis/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/stored/doc.go}
        group-haproxy:
          list-mode: lax
          files: ["**/internal/haproxy/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/haproxy/
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/haproxy/doc.go}
        group-endpoints:
          list-mode: lax
          files: ["**/internal/endpoints/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints
          - github.com/holdfast-project/holdfast/internal/stored/plan
          - github.com/holdfast-project/holdfast/internal/stored/unreachable
          - github.com/holdfast-project/holdfast/internal/util/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/endpoints/doc.go}
        group-routes:
          list-mode: lax
          files: ["**/internal/routes/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/endpoints/addresses
          - github.com/holdfast-project/holdfast/internal/haproxy/syntax
          - github.com/holdfast-project/holdfast/internal/routes
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/routes/doc.go}
        group-inspect:
          list-mode: lax
          files: ["**/internal/inspect/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/haproxy/syntax
          - github.com/holdfast-project/holdfast/internal/inspect/
          - github.com/holdfast-project/holdfast/internal/routes/
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/inspect/doc.go}
        group-changelog:
          list-mode: lax
          files: ["**/internal/changelog/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/changelog/
          - github.com/holdfast-project/holdfast/internal/inspect/
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/changelog/doc.go}
        group-render:
          list-mode: lax
          files: ["**/internal/render/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/endpoints/addresses
          - github.com/holdfast-project/holdfast/internal/haproxy/
          - github.com/holdfast-project/holdfast/internal/inspect/
          - github.com/holdfast-project/holdfast/internal/routes
          - github.com/holdfast-project/holdfast/internal/render
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/render/doc.go}
        group-proxy:
          list-mode: lax
          files: ["**/internal/proxy/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints
          - github.com/holdfast-project/holdfast/internal/haproxy/syntax
          - github.com/holdfast-project/holdfast/internal/routes/policy
          - github.com/holdfast-project/holdfast/internal/routes/rows
          - github.com/holdfast-project/holdfast/internal/proxy/
          - github.com/holdfast-project/holdfast/internal/stored/plan
          - github.com/holdfast-project/holdfast/internal/stored/unreachable
          - github.com/holdfast-project/holdfast/internal/util/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/proxy/doc.go}
          - {pkg: k8s.io/client-go/kubernetes, desc: proxy pods have no access to the Kubernetes API}
        group-views:
          list-mode: lax
          files: ["**/internal/views/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/haproxy/syntax
          - github.com/holdfast-project/holdfast/internal/inspect/
          - github.com/holdfast-project/holdfast/internal/routes
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/internal/views/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/views/doc.go}
        group-apiserver:
          list-mode: lax
          files: ["**/internal/apiserver/**", "**/pkg/registry/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/generated/
          - github.com/holdfast-project/holdfast/internal/apiserver
          - github.com/holdfast-project/holdfast/internal/changelog/
          - github.com/holdfast-project/holdfast/internal/inspect/
          - github.com/holdfast-project/holdfast/internal/routes
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/internal/views/
          - github.com/holdfast-project/holdfast/pkg/apis/
          - github.com/holdfast-project/holdfast/pkg/registry
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/apiserver/doc.go}
        group-cli:
          list-mode: lax
          files: ["**/internal/cli/**", "!$test", "!**/hack/**"]
          allow:
          - github.com/holdfast-project/holdfast/generated/
          - github.com/holdfast-project/holdfast/internal/changelog/
          - github.com/holdfast-project/holdfast/internal/cli
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/haproxy/
          - github.com/holdfast-project/holdfast/internal/inspect/
          - github.com/holdfast-project/holdfast/internal/routes
          - github.com/holdfast-project/holdfast/internal/render$
          - github.com/holdfast-project/holdfast/internal/render/httpsource
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/internal/views/
          - github.com/holdfast-project/holdfast/library/
          - github.com/holdfast-project/holdfast/pkg/apis/
          - github.com/holdfast-project/holdfast/pkg/registry/
          - github.com/holdfast-project/holdfast/manifests$
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/cli/doc.go}
        group-issuer:
          list-mode: lax
          files: ["**/internal/issuer/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/stored/
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/issuer/doc.go}
        group-util:
          list-mode: lax
          files: ["**/internal/util/**", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/util/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: see internal/util/doc.go}
        # One package of the plugin runs templates.
        cli-renderer:
          list-mode: lax
          files: ["**/internal/cli/**", "**/cmd/kubectl-retained/**", "!**/internal/cli/commands/dryrun/**", "!$test", "!**/hack/**"]
          deny:
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: only internal/cli/commands/dryrun may render}
        # Neither a command nor the code that the commands share imports a command.
        cli-commands:
          list-mode: lax
          files: ["**/internal/cli/**", "!$test", "!**/hack/**"]
          deny:
          - {pkg: github.com/holdfast-project/holdfast/internal/cli/commands, desc: move shared code out of the folder commands}
        # Only the process and its terms combine the steps of the controller.
        controller-parts:
          list-mode: lax
          files:
          - "**/pkg/controller/election/*.go"
          - "**/pkg/controller/fleet/*.go"
          - "**/pkg/controller/publish/*.go"
          - "**/pkg/controller/health/*.go"
          - "!$test"
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/views, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/apiserver, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/cli, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/proxy/agent/server, desc: pass it in from package controller}
        # What the terms share depends on no kind of term.
        controller-shared:
          list-mode: lax
          files: ["**/pkg/controller/replica/*.go", "**/pkg/controller/status/*.go", "**/pkg/controller/pin/*.go", "**/pkg/controller/describe/*.go", "!$test"]
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller/leader, desc: pass it in from the term}
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller/recoveryonly, desc: pass it in from the term}
          - {pkg: github.com/holdfast-project/holdfast/internal/views, desc: pass it in from the term}
          - {pkg: github.com/holdfast-project/holdfast/internal/apiserver, desc: pass it in from the term}
          - {pkg: github.com/holdfast-project/holdfast/internal/cli, desc: pass it in from the term}
          - {pkg: github.com/holdfast-project/holdfast/internal/proxy/agent/server, desc: pass it in from the term}
        recoveryonly:
          list-mode: lax
          files: ["**/pkg/controller/recoveryonly/*.go", "!$test"]
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller/leader, desc: move shared code to package replica}
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller/build, desc: the recovery controller never renders}
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller/queue, desc: the recovery controller never renders}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: the recovery controller never renders}
        recovery:
          list-mode: lax
          files: ["**/pkg/controller/recovery/*.go", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/pkg/controller/fleet
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: recovery must work while rendering fails}
        # Test helpers stay out of the binaries.
        product:
          list-mode: lax
          files:
          - "**/cmd/**"
          - "**/pkg/**"
          - "**/internal/**"
          - "!$test"
          deny:
          - {pkg: github.com/holdfast-project/holdfast/test/, desc: test code must not be imported by product code}
