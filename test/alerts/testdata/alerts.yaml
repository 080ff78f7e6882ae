# Rule tests for promtool. Each alert must fire on its cause, and stay silent both without the
# cause and when its series do not exist. Samples are one minute apart.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: two API servers report that no proxy is Ready
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Serving",status="False",reason="NoReadyProxy",pod="a"}
    values: 1x10 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Serving",status="False",reason="NoReadyProxy",pod="b"}
    values: 1x10 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="sound",template="web",condition="Serving",status="True",reason="AsExpected"}
    values: 1x20
  alert_rule_test:
  - {eval_time: 0m, alertname: HAProxyNoReadyProxy, exp_alerts: []}
  - eval_time: 1m
    alertname: HAProxyNoReadyProxy
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: No proxy of edge/web is Ready
        description: 'The fleet serves no requests. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynoreadyproxy
  - {eval_time: 10m, alertname: HAProxyNotServing, exp_alerts: []}
  - {eval_time: 11m, alertname: HAProxyNoReadyProxy, exp_alerts: []}
- name: a proxy is overdue across a leader change, or only briefly
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Serving",status="False",reason="ProxiesOverdue"}
    values: 1 1 1 stale 1x10
  - series: holdfast_apiserver_intent_condition{template_namespace="brief",template="web",condition="Serving",status="False",reason="ProxiesOverdue"}
    values: 1 1 stale
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyNotServing, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyNotServing
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: Ready proxies of edge/web do not run the intended configuration
        description: 'These proxies serve outdated routes or endpoints. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynotserving
  - {eval_time: 5m, alertname: HAProxyNoReadyProxy, exp_alerts: []}
- name: changes are not deployed across a change of leader and reason, or only briefly
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="False",reason="ChangeWaiting"}
    values: 1 1 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="Unknown",reason="Progressing"}
    values: _ _ 1 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="False",reason="IntentNotRecorded"}
    values: _x3 1x10 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="brief",template="web",condition="Rendering",status="False",reason="WatchesFailing"}
    values: 1 1 stale
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyNotRendering, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyNotRendering
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: Changes do not reach the proxies of edge/web
        description: 'The proxies keep serving, but some or all configuration changes are not deployed. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynotrendering
  - {eval_time: 17m, alertname: HAProxyNotRendering, exp_alerts: []}
  - {eval_time: 17m, alertname: HAProxyVerdictUnknown, exp_alerts: []}
- name: another alert reports the missing leader in all namespaces but one
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="False",reason="NoLeader"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="standby",template="web",condition="Rendering",status="False",reason="NoLeader"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Rendering",status="False",reason="NoLeader"}
    values: 1x30
  - series: holdfast_controller_leading{namespace="standby",pod="c-0"}
    values: 0x30
  - series: ALERTS{alertname="HAProxyControllerNoLeader",alertstate="firing",namespace="haptic"}
    values: _ 1x30
  alert_rule_test:
  - eval_time: 5m
    alertname: HAProxyNotRendering
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: Changes do not reach the proxies of edge/web
        description: 'The proxies keep serving, but some or all configuration changes are not deployed. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynotrendering
- name: the leader's report is missing, and HAPTIC has none
  interval: 1m
  input_series:
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Ready",status="Unknown",reason="ReportMissing"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Ready",status="Unknown",reason="NotReported"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="Unknown",reason="ReportMissing"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Rendering",status="Unknown",reason="NotReported"}
    values: 1x30
  alert_rule_test:
  - {eval_time: 14m, alertname: HAProxyVerdictUnknown, exp_alerts: []}
  - eval_time: 15m
    alertname: HAProxyVerdictUnknown
    exp_alerts:
    - exp_labels: {severity: warning, template_namespace: edge, template: web}
      exp_annotations:
        summary: It is unknown whether edge/web works
        description: 'A condition of the DeploymentIntent is Unknown, so its alert cannot fire. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyverdictunknown
  - eval_time: 10m
    alertname: HAProxyFleetNotMonitored
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: A controller leads in edge, but the API server reports no conditions for its fleet
        description: 'An outage of this fleet might cause no other alert. Check the API server, and run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetnotmonitored
  - {eval_time: 30m, alertname: HAProxyNotRendering, exp_alerts: []}
- name: the API server does not serve the namespace of one fleet
  interval: 1m
  input_series:
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x30
  - series: holdfast_controller_leading{namespace="sound",pod="c-0"}
    values: 1x30
  - series: holdfast_apiserver_intent_condition{template_namespace="sound",template="web",condition="Rendering",status="True",reason="Rendering",namespace="holdfast-system"}
    values: 1x30
  alert_rule_test:
  - {eval_time: 9m, alertname: HAProxyFleetNotMonitored, exp_alerts: []}
  - eval_time: 10m
    alertname: HAProxyFleetNotMonitored
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: A controller leads in edge, but the API server reports no conditions for its fleet
        description: 'An outage of this fleet might cause no other alert. Check the API server, and run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetnotmonitored
- name: most backends are empty, exactly half are, or there are none
  interval: 1m
  input_series:
  - series: holdfast_apiserver_backends{template_namespace="edge",template="web"}
    values: 8x10
  - series: holdfast_apiserver_backends_without_endpoints{template_namespace="edge",template="web"}
    values: 6x10
  - series: holdfast_apiserver_backends{template_namespace="half",template="web"}
    values: 8x10
  - series: holdfast_apiserver_backends_without_endpoints{template_namespace="half",template="web"}
    values: 4x10
  - series: holdfast_apiserver_backends{template_namespace="new",template="web"}
    values: 0x10
  - series: holdfast_apiserver_backends_without_endpoints{template_namespace="new",template="web"}
    values: 0x10
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyMostBackendsEmpty, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyMostBackendsEmpty
    exp_alerts:
    - exp_labels: {severity: warning, template_namespace: edge, template: web}
      exp_annotations:
        summary: 75% of the backends of edge/web have no endpoints
        description: Their routes respond with 503. Check the readiness of the application pods and their nodes.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxymostbackendsempty
- name: a site's certificate is renewed late, and the API server restarts before that
  interval: 1m
  input_series:
  - series: holdfast_apiserver_certificate_expiration_timestamp_seconds{template_namespace="edge",template="web"}
    values: 1123200x8 stale _x3 1123200x10 7776000x10
  - series: holdfast_apiserver_certificate_expiration_timestamp_seconds{template_namespace="sound",template="web"}
    values: 1296000x40
  alert_rule_test:
  - {eval_time: 14m, alertname: HAProxySiteCertificateExpires, exp_alerts: []}
  - eval_time: 15m
    alertname: HAProxySiteCertificateExpires
    exp_alerts:
    - exp_labels: {severity: warning, template_namespace: edge, template: web}
      exp_annotations:
        summary: A certificate of edge/web is valid only until 1970-01-14 00:00:00 +0000 UTC
        description: 'Clients reject an expired certificate. For its names, see Certificates in: kubectl describe deploymentintent -n edge web'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxysitecertificateexpires
  - {eval_time: 25m, alertname: HAProxySiteCertificateExpires, exp_alerts: []}
- name: a site's certificate has expired
  interval: 1m
  input_series:
  - series: holdfast_apiserver_certificate_expiration_timestamp_seconds{template_namespace="edge",template="web"}
    values: 60x20
  alert_rule_test:
  - eval_time: 15m
    alertname: HAProxySiteCertificateExpires
    exp_alerts:
    - exp_labels: {severity: warning, template_namespace: edge, template: web}
      exp_annotations:
        summary: A certificate of edge/web is valid only until 1970-01-01 00:01:00 +0000 UTC
        description: 'Clients reject an expired certificate. For its names, see Certificates in: kubectl describe deploymentintent -n edge web'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxysitecertificateexpires
- name: a recovery stays active
  interval: 1m
  input_series:
  - series: haptic_retained_config_active{namespace="edge",pod="c-0"}
    values: 0 0 1x9
  - series: holdfast_controller_render_blocked{namespace="edge",pod="c-0"}
    values: 0x20
  - series: haptic_retained_config_active{namespace="brief",pod="c-0"}
    values: 0 0 1 1 0x16
  - series: holdfast_controller_leading{namespace="brief",pod="c-0"}
    values: 1x20
  - series: haptic_retained_config_active{namespace="quiet",pod="c-0"}
    values: 0x20
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x20
  - series: holdfast_apiserver_ready{pod="a"}
    values: 1x20
  alert_rule_test:
  - {eval_time: 3m, alertname: HAProxyRetainedConfigurationActive, exp_alerts: []}
  - eval_time: 4m
    alertname: HAProxyRetainedConfigurationActive
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: Replacement proxies in edge start from a retained checkpoint
        description: Rendering has failed, and no new configuration has reached all proxies since. Check the conditions of the HAProxyTemplateConfig and fix its inputs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedconfigurationactive
  - {eval_time: 20m, alertname: HAProxyControllerWithoutLeader, exp_alerts: []}
  - {eval_time: 20m, alertname: HAProxyControllerGone, exp_alerts: []}
  - {eval_time: 20m, alertname: HAProxyRetainedViewNotReady, exp_alerts: []}
