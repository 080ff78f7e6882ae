# Each alert fires on its cause, stays silent without it, and over series that
# are not there. Times are minutes of the series.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: a recovery that goes on
  interval: 1m
  input_series:
  - series: haptic_retained_config_active{namespace="edge",pod="c-0"}
    values: 0 0 1x9
  - series: holdfast_controller_render_blocked{namespace="edge",pod="c-0"}
    values: 0 0 1x9
  - series: haptic_retained_config_active{namespace="quiet",pod="c-0"}
    values: 0x20
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x20
  - series: holdfast_apiserver_ready{pod="a"}
    values: 1x20
  alert_rule_test:
  - {eval_time: 3m, alertname: HAProxyRetainedConfigurationActive, exp_alerts: []}
  - eval_time: 5m
    alertname: HAProxyRetainedConfigurationActive
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge}
      exp_annotations:
        summary: Replacement proxies in edge start from a retained checkpoint
        description: Nothing can be rendered. Look at the conditions of the HAProxyTemplateConfig and repair its inputs; the fleet does not follow changes meanwhile.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#at-night-proxies-answer-503-and-nothing-can-be-rendered
  - {eval_time: 20m, alertname: HAProxyControllerWithoutLeader, exp_alerts: []}
  - {eval_time: 20m, alertname: HAProxyControllerGone, exp_alerts: []}
  - {eval_time: 20m, alertname: HAProxyRetainedViewNotReady, exp_alerts: []}
- name: what HAPTIC's own alerts tell of HAPTIC
  interval: 1m
  input_series:
  - series: haptic_retained_config_active{namespace="haptic",pod="h-0"}
    values: 1x60
  - series: ALERTS{alertname="HAProxyControllerNoLeader",alertstate="firing",namespace="haptic",job="haptic",severity="critical"}
    values: _ 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Recoverable",status="False"}
    values: 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Checkpointed",status="False"}
    values: 1x60
  alert_rule_test:
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationActive, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyDeploymentIntentWithoutCheckpoint, exp_alerts: []}
- name: a HAPTIC whose alert names no namespace
  interval: 1m
  input_series:
  - series: ALERTS{alertname="HAProxyControllerNoLeader",alertstate="firing",severity="critical"}
    values: _ 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="haptic",template="web",condition="Recoverable",status="False"}
    values: 1x60
  alert_rule_test:
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
- name: nothing renders, under any leader, and a failure that passes
  interval: 1m
  input_series:
  - series: holdfast_controller_render_blocked{namespace="edge",pod="c-0"}
    values: 0 1x5 stale
  - series: holdfast_controller_render_blocked{namespace="edge",pod="c-1"}
    values: 0x8 1x20
  - series: holdfast_controller_render_blocked{namespace="passing",pod="c-0"}
    values: 0 1x5 0x20
  alert_rule_test:
  - {eval_time: 10m, alertname: HAProxyNothingRendered, exp_alerts: []}
  - eval_time: 12m
    alertname: HAProxyNothingRendered
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: Nothing can be rendered for the proxies of edge
        description: They keep what they have, and follow no change of routes or endpoints. kubectl retained status -n edge says why.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#at-night-proxies-answer-503-and-nothing-can-be-rendered
- name: pods that refuse every output, also under the next leader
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
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: 2 proxies in edge do not run what they were given
        description: They refuse it or cannot be brought to it, and serve what they had. An event DeploymentFailed on the template has the words of each.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#proxies-that-do-not-take-an-output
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
        description: The leader repairs it. An event CheckpointDamaged on the template says what was changed and which client wrote it last.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#checkpoints-that-are-changed-or-cannot-be-stored
  - {eval_time: 80m, alertname: HAProxyRetainedCheckpointChanged, exp_alerts: []}
- name: a recovery that would not work, also under the next leader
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
        summary: Replacement proxies in edge would not start if rendering failed now, or that is not known
        description: The leading controller rehearses it. kubectl retained status -n edge says why and what to do.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#why-a-recovery-is-refused
    - exp_labels: {severity: critical, namespace: unknown}
      exp_annotations:
        summary: Replacement proxies in unknown would not start if rendering failed now, or that is not known
        description: The leading controller rehearses it. kubectl retained status -n unknown says why and what to do.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#why-a-recovery-is-refused
- name: an intent without a usable checkpoint
  interval: 1m
  input_series:
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Recoverable",status="False"}
    values: 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Checkpointed",status="False"}
    values: 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="web",condition="Loadable",status="False"}
    values: 1x60
  - series: holdfast_apiserver_intent_condition{template_namespace="edge",template="unread",condition="Loadable",status="Unknown"}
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
        description: kubectl retained status -n edge says why and what to do.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#why-a-recovery-is-refused
  - {eval_time: 9m, alertname: HAProxyRetainedCheckpointsNotLoadable, exp_alerts: []}
  - eval_time: 11m
    alertname: HAProxyRetainedCheckpointsNotLoadable
    exp_alerts:
    - exp_labels: {severity: critical, template_namespace: edge, template: web}
      exp_annotations:
        summary: The HAPTIC that runs refuses the checkpoints of edge/web
        description: Its recovery is off, mostly after an upgrade, until every pointer was written by the running release. Have it deploy two different outputs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#retainedcheckpoint
  - {eval_time: 29m, alertname: HAProxyDeploymentIntentWithoutCheckpoint, exp_alerts: []}
  - eval_time: 31m
    alertname: HAProxyDeploymentIntentWithoutCheckpoint
    exp_alerts:
    - exp_labels: {severity: warning, template_namespace: edge, template: web}
      exp_annotations:
        summary: The intent of edge/web has no checkpoint
        description: No pod acknowledged it, or it cannot be stored. The condition Retained of the template and its events say which.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#checkpoints-that-are-changed-or-cannot-be-stored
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
        summary: 2 retained checkpoints are not what was stored
        description: 'Stored objects were changed or deleted: kubectl retained verify -A names each. A leader that can render repairs the current one.'
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#checkpoints-that-are-changed-or-cannot-be-stored
- name: none leads, and a view that is not ready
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
        summary: No controller leads in edge
        description: Nothing is rendered, deployed or recovered. Create the HAProxyTemplateConfig if there is none; else see its events and the controllers' logs.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#no-controller-leads
  - eval_time: 7m
    alertname: HAProxyRetainedViewNotReady
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: &view
        summary: The aggregated API does not show what is retained
        description: The aggregated API has not verified anything yet, does not run, or has no active replica. Recovery does not depend on it; kubectl retained status works meanwhile.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#the-aggregated-api-does-not-answer
- name: controllers that are gone, beside others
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
  - {eval_time: 9m, alertname: HAProxyControllerGone, exp_alerts: []}
  - eval_time: 30m
    alertname: HAProxyControllerGone
    exp_alerts:
    - exp_labels: {severity: critical, namespace: edge}
      exp_annotations:
        summary: No controller of edge is scraped
        description: &gone Either none runs or monitoring does not reach them.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#no-controller-leads
    - exp_labels: {severity: critical, namespace: never}
      exp_annotations:
        summary: No controller of never is scraped
        description: *gone
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#no-controller-leads
- name: a stream that fails, and one that failed for a moment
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
        summary: The aggregated API has not followed stored objects of kind HAProxyCfg for minutes
        description: It answers 503 rather than what may be old. Its log says why, mostly a right that was taken away. Recovery does not depend on it; kubectl retained status works meanwhile.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#the-aggregated-api-does-not-answer
