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
  enable: [depguard]
  exclusions:
    # Do not require checking the errors of Close, Flush, fmt.Fprint and os.Remove.
    presets: [std-error-handling]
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
          - "**/internal/plan/*.go"
          - "**/internal/checkpoint/*.go"
          - "**/internal/fencing/*.go"
          - "**/internal/agent/api/*.go"
          - "**/internal/auth/policy/*.go"
          - "**/internal/endpoints/*.go"
          - "**/internal/endpoints/addresses/*.go"
          - "**/internal/haproxyline/*.go"
          - "**/internal/redact/*.go"
          - "**/internal/selection/*.go"
          - "**/internal/views/inventory/*.go"
          - "**/internal/views/served/*.go"
          - "**/internal/ingress/**"
          - "**/internal/preview/*.go"
          - "**/internal/routing/*.go"
          - "**/internal/fleetstatus/*.go"
          - "**/internal/changelog/*.go"
          - "**/pkg/controller/core/*.go"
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
        # The stored format does not depend on Kubernetes libraries.
        stored-format:
          list-mode: lax
          files:
          - "**/internal/plan/*.go"
          - "**/internal/checkpoint/*.go"
          - "!$test"
          deny:
          - {pkg: k8s.io/, desc: convert Kubernetes objects in internal/convert}
          - {pkg: sigs.k8s.io/, desc: convert Kubernetes objects in internal/convert}
        # The core packages are the bottom layer.
        core:
          list-mode: lax
          files:
          - "**/internal/plan/**"
          - "**/internal/checkpoint/**"
          - "**/internal/fencing/**"
          - "**/internal/agent/api/**"
          - "**/internal/convert/**"
          - "**/internal/selection/**"
          - "**/internal/util/**"
          - "**/pkg/apis/**"
          - "!$test"
          allow:
          - github.com/holdfast-project/holdfast/internal/plan
          - github.com/holdfast-project/holdfast/internal/checkpoint
          - github.com/holdfast-project/holdfast/internal/endpoints$
          - github.com/holdfast-project/holdfast/internal/fencing
          - github.com/holdfast-project/holdfast/internal/convert
          - github.com/holdfast-project/holdfast/internal/util/
          - github.com/holdfast-project/holdfast/pkg/apis/
          deny:
          - {pkg: github.com/holdfast-project/holdfast/, desc: core packages import only other core packages}
        # The read side never links the code that writes or deploys.
        views:
          list-mode: lax
          files:
          - "**/internal/views/**"
          - "**/internal/apiserver/**"
          - "**/internal/cli/**"
          - "**/pkg/registry/**"
          - "!$test"
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller, desc: views are computed from stored objects only}
          - {pkg: github.com/holdfast-project/holdfast/internal/agent, desc: views are computed from stored objects only}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: views are computed from stored objects only}
          - {pkg: github.com/holdfast-project/holdfast/internal/watches, desc: views are computed from stored objects only}
          - {pkg: github.com/holdfast-project/holdfast/internal/issuer, desc: views are computed from stored objects only}
        # The code that the plugin's commands share imports none of them.
        cli-shared:
          list-mode: lax
          files: ["**/internal/cli/*.go", "**/internal/cli/display/*.go", "**/internal/cli/rawinput/*.go", "!$test"]
          allow:
          - github.com/holdfast-project/holdfast/internal/cli/display
          - github.com/holdfast-project/holdfast/internal/cli/rawinput
          deny:
          - {pkg: github.com/holdfast-project/holdfast/internal/cli, desc: move the code to the command's package}
        # The containers of a proxy pod have no access to the Kubernetes API.
        agent:
          list-mode: lax
          files:
          - "**/internal/agent/**"
          - "**/internal/auth/**"
          - "!$test"
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/, desc: the agent only talks to HAProxy and the controller}
          - {pkg: github.com/holdfast-project/holdfast/generated/, desc: the agent only talks to HAProxy and the controller}
          - {pkg: k8s.io/client-go/kubernetes, desc: the agent only talks to HAProxy and the controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/views, desc: the agent only talks to HAProxy and the controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: the agent only talks to HAProxy and the controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/watches, desc: the agent only talks to HAProxy and the controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/apiserver, desc: the agent only talks to HAProxy and the controller}
        # Only package controller combines the steps of the controller.
        controller-parts:
          list-mode: lax
          files:
          - "**/pkg/controller/election/*.go"
          - "**/pkg/controller/fleet/*.go"
          - "**/pkg/controller/publish/*.go"
          - "**/pkg/controller/status/*.go"
          - "**/internal/render/*.go"
          - "**/internal/httpsource/*.go"
          - "**/internal/haproxycheck/*.go"
          - "**/internal/ingress/**"
          - "!$test"
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/watches, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/httpsource, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/views, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/apiserver, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/cli, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/agent/server, desc: pass it in from package controller}
        recovery:
          list-mode: lax
          files: ["**/pkg/controller/recovery/*.go", "!$test"]
          allow: [github.com/holdfast-project/holdfast/pkg/controller/fleet]
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller, desc: pass it in from package controller}
          - {pkg: github.com/holdfast-project/holdfast/internal/render, desc: recovery must work while rendering fails}
          - {pkg: github.com/holdfast-project/holdfast/internal/watches, desc: recovery must work while rendering fails}
        watches:
          list-mode: lax
          files: ["**/internal/watches/*.go", "!$test"]
          deny:
          - {pkg: github.com/holdfast-project/holdfast/pkg/controller, desc: pass it in from package controller}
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