- name: HAPTIC's own alert suppresses ours
  interval: 1m
  input_series:
  - series: haptic_retained_config_active{namespace="haptic",pod="h-0"}
    values: 1x60
  - series: ALERTS{alertname="HAProxyControllerNoLeader",alertstate="firing",namespace="haptic",job="haptic",severity="critical"}
    values: _ 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Recoverable",status="False"}
    values: 1x60
  alert_rule_test:
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationActive, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
- name: HAPTIC's alert has no namespace label
  interval: 1m
  input_series:
  - series: ALERTS{alertname="HAProxyControllerNoLeader",alertstate="firing",severity="critical"}
    values: _ 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Recoverable",status="False"}
    values: 1x60
  alert_rule_test:
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
- name: one proxy loses its senders for long, only briefly, or not at all
  interval: 1m
  input_series:
  - series: holdfast_agent_endpoints_age_seconds{namespace="edge",pod="p-0"}
    values: 1 0+60x10
  - series: holdfast_agent_endpoints_age_seconds{namespace="edge",pod="p-1"}
    values: 1x10
  - series: holdfast_agent_endpoints_age_seconds{namespace="passing",pod="p-0"}
    values: 1 1 1 1 40 100 1
  - series: holdfast_agent_endpoints_age_seconds{namespace="current",pod="p-0"}
    values: 15x10
  alert_rule_test:
  - {eval_time: 3m, alertname: HAProxyServingStaleEndpoints, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyServingStaleEndpoints
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: The endpoints of a proxy in edge are 4m 0s old
        description: 'Requests can go to addresses that are unused or belong to other pods. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyservingstaleendpoints
- name: the endpoints of a namespace are unreadable for long, or only briefly
  interval: 1m
  input_series:
  - series: holdfast_agent_endpoints_unreadable_namespaces{namespace="edge",pod="p-0"}
    values: 1x10
  - series: holdfast_agent_endpoints_unreadable_namespaces{namespace="passing",pod="p-0"}
    values: 0 0 1x3 0
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyEndpointsUnreadable, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyEndpointsUnreadable
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: A proxy in edge gets no endpoints for some namespaces
        description: 'Their sites fail when their pods are replaced. For the namespaces, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyendpointsunreadable
- name: the proven template is used across a leader change
  interval: 1m
  input_series:
  - series: holdfast_controller_held_changes{namespace="edge",pod="c-0",resource="template"}
    values: 0 1x5 stale
  - series: holdfast_controller_held_changes{namespace="edge",pod="c-1",resource="template"}
    values: 0x8 1x20
  - series: holdfast_controller_held_changes{namespace="edge",pod="c-1",resource="ingresses"}
    values: 1x30
  alert_rule_test:
  - {eval_time: 10m, alertname: HAProxyTemplateHeld, exp_alerts: []}
  - eval_time: 12m
    alertname: HAProxyTemplateHeld
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, resource: template}
      exp_annotations:
        summary: The proxies in edge use the last known good template
        description: 'The newest revision is invalid or unavailable. Routes and endpoints are still updated. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxytemplateheld
- name: pods reject every output across a leader change
  interval: 1m
  input_series:
  - series: holdfast_controller_failing_pods{namespace="edge",pod="c-0"}
    values: 0 2x5 0x20
  - series: holdfast_controller_failing_pods{namespace="edge",pod="c-1"}
    values: 0x7 2x20
  - series: holdfast_controller_failing_pods{namespace="sound",pod="c-0"}
    values: 0 1 0x20
  alert_rule_test:
  - {eval_time: 10m, alertname: HAProxyPodsRefuseOutput, exp_alerts: []}
  - eval_time: 12m
    alertname: HAProxyPodsRefuseOutput
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: '2 proxies in edge cannot apply the current configuration'
        description: 'These pods keep their previous configuration. DeploymentFailed events on the template show the error of each pod.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxypodsrefuseoutput
- name: tampering that is repaired before any view shows it
  interval: 1m
  input_series:
  - series: holdfast_controller_checkpoints_damaged_total{namespace="edge",pod="c-0"}
    values: 0x5 1x90
  - series: holdfast_controller_checkpoints_damaged_total{namespace="sound",pod="c-0"}
    values: 3x90
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyRetainedCheckpointChanged, exp_alerts: []}
  - eval_time: 8m
    alertname: HAProxyRetainedCheckpointChanged
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: Another client changed a retained checkpoint in edge within the last hour
        description: The leader repairs the checkpoint. A CheckpointDamaged event on the template names the modified object and the client that last wrote it.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedcheckpointchanged
  - {eval_time: 80m, alertname: HAProxyRetainedCheckpointChanged, exp_alerts: []}
- name: the recovery rehearsal fails across a leader change
  interval: 1m
  input_series:
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x6 0x20
  - series: holdfast_recovery_ready{namespace="edge",pod="c-0"}
    values: 1 0x5 _x20
  - series: holdfast_controller_leading{namespace="edge",pod="c-1"}
    values: 0x6 1x20
  - series: holdfast_controller_leading{namespace="unknown",pod="c-0"}
    values: 1x20
  - series: holdfast_controller_leading{namespace="sound",pod="c-0"}
    values: 1x20
  - series: holdfast_recovery_ready{namespace="sound",pod="c-0"}
    values: 1x20
  - series: holdfast_controller_leading{namespace="sound",pod="c-1"}
    values: 0x20
  alert_rule_test:
  - {eval_time: 9m, alertname: HAProxyRecoveryNotReady, exp_alerts: []}
  - eval_time: 15m
    alertname: HAProxyRecoveryNotReady
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: Replacement proxies in edge might not start if rendering failed now
        description: 'The dry run of recovery failed or has no result. For the cause and the fix, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyrecoverynotready
    - exp_labels: {severity: critical, namespace: unknown}
      exp_annotations:
        summary: Replacement proxies in unknown might not start if rendering failed now
        description: 'The dry run of recovery failed or has no result. For the cause and the fix, run: kubectl retained status -n unknown'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyrecoverynotready
