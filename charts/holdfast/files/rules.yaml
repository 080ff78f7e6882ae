apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: holdfast
  namespace: holdfast-system
spec:
  groups:
  - name: holdfast
    rules:
    # Leader metrics use max_over_time, because a new leader reports nothing during its first
    # seconds and would reset the alert.
    - alert: HAProxyNothingRendered
      expr: max by (namespace) (max_over_time(holdfast_controller_render_blocked[3m])) == 1
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: No configuration can be rendered for the proxies in {{ $labels.namespace }}
        description: 'The proxies keep their current configuration and receive no route or endpoint changes. For the cause, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynothingrendered
    # The leader counts once a minute, and only while it cannot render.
    - alert: HAProxyServingStaleEndpoints
      expr: max by (namespace) (max_over_time(holdfast_controller_stale_endpoints[2m])) > 0
      for: 3m
      labels:
        severity: critical
      annotations:
        summary: The proxies in {{ $labels.namespace }} serve {{ $value }} addresses that are no longer endpoints
        description: 'No configuration can be rendered, so requests can go to addresses that are unused or belong to other pods. For the cause, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyservingstaleendpoints
    # HAProxyInputsQuarantined covers objects that keep an earlier revision.
    - alert: HAProxyUsingLastKnownGood
      expr: max by (namespace, input) (max_over_time(holdfast_controller_using_last_known_good{input!="object"}[3m])) == 1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The proxies in {{ $labels.namespace }} use the last known good {{ $labels.input }}
        description: 'The newest revision is invalid or unavailable. Routes and endpoints are still updated. For the cause, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyusinglastknowngood
    # HAPTIC exports the same metric and has its own alert. The second condition limits this one
    # to Holdfast's controllers. There is no max_over_time, because a brief recovery would then
    # fire the alert.
    - alert: HAProxyRetainedConfigurationActive
      expr: |-
        max by (namespace) (haptic_retained_config_active) == 1
        and max by (namespace) (holdfast_controller_leading) == 1
      for: 2m
      labels:
        severity: warning
      annotations:
        summary: Replacement proxies in {{ $labels.namespace }} start from a retained checkpoint
        description: Rendering has failed, and no new output has reached all proxies since. Check the conditions of the HAProxyTemplateConfig and fix its inputs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedconfigurationactive
    # Also fires when the result has been unknown for that long.
    - alert: HAProxyRecoveryNotReady
      expr: |-
        max by (namespace) (max_over_time(holdfast_controller_leading[3m])) == 1
        unless max by (namespace) (max_over_time(holdfast_recovery_ready[3m])) == 1
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: Replacement proxies in {{ $labels.namespace }} might not start if rendering failed now
        description: 'The recovery rehearsal failed or has no result. For the cause and the fix, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyrecoverynotready
    - alert: HAProxyPodsRefuseOutput
      expr: max by (namespace) (max_over_time(holdfast_controller_failing_pods[3m])) > 0
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: '{{ $value }} proxies in {{ $labels.namespace }} cannot apply the current configuration'
        description: 'These pods keep their previous configuration. DeploymentFailed events on the template show the error of each pod.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxypodsrefuseoutput
    # This alert and HAProxyDeploymentIntentWithoutCheckpoint are suppressed while one of HAPTIC's
    # alerts reports their cause. Some HAPTIC releases omit the namespace label.
    - alert: HAProxyRetainedConfigurationUnusable
      expr: |-
        max by (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Recoverable", status="False"}) == 1
        unless on (template_namespace) label_replace(ALERTS{alertname=~"HAProxyControllerNoLeader|HAProxyControllerDeploymentFailures", alertstate="firing"},
          "template_namespace", "$1", "namespace", "(.+)")
        unless on () ALERTS{alertname="HAProxyControllerNoLeader", alertstate="firing", namespace=""}
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: Replacement proxies of {{ $labels.template_namespace }}/{{ $labels.template }} would not start if rendering failed now
        description: 'For the cause and the fix, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedconfigurationunusable
    - alert: HAProxyRetainedCheckpointsNotLoadable
      expr: max by (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Loadable", status="False"}) == 1
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: The running HAPTIC release cannot load the checkpoints of {{ $labels.template_namespace }}/{{ $labels.template }}
        description: HAPTIC cannot recover until the running release has written every retained checkpoint. This usually follows an upgrade. To fix it, make HAPTIC deploy two different configurations.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedcheckpointsnotloadable
    - alert: HAProxyDeploymentIntentWithoutCheckpoint
      expr: |-
        max by (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Checkpointed", status="False"}) == 1
        unless on (template_namespace) label_replace(ALERTS{alertname=~"HAProxyControllerNoLeader|HAProxyControllerDeploymentFailures", alertstate="firing"},
          "template_namespace", "$1", "namespace", "(.+)")
        unless on () ALERTS{alertname="HAProxyControllerNoLeader", alertstate="firing", namespace=""}
      for: 30m
      labels:
        severity: warning
      annotations:
        summary: The intent of {{ $labels.template_namespace }}/{{ $labels.template }} has no checkpoint
        description: Either no pod acknowledged the intended output, or the checkpoint cannot be stored. Check the Retained condition and the events of the template.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxydeploymentintentwithoutcheckpoint
    - alert: HAProxyRetainedCheckpointDamaged
      expr: max without (instance, pod) (holdfast_apiserver_checkpoints{state="Damaged"}) > 0
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: '{{ $value }} retained checkpoints fail verification'
        description: 'Stored objects were modified or deleted. A leader that can render repairs the current checkpoint. To list the objects, run: kubectl retained verify -A'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedcheckpointdamaged
    - alert: HAProxyRetainedCheckpointChanged
      expr: sum by (namespace) (increase(holdfast_controller_checkpoints_damaged_total[1h])) > 0
      labels:
        severity: warning
      annotations:
        summary: Another client changed a retained checkpoint in {{ $labels.namespace }} within the last hour
        description: The leader repairs the checkpoint. A CheckpointDamaged event on the template names the modified object and the client that last wrote it.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedcheckpointchanged
    - alert: HAProxyControllerWithoutLeader
      expr: max by (namespace) (holdfast_controller_leading) == 0
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: No controller is the leader in {{ $labels.namespace }}
        description: Nothing is rendered, deployed or recovered. Create the HAProxyTemplateConfig if it is missing. Otherwise check its events and the controller logs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollerwithoutleader
    # Applies only to namespaces that have Holdfast agents or recently had controllers, so it
    # stays silent in audit mode.
    - alert: HAProxyControllerGone
      expr: |-
        (count by (namespace) (holdfast_agent_identity_remaining_seconds)
          or count by (namespace) (max_over_time(holdfast_controller_leading[1h])))
        unless count by (namespace) (holdfast_controller_leading)
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: No controller of {{ $labels.namespace }} is scraped
        description: Either no controller is running or Prometheus cannot reach the controllers.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollergone
    - alert: HAProxyInputsStale
      expr: max by (namespace, resource) (holdfast_controller_stale_inputs and on (namespace, pod) holdfast_controller_leading == 1) == 1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Changes of {{ $labels.resource }} do not reach the proxies of {{ $labels.namespace }}
        description: The controller has been unable to list this watched resource for minutes and renders from its cache. The controller log shows the error.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyinputsstale
    - alert: HAProxyInputsQuarantined
      expr: max by (namespace, resource) (holdfast_controller_quarantined_inputs) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} {{ $labels.resource }} are quarantined by the fleet in {{ $labels.namespace }}'
        description: 'A template or HAProxy refuses them; everything else is served. kubectl retained status -n {{ $labels.namespace }} names them, and an event InputQuarantined on each one has the cause.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyinputsquarantined
    - alert: HAProxyFleetNearlyFull
      expr: max by (namespace) (holdfast_controller_capacity_used_ratio) > 0.8
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'The proxies of {{ $labels.namespace }} use {{ $value | humanizePercentage }} of their capacity'
        description: 'From 90%, new routes are refused, those of the largest namespace first. The CapacityAvailable condition of the template shows the usage. Delete unused routes, set namespaceLimits, or add a second fleet.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetnearlyfull
    - alert: HAProxyEndpointsOmitted
      expr: max by (namespace) (holdfast_controller_omitted_endpoints) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} endpoints get no requests from the proxies of {{ $labels.namespace }}'
        description: Their namespace exceeds its limit, or the fleet is full. Every backend keeps at least one endpoint. An EndpointsLimited event on each affected Ingress has the cause.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyendpointsomitted
    - alert: HAProxyRetainedViewNotReady
      expr: max(holdfast_apiserver_ready) == 0 or absent(holdfast_apiserver_ready) or max(holdfast_apiserver_active) == 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The Holdfast API server is not serving
        description: The API server is not running, has no active replica, or has not finished its initial verification. Recovery does not depend on it, and kubectl retained status still works.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedviewnotready
    - alert: HAProxyRetainedViewStale
      expr: max by (kind, stream_namespace) (time() - holdfast_apiserver_stream_failing_since_timestamp_seconds) > 60
      for: 4m
      labels:
        severity: warning
      annotations:
        summary: The Holdfast API server cannot watch {{ $labels.kind }} objects
        description: The API server returns 503 instead of stale data. Its log shows the cause, usually a missing RBAC permission. Recovery does not depend on it, and kubectl retained status still works.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedviewstale
    # Certificates are renewed when a third of their lifetime is left, so at seven days renewal is
    # long overdue.
    - alert: HAProxyRetainedViewCertificateExpires
      expr: min(holdfast_apiserver_serving_certificate_remaining_seconds) / 86400 < 7
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: The serving certificate of the aggregated API expires in {{ $value | printf "%.1f" }} days
        description: Renewal is overdue. After the certificate expires, the views are unavailable and namespace deletion stalls. Recovery does not depend on it.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedviewcertificateexpires
    - alert: HAProxyFleetIdentityExpires
      expr: min by (namespace, pod) (holdfast_agent_identity_remaining_seconds or holdfast_controller_identity_remaining_seconds) / 86400 < 7
      for: 1h
      labels:
        severity: critical
      annotations:
        summary: The certificate of {{ $labels.pod }} in {{ $labels.namespace }} expires in {{ $value | printf "%.1f" }} days
        description: Renewal is overdue. After the certificate expires, controllers cannot connect to agents, proxies receive no changes, and new proxies stay NotReady.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetidentityexpires
    - alert: HAProxyCertificateIssuerFails
      expr: time() - holdfast_issuer_last_success_timestamp_seconds > 3600
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: A certificate issuer has been failing for an hour
        description: The readiness endpoint and the log of the issuer show the cause. A new installation cannot start without certificates. An existing one keeps working, because certificates are renewed a month before they expire.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycertificateissuerfails
