apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: holdfast
  namespace: holdfast-system
spec:
  groups:
  - name: holdfast
    rules:
    # Applies only to namespaces that have Holdfast agents or recently had controllers, so it
    # stays silent in audit mode.
    # It suppresses the alerts about its consequences, so it is evaluated first and fires sooner. That
    # also requires the reason NoLeader, so that a failure to scrape the controllers hides nothing.
    - alert: HAProxyControllerGone
      expr: |-
        (count by (namespace) (holdfast_agent_identity_remaining_seconds)
          or count by (namespace) (max_over_time(holdfast_controller_leading[1h])))
        unless count by (namespace) (holdfast_controller_leading)
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: No controller of {{ $labels.namespace }} is scraped
        description: Either no controller is running or Prometheus cannot reach the controllers. Without controllers, no change is deployed. If holdfast-recovery is down too, endpoints are not updated and new proxies cannot start.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollergone
    - alert: HAProxyNoReadyProxy
      expr: max by (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Serving", status="False", reason="NoReadyProxy"})
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: No proxy of {{ $labels.template_namespace }}/{{ $labels.template }} is Ready
        description: 'The fleet serves no requests. For the cause, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynoreadyproxy
    # The second condition ignores a few errors of a site that has almost no traffic.
    - alert: HAProxyIngressFailing
      expr: |-
        sum by (namespace, ingress_namespace, ingress) (rate(holdfast_agent_ingress_requests_total{status_class="5xx", ingress!=""}[5m]))
        / sum by (namespace, ingress_namespace, ingress) (rate(holdfast_agent_ingress_requests_total[5m])) > 0.05
        and sum by (namespace, ingress_namespace, ingress) (increase(holdfast_agent_ingress_requests_total{status_class="5xx"}[5m])) > 4
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ if match ":" $labels.ingress }}Route{{ else }}Ingress{{ end }} {{ $labels.ingress_namespace }}/{{ $labels.ingress }} responds with 5xx'
        description: '{{ $value | humanizePercentage }} of its requests through the fleet in {{ $labels.namespace }} fail.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyingressfailing
    # max_over_time bridges the first minute of new proxies, which have not yet read their routes.
    - alert: HAProxyIngressClosed
      expr: max by (namespace, ingress_namespace, ingress) (max_over_time(holdfast_agent_ingress_closed[2m]))
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ if match ":" $labels.ingress }}Route{{ else }}Ingress{{ end }} {{ $labels.ingress_namespace }}/{{ $labels.ingress }} is closed'
        description: 'The fleet in {{ $labels.namespace }} refuses requests for some or all of its paths. For the cause, run: kubectl describe servedroute -n {{ $labels.ingress_namespace }} {{ $labels.ingress }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyingressclosed
    # A proxy has as many request slots as connections, and either can run out.
    - alert: HAProxyNearlyFull
      expr: |-
        max by (namespace, pod) (holdfast_agent_request_slots_used or haproxy_frontend_current_sessions{proxy="web"})
        / max by (namespace, pod) (haproxy_frontend_limit_sessions{proxy="web"}) >= 0.75
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: Proxy {{ $labels.pod }} in {{ $labels.namespace }} is {{ $value | humanizePercentage }} full
        description: Its request slots or connections are running out. It sheds the requests of the Services that hold the most.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynearlyfull
    - alert: HAProxySheddingRequests
      expr: sum by (namespace, ingress_namespace, ingress_service) (rate(holdfast_agent_ingress_shed_requests_total[5m])) > 0
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: The fleet in {{ $labels.namespace }} sheds requests for {{ with $labels.ingress_service }}Service {{ $labels.ingress_namespace }}/{{ . }}{{ else }}unknown or closed routes{{ end }}
        description: These requests get 503, because too many others are still open. Usually the application hangs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxysheddingrequests
    # The reason is not a label of the alerts, because a change of reason would reset them.
    # max_over_time bridges a change of leader, during which the conditions are Unknown.
    - alert: HAProxyNotServing
      expr: max by (template_namespace, template) (max_over_time(holdfast_apiserver_intent_condition{condition="Serving", status="False", reason!="NoReadyProxy"}[2m]))
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: Ready proxies of {{ $labels.template_namespace }}/{{ $labels.template }} do not run the intended configuration
        description: 'These proxies serve outdated routes or endpoints. For the cause, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynotserving
    # Suppressed while Holdfast's or HAPTIC's alert reports that the namespace has no leader.
    # HAProxyFleetPinned covers a fleet that was stopped on purpose.
    - alert: HAProxyNotRendering
      expr: |-
        max by (template_namespace, template) (max_over_time(holdfast_apiserver_intent_condition{condition="Rendering", status="False", reason!="Pinned"}[2m]))
        unless on (template_namespace) label_replace(ALERTS{alertname=~"HAProxyControllerWithoutLeader|HAProxyControllerNoLeader", alertstate="firing"},
          "template_namespace", "$1", "namespace", "(.+)")
        unless on (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Rendering", reason="NoLeader"}
          and on (template_namespace) label_replace(ALERTS{alertname="HAProxyControllerGone", alertstate="firing"},
            "template_namespace", "$1", "namespace", "(.+)"))
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: Changes do not reach the proxies of {{ $labels.template_namespace }}/{{ $labels.template }}
        description: 'The proxies keep serving, but some or all configuration changes are not deployed. For the cause, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynotrendering
    # NotReported is normal beside HAPTIC.
    - alert: HAProxyVerdictUnknown
      expr: |-
        max by (template_namespace, template) (holdfast_apiserver_intent_condition{condition=~"Ready|Rendering|Serving|Recoverable", status="Unknown", reason!="NotReported"})
        unless on (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Rendering", reason="NoLeader"}
          and on (template_namespace) label_replace(ALERTS{alertname="HAProxyControllerGone", alertstate="firing"},
            "template_namespace", "$1", "namespace", "(.+)"))
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: It is unknown whether {{ $labels.template_namespace }}/{{ $labels.template }} works
        description: 'A condition of the DeploymentIntent is Unknown, so its alert cannot fire. For the cause, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyverdictunknown
    # The alerts above need the API server and the leader's report. This one needs neither.
    - alert: HAProxyFleetNotMonitored
      expr: |-
        max by (namespace) (max_over_time(holdfast_controller_leading[3m])) == 1
        unless on (namespace) label_replace(holdfast_apiserver_intent_condition{condition="Rendering", status!="Unknown"},
          "namespace", "$1", "template_namespace", "(.+)")
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: A controller leads in {{ $labels.namespace }}, but the API server reports no conditions for its fleet
        description: 'An outage of this fleet might cause no other alert. Check the API server, and run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetnotmonitored
    - alert: HAProxyMostBackendsEmpty
      expr: max by (template_namespace, template) (holdfast_apiserver_backends_without_endpoints / holdfast_apiserver_backends) > 0.5
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value | humanizePercentage }} of the backends of {{ $labels.template_namespace }}/{{ $labels.template }} have no endpoints'
        description: Their routes respond with 503. Check the readiness of the application pods and their nodes.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxymostbackendsempty
    # last_over_time keeps the alert firing while the API server restarts.
    - alert: HAProxySiteCertificateExpires
      expr: min by (template_namespace, template) (last_over_time(holdfast_apiserver_certificate_expiration_timestamp_seconds[10m])) < time() + 14 * 86400
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: A certificate of {{ $labels.template_namespace }}/{{ $labels.template }} is valid only until {{ $value | humanizeTimestamp }}
        description: 'Clients reject an expired certificate. For its names, see Certificates in: kubectl describe deploymentintent -n {{ $labels.template_namespace }} {{ $labels.template }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxysitecertificateexpires
    # The agents report this themselves, so it needs neither a leader nor the API server.
    - alert: HAProxyServingStaleEndpoints
      expr: |-
        max by (namespace) (holdfast_agent_endpoints_age_seconds) > 30
        unless on (namespace) (ALERTS{alertname="HAProxyControllerGone", alertstate="firing"}
          and on (namespace) label_replace(holdfast_apiserver_intent_condition{condition="Rendering", reason="NoLeader"},
            "namespace", "$1", "template_namespace", "(.+)"))
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: The endpoints of a proxy in {{ $labels.namespace }} are {{ $value | humanizeDuration }} old
        description: 'Requests can go to addresses that are unused or belong to other pods. For the cause, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyservingstaleendpoints
    - alert: HAProxyEndpointsUnreadable
      expr: max by (namespace) (holdfast_agent_endpoints_unreadable_namespaces) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: A proxy in {{ $labels.namespace }} gets no endpoints for some namespaces
        description: 'Their sites fail when their pods are replaced. For the namespaces, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyendpointsunreadable
    # Leader metrics use max_over_time, because a new leader reports nothing during its first
    # seconds and would reset the alert.
    # HAProxyChangesHeld covers objects that keep an earlier revision.
    - alert: HAProxyTemplateHeld
      expr: max by (namespace, resource) (max_over_time(holdfast_controller_held_changes{resource=~"template|httpResource"}[3m])) > 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The proxies in {{ $labels.namespace }} use the last known good {{ $labels.resource }}
        description: 'The newest revision is invalid or unavailable. Routes and endpoints are still updated. For the cause, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxytemplateheld
    - alert: HAProxyFleetPinned
      expr: max by (namespace) (max_over_time(holdfast_controller_pinned[3m])) > 0
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: The fleet in {{ $labels.namespace }} has been pinned for an hour
        description: 'No change is deployed, including certificate renewals and revoked access. Repair the cause, and run: kubectl retained resume -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetpinned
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
        description: Rendering has failed, and no new configuration has reached all proxies since. Check the conditions of the HAProxyTemplateConfig and fix its inputs.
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
        description: 'The dry run of recovery failed or has no result. For the cause and the fix, run: kubectl retained status -n {{ $labels.namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyrecoverynotready
    # A fleet that keeps changing relies on deltas too, but also keeps storing checkpoints.
    - alert: HAProxyCheckpointNotStored
      expr: |-
        max by (template_namespace, template) (max_over_time(holdfast_apiserver_intent_condition{condition="Recoverable", reason="DeltaStored"}[3m]))
        unless on (template_namespace) label_replace(increase(holdfast_controller_publishes_total{what="checkpoint", outcome="stored"}[5m]) > 0,
          "template_namespace", "$1", "namespace", "(.+)")
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: The current configuration of {{ $labels.template_namespace }}/{{ $labels.template }} has no checkpoint
        description: 'New proxies can start from a stored difference, but you cannot pause at it or roll back to it. For the cause, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycheckpointnotstored
    # Unlike HAProxyNotServing, this also covers new pods that never become Ready.
    - alert: HAProxyPodsRefuseOutput
      expr: max by (namespace) (max_over_time(holdfast_controller_failing_pods[3m])) > 0
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} proxies in {{ $labels.namespace }} cannot apply the current configuration'
        description: 'These pods keep their previous configuration. DeploymentFailed events on the template show the error of each pod.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxypodsrefuseoutput
    # Suppressed while one of HAPTIC's alerts reports the cause. Some HAPTIC releases omit the
    # namespace label.
    - alert: HAProxyRetainedConfigurationUnusable
      expr: |-
        max by (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Recoverable", status="False"}) == 1
        unless on (template_namespace) label_replace(ALERTS{alertname=~"HAProxyControllerNoLeader|HAProxyControllerDeploymentFailures", alertstate="firing"},
          "template_namespace", "$1", "namespace", "(.+)")
        unless on () ALERTS{alertname="HAProxyControllerNoLeader", alertstate="firing", namespace=""}
        unless on (template_namespace, template) (holdfast_apiserver_intent_condition{condition="Recoverable", reason="NoLeader"}
          and on (template_namespace) label_replace(ALERTS{alertname="HAProxyControllerGone", alertstate="firing"},
            "template_namespace", "$1", "namespace", "(.+)"))
      for: 10m
      labels:
        severity: critical
      annotations:
        summary: Replacement proxies of {{ $labels.template_namespace }}/{{ $labels.template }} would not start if rendering failed now
        description: 'For the cause and the fix, run: kubectl retained status -n {{ $labels.template_namespace }}'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedconfigurationunusable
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
        description: Nothing is rendered or deployed. Create the HAProxyTemplateConfig if it is missing. Otherwise check its events and the controller logs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollerwithoutleader
    - alert: HAProxyChangesHeld
      expr: max by (namespace, resource) (holdfast_controller_held_changes{resource!~"template|httpResource"}) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} {{ $labels.resource }} are held by the fleet in {{ $labels.namespace }}'
        description: 'They would take a working path offline, exceed the capacity, or fail in the template or HAProxy. Other changes are deployed. kubectl retained status -n {{ $labels.namespace }} names them, and an event ChangeHeld on each one has the cause.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxychangesheld
    - alert: HAProxyInputsNotStored
      expr: max by (namespace) (holdfast_controller_inputs_not_stored) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: The leader in {{ $labels.namespace }} cannot store all inputs for its successor
        description: After a change of leader, an invalid object can lose its routes or block all changes. The InputsStored condition of the template names the namespace or the error.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyinputsnotstored
    - alert: HAProxyFleetNearlyFull
      expr: max by (namespace) (holdfast_controller_capacity_used_ratio) > 0.8
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: 'The proxies of {{ $labels.namespace }} use {{ $value | humanizePercentage }} of their capacity'
        description: 'A full fleet refuses new routes, those of the largest namespace first. The CapacityAvailable condition of the template shows the usage. Delete unused routes, set spec.ingress.limits.namespaces, or add a second fleet.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetnearlyfull
    - alert: HAProxyEndpointsOmitted
      expr: max by (namespace) (holdfast_controller_omitted_endpoints) > 0
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value }} endpoints get no requests from the proxies of {{ $labels.namespace }}'
        description: Their namespace exceeds its limit. Every backend keeps at least one endpoint. An EndpointsLimited event on each affected Ingress has the cause.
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
    - alert: HAProxyChangeLogFailing
      expr: max(holdfast_apiserver_change_log_failing) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The change log cannot be written
        description: Changes may go unrecorded. The log of the API server shows the cause, usually a quota or a missing RBAC permission. The fleets and the rest of the aggregated API are not affected.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxychangelogfailing
    - alert: HAProxyChangeLogDamaged
      expr: max(holdfast_apiserver_change_log_problems) > 0
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: The stored change log fails verification
        description: A stored record was modified, removed or replaced. kubectl retained history --verify names it. Recording continues.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxychangelogdamaged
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
        description: Renewal is overdue. After the certificate expires, the aggregated API is unavailable and namespace deletion stalls. Recovery does not depend on it.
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