- name: an intent without a usable checkpoint
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Recoverable",status="False"}
    values: 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="sound",condition="Recoverable",status="True"}
    values: 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="unread",condition="Recoverable",status="Unknown"}
    values: 1x60
  alert_rule_test:
  - {eval_time: 9m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
  - eval_time: 11m
    alertname: HAProxyRetainedConfigurationUnusable
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: Replacement proxies of edge/web would not start if rendering failed now
        description: 'For the cause and the fix, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedconfigurationunusable
- name: stored objects that were changed
  interval: 1m
  input_series:
  - series: holdfast_apiserver_checkpoints{state="Damaged",pod="a",instance="1"}
    values: 0x4 2x20
  - series: holdfast_apiserver_checkpoints{state="Verified",pod="a",instance="1"}
    values: 5x30
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyRetainedCheckpointDamaged, exp_alerts: []}
  - eval_time: 12m
    alertname: HAProxyRetainedCheckpointDamaged
    exp_alerts:
    - exp_labels: {severity: critical, state: Damaged}
      exp_annotations:
        summary: '2 retained checkpoints fail verification'
        description: 'Stored objects were modified or deleted. A leader that can render repairs the current checkpoint. To list the objects, run: kubectl retained verify -A'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedcheckpointdamaged
- name: no controller is the leader, and the API server is not ready
  interval: 1m
  input_series:
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1 1 0x20
  - series: holdfast_controller_leading{namespace="edge",pod="c-1"}
    values: 0x22
  - series: holdfast_apiserver_ready{pod="a"}
    values: 1 0x20
  alert_rule_test:
  - {eval_time: 3m, alertname: HAProxyControllerWithoutLeader, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyControllerWithoutLeader
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: No controller is the leader in edge
        description: Nothing is rendered or deployed. Create the HAProxyTemplateConfig if it is missing. Otherwise check its events and the controller logs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollerwithoutleader
  - eval_time: 7m
    alertname: HAProxyRetainedViewNotReady
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: &view
        summary: The Holdfast API server is not serving
        description: The API server is not running, has no active replica, or has not finished its initial verification. Recovery does not depend on it, and kubectl retained status still works.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedviewnotready
- name: one namespace has no controllers while another does
  interval: 1m
  input_series:
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x5
  - series: holdfast_controller_leading{namespace="sound",pod="c-0"}
    values: 1x60
  - series: holdfast_agent_identity_remaining_seconds{namespace="sound",pod="p-0"}
    values: 2592000x60
  - series: holdfast_agent_identity_remaining_seconds{namespace="never",pod="p-0"}
    values: 2592000x60
  alert_rule_test:
  - {eval_time: 0m, alertname: HAProxyControllerGone, exp_alerts: []}
  - eval_time: 30m
    alertname: HAProxyControllerGone
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: No controller of edge is scraped
        description: Either no controller is running or Prometheus cannot reach the controllers. Without controllers, no change is deployed. If holdfast-recovery is down too, endpoints are not updated and new proxies cannot start.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollergone
    - exp_labels: {severity: critical, namespace: never}
      exp_annotations:
        summary: No controller of never is scraped
        description: Either no controller is running or Prometheus cannot reach the controllers. Without controllers, no change is deployed. If holdfast-recovery is down too, endpoints are not updated and new proxies cannot start.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycontrollergone
- name: losing all controllers for half an hour fires one alert
  interval: 1m
  input_series:
  - series: holdfast_apiserver_ready
    values: 1x60
  - series: holdfast_agent_identity_remaining_seconds{namespace="edge",pod="p-0"}
    values: 2592000x60
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x5 stale _x29 1x24
  - series: holdfast_recovery_ready{namespace="edge",pod="c-0"}
    values: 1x5 stale _x29 1x24
  - series: holdfast_agent_endpoints_age_seconds{namespace="edge",pod="p-0"}
    values: 0x4 60+60x30 0x24
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Rendering",status="True",reason="Rendering"}
    values: 1x4 stale _x30 1x24
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Rendering",status="False",reason="NoLeader"}
    values: _x5 1x30 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Recoverable",status="False",reason="NoLeader"}
    values: _x5 1x30 stale
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Serving",status="Unknown",reason="ReportMissing"}
    values: _x5 1x30 stale
  promql_expr_test:
  - expr: count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h]))
    eval_time: 60m
    exp_samples:
    - {labels: '{alertname="HAProxyControllerGone"}', value: 1}