- name: a watched resource that is not listed any more
  interval: 1m
  input_series:
  - series: holdfast_controller_leading{namespace="edge",pod="c-0"}
    values: 1x21
  - series: holdfast_controller_stale_inputs{namespace="edge",pod="c-0",resource="ingresses"}
    values: 0 1x20
  - series: holdfast_controller_leading{namespace="standby",pod="c-1"}
    values: 0x21
  - series: holdfast_controller_stale_inputs{namespace="standby",pod="c-1",resource="ingresses"}
    values: 1x21
  - series: holdfast_controller_stale_inputs{namespace="edge",pod="c-0",resource="services"}
    values: 0x21
  alert_rule_test:
  - {eval_time: 5m, alertname: HAProxyInputsStale, exp_alerts: []}
  - eval_time: 7m
    alertname: HAProxyInputsStale
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, resource: ingresses}
      exp_annotations:
        summary: Changes of ingresses do not reach the proxies of edge
        description: The API server has not listed this watched resource for minutes, so what was read last is served. The controller's log has its words.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#template-conditions
- name: refused inputs that last, and one that is corrected soon
  interval: 1m
  input_series:
  - series: holdfast_controller_rejected_inputs{namespace="edge",pod="c-0",resource="ingresses"}
    values: _ 2x30
  - series: holdfast_controller_rejected_inputs{namespace="edge",pod="c-0",resource="secrets"}
    values: _ 1x10 stale
  alert_rule_test:
  - {eval_time: 15m, alertname: HAProxyInputsRejected, exp_alerts: []}
  - eval_time: 17m
    alertname: HAProxyInputsRejected
    exp_alerts:
    - exp_labels: {severity: warning, namespace: edge, resource: ingresses}
      exp_annotations:
        summary: 2 ingresses are held back from the proxies of edge
        description: A template or HAProxy refuses them; everything else is served. kubectl retained status -n edge names them, and an event InputRejected on each one has the cause.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#template-conditions
- name: nothing is there at all
  interval: 1m
  input_series: []
  alert_rule_test:
  - {eval_time: 60m, alertname: HAProxyNothingRendered, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyPodsRefuseOutput, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedCheckpointChanged, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyInputsRejected, exp_alerts: []}
  - {eval_time: 20m, alertname: HAProxyInputsStale, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationActive, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRecoveryNotReady, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedConfigurationUnusable, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedCheckpointsNotLoadable, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyDeploymentIntentWithoutCheckpoint, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedCheckpointDamaged, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyControllerWithoutLeader, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyControllerGone, exp_alerts: []}
  - {eval_time: 60m, alertname: HAProxyRetainedViewStale, exp_alerts: []}
  - {eval_time: 120m, alertname: HAProxyRetainedViewCertificateExpires, exp_alerts: []}
  - {eval_time: 120m, alertname: HAProxyFleetIdentityExpires, exp_alerts: []}
  - {eval_time: 120m, alertname: HAProxyCertificateIssuerFails, exp_alerts: []}
  - eval_time: 6m
    alertname: HAProxyRetainedViewNotReady
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations: *view
- name: two API servers of which none is active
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
        summary: The serving certificate of the aggregated API is good for 6.5 more days
        description: It is overdue. Once it has expired, what is retained cannot be seen, and namespaces are not deleted. Recovery does not depend on it.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#certificates
- name: identities of the fleet that was not renewed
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
        summary: The certificate of b in edge is good for 6.5 more days
        description: It is overdue. Once it has expired, controllers and agents refuse each other, no proxy is brought anything, and new proxies stay empty.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#certificates
- name: the identity of a controller alone that was not renewed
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
        summary: The certificate of c in edge is good for 6.5 more days
        description: It is overdue. Once it has expired, controllers and agents refuse each other, no proxy is brought anything, and new proxies stay empty.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#certificates
- name: an issuer that fails, and one that never succeeded, and one that does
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
        summary: An issuer has not kept its certificates for an hour
        description: Its readiness and its log name what stands in the way. On a new installation nothing starts without them; else they are renewed a month before they end, and nothing is broken yet.
        runbook_url: https://github.com/holdfast-project/holdfast/blob/main/docs/operations.md#certificates
    - exp_labels: {severity: warning, namespace: new}
      exp_annotations: *issuer