- name: controllers that lead but are not scraped hide no other alert
  interval: 1m
  input_series:
  - series: holdfast_apiserver_ready
    values: 1x60
  - series: holdfast_agent_identity_remaining_seconds{namespace="edge",pod="p-0"}
    values: 2592000x60
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x4 stale
  - series: holdfast_recovery_ready{namespace="edge",pod="c-0"}
    values: 1x4 stale
  - series: holdfast_agent_endpoints_age_seconds{namespace="edge",pod="p-0"}
    values: 0x4 60+60x55
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Rendering",status="False",reason="InputUnavailable"}
    values: _x5 1x55
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Recoverable",status="False",reason="ReceiptMissing"}
    values: _x5 1x55
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Serving",status="Unknown",reason="Progressing"}
    values: _x5 1x55
  promql_expr_test:
  - expr: count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h]))
    eval_time: 60m
    exp_samples:
    - {labels: '{alertname="HAProxyControllerGone"}', value: 1}
    - {labels: '{alertname="HAProxyNotRendering"}', value: 1}
    - {labels: '{alertname="HAProxyRetainedConfigurationUnusable"}', value: 1}
    - {labels: '{alertname="HAProxyServingStaleEndpoints"}', value: 1}
    - {labels: '{alertname="HAProxyVerdictUnknown"}', value: 1}
- name: the change log cannot be written
  interval: 1m
  input_series:
  - series: holdfast_apiserver_change_log_failing{pod="active"}
    values: 0 1 1 0 0 1x20
  - series: holdfast_apiserver_change_log_failing{pod="standby"}
    values: 0x25
  alert_rule_test:
  - {eval_time: 8m, alertname: HAProxyChangeLogFailing, exp_alerts: []}
  - eval_time: 15m
    alertname: HAProxyChangeLogFailing
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The change log cannot be written
        description: Changes may go unrecorded. The log of the API server shows the cause, usually a quota or a missing RBAC permission. The fleets and the rest of the aggregated API are not affected.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxychangelogfailing
- name: the stored change log fails verification
  interval: 1m
  input_series:
  - series: holdfast_apiserver_change_log_problems{pod="active"}
    values: 0 1 1 0 0 1x20
  - series: holdfast_apiserver_change_log_problems{pod="standby"}
    values: 0x25
  alert_rule_test:
  - {eval_time: 8m, alertname: HAProxyChangeLogDamaged, exp_alerts: []}
  - eval_time: 15m
    alertname: HAProxyChangeLogDamaged
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The stored change log fails verification
        description: A stored record was modified, removed or replaced. kubectl retained history --verify names it. Recording continues.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxychangelogdamaged
- name: a watch fails persistently, or only briefly
  interval: 1m
  input_series:
  - series: holdfast_apiserver_stream_failing_since_timestamp_seconds{kind="HAProxyCfg",stream_namespace="edge",pod="a"}
    values: _x5 300x30
  - series: holdfast_apiserver_stream_failing_since_timestamp_seconds{kind="Secret",stream_namespace="edge",pod="a"}
    values: _x5 300x2
  - series: holdfast_apiserver_ready{pod="a"}
    values: 1x30
  alert_rule_test:
  - {eval_time: 9m, alertname: HAProxyRetainedViewStale, exp_alerts: []}
  - eval_time: 15m
    alertname: HAProxyRetainedViewStale
    exp_alerts:
    - exp_labels: {severity: warning, kind: HAProxyCfg, stream_namespace: edge}
      exp_annotations:
        summary: The Holdfast API server cannot watch HAProxyCfg objects
        description: The API server returns 503 instead of stale data. Its log shows the cause, usually a missing RBAC permission. Recovery does not depend on it, and kubectl retained status still works.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedviewstale
- name: inputs are rejected persistently, or only briefly
  interval: 1m
  input_series:
  - series: holdfast_controller_held_changes{namespace="edge",pod="c-0",resource="ingresses"}
    values: _ 2x30
  - series: holdfast_controller_held_changes{namespace="edge",pod="c-0",resource="secrets"}
    values: _ 1x10 stale
  alert_rule_test:
  - {eval_time: 15m, alertname: HAProxyChangesHeld, exp_alerts: []}
  - eval_time: 17m
    alertname: HAProxyChangesHeld
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, resource: ingresses}
      exp_annotations:
        summary: '2 ingresses are held by the fleet in edge'
        description: 'They would take a working path offline, exceed the capacity, or fail in the template or HAProxy. Other changes are deployed. kubectl retained status -n edge names them, and an event ChangeHeld on each one has the cause.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxychangesheld
- name: one fleet is nearly full and omits endpoints, and another has room
  interval: 1m
  input_series:
  - series: holdfast_controller_capacity_used_ratio{namespace="edge",pod="c-0"}
    values: 0.85x30
  - series: holdfast_controller_capacity_used_ratio{namespace="edge",pod="c-1"}
    values: 0x30
  - series: holdfast_controller_capacity_used_ratio{namespace="other",pod="c-0"}
    values: 0.79x30
  - series: holdfast_controller_omitted_endpoints{namespace="edge",pod="c-0"}
    values: 7x30
  - series: holdfast_controller_omitted_endpoints{namespace="other",pod="c-0"}
    values: 3x5 0x25
  alert_rule_test:
  - {eval_time: 14m, alertname: HAProxyFleetNearlyFull, exp_alerts: []}
  - {eval_time: 14m, alertname: HAProxyEndpointsOmitted, exp_alerts: []}
  - eval_time: 16m
    alertname: HAProxyFleetNearlyFull
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: The proxies of edge use 85% of their capacity
        description: 'A full fleet refuses new routes, those of the largest namespace first. The CapacityAvailable condition of the template shows the usage. Delete unused routes, set spec.ingress.limits.namespaces, or add a second fleet.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetnearlyfull
  - eval_time: 16m
    alertname: HAProxyEndpointsOmitted
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: 7 endpoints get no requests from the proxies of edge
        description: Their namespace exceeds its limit. Every backend keeps at least one endpoint. An EndpointsLimited event on each affected Ingress has the cause.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyendpointsomitted
- name: one leader cannot store its inputs, and another one fails only briefly
  interval: 1m
  input_series:
  - series: holdfast_controller_inputs_not_stored{namespace="edge",pod="c-0"}
    values: 1x30
  - series: holdfast_controller_inputs_not_stored{namespace="other",pod="c-0"}
    values: 1x5 0x25
  alert_rule_test:
  - {eval_time: 14m, alertname: HAProxyInputsNotStored, exp_alerts: []}
  - eval_time: 16m
    alertname: HAProxyInputsNotStored
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: The leader in edge cannot store all inputs for its successor
        description: After a change of leader, an invalid object can lose its routes or block all changes. The InputsStored condition of the template names the namespace or the error.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyinputsnotstored
- name: one Ingress fails beside a busy one, a quiet one and one with a short burst of errors
  interval: 1m
  input_series:
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="a",ingress_namespace="shop",ingress="site",ingress_service="web",status_class="2xx"}
    values: 0+60x30
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="b",ingress_namespace="shop",ingress="site",ingress_service="web",status_class="5xx"}
    values: 0+20x15 300x14
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="a",ingress_namespace="busy",ingress="site",ingress_service="web",status_class="2xx"}
    values: 0+60000x30
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="a",ingress_namespace="busy",ingress="site",ingress_service="web",status_class="5xx"}
    values: 0+600x30
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="a",ingress_namespace="busy",ingress="site",ingress_service="web",status_class="aborted"}
    values: 0+60000x30
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="a",ingress_namespace="quiet",ingress="site",ingress_service="web",status_class="5xx"}
    values: 0+0.5x30
  - series: holdfast_agent_ingress_requests_total{namespace="edge",pod="a",ingress_namespace="burst",ingress="site",ingress_service="web",status_class="5xx"}
    values: 0x7 500x22
  alert_rule_test:
  - {eval_time: 5m, alertname: HAProxyIngressFailing, exp_alerts: []}
  - eval_time: 12m
    alertname: HAProxyIngressFailing
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, ingress_namespace: shop, ingress: site}
      exp_annotations:
        summary: Ingress shop/site responds with 5xx
        description: 25% of its requests through the fleet in edge fail.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyingressfailing
  - {eval_time: 21m, alertname: HAProxyIngressFailing, exp_alerts: []}
- name: one proxy runs out of slots and sheds, and another runs out of connections
  interval: 1m
  input_series:
  - series: holdfast_agent_request_slots_used{namespace="edge",pod="a"}
    values: 100x4 800x5 100x10
  - series: haproxy_frontend_current_sessions{proxy="web",namespace="edge",pod="a"}
    values: 50x20
  - series: haproxy_frontend_limit_sessions{proxy="web",namespace="edge",pod="a"}
    values: 1000x20
  - series: holdfast_agent_request_slots_used{namespace="edge",pod="b"}
    values: 10x20
  - series: haproxy_frontend_current_sessions{proxy="web",namespace="edge",pod="b"}
    values: 100x4 800x5 100x10
  - series: haproxy_frontend_limit_sessions{proxy="web",namespace="edge",pod="b"}
    values: 1000x20
  - series: holdfast_agent_ingress_shed_requests_total{namespace="edge",pod="a",ingress_namespace="shop",ingress="site",ingress_service="web"}
    values: 0x4 60+60x5 360x10
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyNearlyFull, exp_alerts: []}
  - eval_time: 8m
    alertname: HAProxyNearlyFull
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, pod: a}
      exp_annotations:
        summary: Proxy a in edge is 80% full
        description: Its request slots or connections are running out. It sheds the requests of the Services that hold the most.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynearlyfull
    - exp_labels: {severity: warning, namespace: edge, pod: b}
      exp_annotations:
        summary: Proxy b in edge is 80% full
        description: Its request slots or connections are running out. It sheds the requests of the Services that hold the most.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynearlyfull
  - eval_time: 8m
    alertname: HAProxySheddingRequests
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, ingress_namespace: shop, ingress_service: web}
      exp_annotations:
        summary: The fleet in edge sheds requests for Service shop/web
        description: These requests get 503, because too many others are still open. Usually the application hangs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxysheddingrequests
  - {eval_time: 17m, alertname: HAProxySheddingRequests, exp_alerts: []}
- name: one Ingress is closed until it is corrected, and another waits briefly for its Secret
  interval: 1m
  input_series:
  - series: holdfast_agent_ingress_closed{namespace="edge",pod="a",ingress_namespace="shop",ingress="site"}
    values: 1x3 stale
  - series: holdfast_agent_ingress_closed{namespace="edge",pod="b",ingress_namespace="shop",ingress="site"}
    values: _x5 1x4 stale
  - series: holdfast_agent_ingress_closed{namespace="edge",pod="a",ingress_namespace="shop",ingress="new"}
    values: 1x2 stale
  alert_rule_test:
  - {eval_time: 4m, alertname: HAProxyIngressClosed, exp_alerts: []}
  - eval_time: 6m
    alertname: HAProxyIngressClosed
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, ingress_namespace: shop, ingress: site}
      exp_annotations:
        summary: Ingress shop/site is closed
        description: 'The fleet in edge refuses requests for some or all of its paths. For the cause, run: kubectl describe servedroute -n shop site'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyingressclosed
  - {eval_time: 12m, alertname: HAProxyIngressClosed, exp_alerts: []}
- name: an HTTPRoute is closed
  interval: 1m
  input_series:
  - series: holdfast_agent_ingress_closed{namespace="edge",pod="a",ingress_namespace="shop",ingress="httproute:site"}
    values: 1x6
  alert_rule_test:
  - eval_time: 6m
    alertname: HAProxyIngressClosed
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, ingress_namespace: shop, ingress: 'httproute:site'}
      exp_annotations:
        summary: Route shop/httproute:site is closed
        description: 'The fleet in edge refuses requests for some or all of its paths. For the cause, run: kubectl describe servedroute -n shop httproute:site'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyingressclosed
- name: a fleet keeps changing, and then stops storing checkpoints
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="edge",condition="Recoverable",status="True",reason="DeltaStored"}
    values: 1x40
  - series: holdfast_controller_publishes_total{namespace="edge",pod="c-0",what="checkpoint",outcome="stored"}
    values: 0+5x20 100x19
  alert_rule_test:
  - {eval_time: 20m, alertname: HAProxyCheckpointNotStored, exp_alerts: []}
  - eval_time: 38m
    alertname: HAProxyCheckpointNotStored
    exp_alerts:
    - exp_labels: {severity: warning, template_namespace: edge, template: edge}
      exp_annotations:
        summary: The current configuration of edge/edge has no checkpoint
        description: 'New proxies can start from a stored difference, but you cannot pause at it or roll back to it. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycheckpointnotstored
- name: a fleet is pinned across a change of leader, or only briefly
  interval: 1m
  input_series:
  - series: holdfast_controller_pinned{namespace="edge",pod="c-0"}
    values: 1x30 stale
  - series: holdfast_controller_pinned{namespace="edge",pod="c-1"}
    values: 0x31 1x38 0x10
  - series: holdfast_controller_pinned{namespace="brief",pod="c-0"}
    values: 1x45 0x35
  - series: holdfast_controller_leading{namespace="edge",pod="c-1"}
    values: 0x31 1x38
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="False",reason="Pinned"}
    values: 1x70 stale
  alert_rule_test:
  - {eval_time: 59m, alertname: HAProxyFleetPinned, exp_alerts: []}
  - eval_time: 60m
    alertname: HAProxyFleetPinned
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: The fleet in edge has been pinned for an hour
        description: 'No change is deployed, including certificate renewals and revoked access. Repair the cause, and run: kubectl retained resume -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetpinned
  - {eval_time: 60m, alertname: HAProxyNotRendering, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyFleetNotMonitored, exp_alerts: []}
  - {eval_time: 75m, alertname: HAProxyFleetPinned, exp_alerts: []}
- name: a pin is unusable
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Rendering",status="False",reason="PinUnusable"}
    values: 1x10
  alert_rule_test:
  - eval_time: 5m
    alertname: HAProxyNotRendering
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: Changes do not reach the proxies of edge/web
        description: 'The proxies keep serving, but some or all configuration changes are not deployed. For the cause, run: kubectl retained status -n edge'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxynotrendering
- name: no series exist
  interval: 1m
  input_series: []
  alert_rule_test:
  - {eval_time: 30m, alertname: HAProxyIngressClosed, exp_alerts: []}
  - {eval_time: 30m, alertname: HAProxyIngressFailing, exp_alerts: []}
  - {eval_time: 30m, alertname: HAProxyNearlyFull, exp_alerts: []}
  - {eval_time: 30m, alertname: HAProxyCheckpointNotStored, exp_alerts: []}
  - {eval_time: 30m, alertname: HAProxySheddingRequests, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyNoReadyProxy, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyNotServing, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyNotRendering, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyVerdictUnknown, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyFleetNotMonitored, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyMostBackendsEmpty, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxySiteCertificateExpires, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyServingStaleEndpoints, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyEndpointsUnreadable, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyFleetPinned, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyTemplateHeld, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyPodsRefuseOutput, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedCheckpointChanged, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyChangesHeld, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyInputsNotStored, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyFleetNearlyFull, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyEndpointsOmitted, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationActive, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRecoveryNotReady, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedCheckpointDamaged, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyControllerWithoutLeader, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyControllerGone, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedViewStale, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyChangeLogFailing, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyChangeLogDamaged, exp_alerts: []}
  - {eval_time: 120m, alertname: HAProxyRetainedViewCertificateExpires, exp_alerts: []}
  - {eval_time: 120m, alertname: HAProxyFleetIdentityExpires, exp_alerts: []}
  - {eval_time: 120m, alertname: HAProxyCertificateIssuerFails, exp_alerts: []}
  - eval_time: 6m
    alertname: HAProxyRetainedViewNotReady
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: *view
- name: neither of two API servers is active
  interval: 1m
  input_series:
  - series: holdfast_apiserver_ready{pod="a"}
    values: 1x60
  - series: holdfast_apiserver_ready{pod="b"}
    values: 1x60
  - series: holdfast_apiserver_active{pod="a"}
    values: 1x10 0x50
  - series: holdfast_apiserver_active{pod="b"}
    values: 0x60
  alert_rule_test:
  - {eval_time: 10m, alertname: HAProxyRetainedViewNotReady, exp_alerts: []}
  - eval_time: 17m
    alertname: HAProxyRetainedViewNotReady
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: *view
- name: a certificate that was not renewed
  interval: 1m
  input_series:
  - series: holdfast_apiserver_serving_certificate_remaining_seconds{pod="a"}
    values: 2592000x270
  - series: holdfast_apiserver_serving_certificate_remaining_seconds{pod="b"}
    values: 691200-480x270
  alert_rule_test:
  - {eval_time: 3h, alertname: HAProxyRetainedViewCertificateExpires, exp_alerts: []}
  - eval_time: 270m
    alertname: HAProxyRetainedViewCertificateExpires
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The serving certificate of the aggregated API expires in 6.5 days
        description: Renewal is overdue. After the certificate expires, the aggregated API is unavailable and namespace deletion stalls. Recovery does not depend on it.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyretainedviewcertificateexpires
- name: an agent's certificate was not renewed
  interval: 1m
  input_series:
  - series: holdfast_agent_identity_remaining_seconds{namespace="edge",pod="a"}
    values: 2592000x270
  - series: holdfast_agent_identity_remaining_seconds{namespace="edge",pod="b"}
    values: 691200-480x270
  - series: holdfast_controller_identity_remaining_seconds{namespace="edge",pod="c"}
    values: 2592000x270
  alert_rule_test:
  - {eval_time: 3h, alertname: HAProxyFleetIdentityExpires, exp_alerts: []}
  - eval_time: 270m
    alertname: HAProxyFleetIdentityExpires
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge, pod: b}
      exp_annotations:
        summary: The certificate of b in edge expires in 6.5 days
        description: Renewal is overdue. After the certificate expires, controllers cannot connect to agents, proxies receive no changes, and new proxies stay NotReady.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetidentityexpires
- name: only a controller's certificate was not renewed
  interval: 1m
  input_series:
  - series: holdfast_agent_identity_remaining_seconds{namespace="edge",pod="a"}
    values: 2592000x270
  - series: holdfast_controller_identity_remaining_seconds{namespace="edge",pod="c"}
    values: 691200-480x270
  alert_rule_test:
  - {eval_time: 3h, alertname: HAProxyFleetIdentityExpires, exp_alerts: []}
  - eval_time: 270m
    alertname: HAProxyFleetIdentityExpires
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge, pod: c}
      exp_annotations:
        summary: The certificate of c in edge expires in 6.5 days
        description: Renewal is overdue. After the certificate expires, controllers cannot connect to agents, proxies receive no changes, and new proxies stay NotReady.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxyfleetidentityexpires
- name: a failing issuer, one that never succeeded, and a healthy one
  interval: 1m
  input_series:
  - series: holdfast_issuer_last_success_timestamp_seconds{namespace="edge"}
    values: 0+60x30 1800x150
  - series: holdfast_issuer_last_success_timestamp_seconds{namespace="new"}
    values: 0x180
  - series: holdfast_issuer_last_success_timestamp_seconds{namespace="good"}
    values: 0+60x180
  alert_rule_test:
  - {eval_time: 60m, alertname: HAProxyCertificateIssuerFails, exp_alerts: []}
  - eval_time: 120m
    alertname: HAProxyCertificateIssuerFails
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations: &issuer
        summary: A certificate issuer has been failing for an hour
        description: The readiness endpoint and the log of the issuer show the cause. A new installation cannot start without certificates. An existing one keeps working, because certificates are renewed a month before they expire.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/troubleshooting/alerts.md#haproxycertificateissuerfails
    - exp_labels: {severity: warning, namespace: new}
      exp_annotations: *issuer
