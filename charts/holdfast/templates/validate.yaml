{{- /* Checks that the schema cannot express. This file renders nothing.
The cluster's state may refuse an operation here. The only part of the manifest that it changes is kube-apiserver's port
in network-policies.yaml. */}}
{{- $full := eq .Values.mode "full" }}
{{- $apiserver := .Values.apiserver }}
{{- $proxy := .Values.proxy }}

{{- if and $apiserver.hostNetwork (eq (int $apiserver.containerPort) 10250) }}
{{- fail "apiserver.hostNetwork needs another apiserver.containerPort, because the kubelet listens on 10250" }}
{{- end }}
{{- if has (include "holdfast.logNamespace" .) (concat (include "holdfast.namespaces" . | fromJsonArray) ($apiserver.extraNamespaces | default list) (list .Release.Namespace)) }}
{{- fail "apiserver.changeLog.namespace must be used for nothing else, because everyone who can write its Secrets can erase records" }}
{{- end }}
{{- if not (or $full $apiserver.enabled) }}
{{- fail "apiserver.enabled=false installs only a fleet, so it needs mode=full" }}
{{- end }}
{{- if and (.Values.gatewayAPI).enabled (not (and $full .Values.ingress.enabled)) }}
{{- fail "gatewayAPI.enabled needs mode=full and ingress.enabled; to serve no Ingresses, set spec.ingress.gatewayAPI.exclusive" }}
{{- end }}
{{- if and (eq $proxy.service.type "ClusterIP") (or (and $proxy.service.externalTrafficPolicy (not $proxy.service.externalIPs)) $proxy.service.nodePorts) }}
{{- fail "proxy.service.externalTrafficPolicy and nodePorts need proxy.service.type LoadBalancer or NodePort" }}
{{- end }}
{{- if le (int $proxy.terminationGracePeriodSeconds) (int $proxy.preStopSleepSeconds) }}
{{- fail "proxy.terminationGracePeriodSeconds must be greater than proxy.preStopSleepSeconds" }}
{{- end }}
{{- if and $proxy.autoscaling.enabled (gt (int $proxy.autoscaling.minReplicas) (int $proxy.autoscaling.maxReplicas)) }}
{{- fail "proxy.autoscaling.minReplicas must not be greater than maxReplicas" }}
{{- end }}

{{- $peers := .Values.networkPolicy }}
{{- $policySelectsProxies := and $full (include "holdfast.networkPolicies" .) (not $proxy.hostNetwork) }}
{{- $lacksMetricsFrom := and $policySelectsProxies (kindIs "invalid" $peers.metricsFrom) }}
{{- $metricsAdvice := "set networkPolicy.metricsFrom to the namespace of your Prometheus, such as [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]" }}
{{- if and $lacksMetricsFrom .Values.monitoring.enabled }}
{{- fail (print "monitoring.enabled: nobody may read the proxies' metrics; " $metricsAdvice) }}
{{- end }}
{{- /* --reuse-values carries this former default through every release in which no policy selects the proxies. */}}
{{- $anyPrometheus := fromYaml "{namespaceSelector: {}, podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}" }}
{{- if and $policySelectsProxies (has $anyPrometheus ($peers.metricsFrom | default list)) }}
{{- fail (print "any tenant could label a pod as prometheus, and read the metrics of all tenants; " $metricsAdvice ", or to []") }}
{{- end }}
{{- if and $policySelectsProxies (include "holdfast.givenListeners" . | fromJson).proxyProtocol (not $peers.trafficFrom) }}
{{- fail "with listeners.proxyProtocol, any pod could claim any client address; set networkPolicy.trafficFrom to the addresses of your load balancer, such as [{ipBlock: {cidr: 10.0.0.0/24}}]; 0.0.0.0/0 accepts the risk" }}
{{- end }}

{{- /* Only a plain LoadBalancer has a default. Elsewhere, either policy could be wrong. */}}
{{- $service := $proxy.service }}
{{- $lacksTrafficPolicy := and $full (not $service.externalTrafficPolicy) }}
{{- $defaultsToLocal := and $lacksTrafficPolicy (eq $service.type "LoadBalancer") }}
{{- $trafficAdvice := "set proxy.service.externalTrafficPolicy to Local, which preserves the clients' addresses, but only nodes with a proxy accept connections; or to Cluster, with which all nodes do, but clients appear as nodes and pass allow lists for private networks" }}
{{- $listeners := include "holdfast.givenListeners" . | fromJson }}
{{- if and $lacksTrafficPolicy (not $defaultsToLocal) (or (eq $service.type "NodePort") $service.externalIPs) }}
{{- fail (print "node ports and external IPs have no default traffic policy; " $trafficAdvice) }}
{{- end }}
{{- if and $defaultsToLocal (or $listeners.proxyProtocol $listeners.trustedProxies) }}
{{- fail (print "a LoadBalancer with listeners.proxyProtocol or trustedProxies has no default traffic policy; " $trafficAdvice) }}
{{- end }}
{{- if and $defaultsToLocal $peers.trafficFrom }}
{{- fail (print "a LoadBalancer defaults to Local, with which networkPolicy.trafficFrom must admit the clients themselves; " $trafficAdvice) }}
{{- end }}

{{- /* lookup finds nothing in "helm template" and Argo CD. */}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}
{{- if not .Values.setupJob.enabled }}
{{- fail "setupJob.enabled=false is only for helm template, because a release that contains the fleet's namespace can delete it; remove the value" }}
{{- end }}
{{- $binding := lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "holdfast-apiserver:auth-delegator" }}
{{- $installedIn := "" }}
{{- with $binding }}{{ $installedIn = (first .subjects).namespace }}{{ end }}
{{- if $apiserver.enabled }}
{{- /* An installation that was applied with kubectl belongs to no Helm release, and can be adopted in place. */}}
{{- $adoptable := has (include "holdfast.owner" $binding) (list "/" (printf "%s/%s" .Release.Namespace .Release.Name)) }}
{{- if and $binding (or (ne $installedIn .Release.Namespace) (not $adoptable)) }}
{{- fail (printf "Holdfast's API server is already installed in namespace %s, and a cluster can have only one; to add a fleet, set mode=full, apiserver.enabled=false, apiserver.existingNamespace=%s, and your own namespaces and ingress.className" $installedIn $installedIn) }}
{{- end }}
{{- else if ne $installedIn $apiserver.existingNamespace }}
{{- fail (printf "apiserver.existingNamespace: Holdfast's API server is not installed in namespace %s" $apiserver.existingNamespace) }}
{{- end }}

{{- /* The API server's release scrapes all fleets. */}}
{{- if and $lacksMetricsFrom (not $apiserver.enabled) (lookup "v1" "ConfigMap" $apiserver.existingNamespace "holdfast-dashboard") }}
{{- fail (printf "the release in namespace %s monitors all fleets, but nobody may read the metrics of these proxies; %s" $apiserver.existingNamespace $metricsAdvice) }}
{{- end }}

{{- /* A change to Local can drop all clients. */}}
{{- if $defaultsToLocal }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- if eq (lookup "v1" "Service" $namespace "proxy" | dig "spec" "externalTrafficPolicy" "") "Cluster" }}
{{- fail (printf "the Service %s/proxy would change from Cluster to Local; %s" $namespace $trafficAdvice) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Pods with the standard memory cannot hold a large fleet. The leader accepts the capacity Standard only if the fleet fits. */}}
{{- if not (include "holdfast.isLarge" .) }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $containers := lookup "apps/v1" "Deployment" $namespace "holdfast-controller" | dig "spec" "template" "spec" "containers" (list dict) }}
{{- if has "--large-fleet" ((first $containers).args | default list) }}
{{- $template := lookup "haproxy-haptic.org/v1alpha1" "HAProxyTemplateConfig" $namespace "edge" }}
{{- $customCapacity := dig "spec" "templatingSettings" "extraContext" "ingress" "limits" "capacity" "" $template }}
{{- $isAccepted := empty $template }}
{{- range dig "status" "conditions" list $template }}
{{- if and (eq .type "Validated") (eq .status "True") (eq (int .observedGeneration) (int $template.metadata.generation)) }}{{ $isAccepted = true }}{{ end }}
{{- end }}
{{- if or (eq (dig "spec" "ingress" "limits" "capacity" $customCapacity $template) "Large") (not $isAccepted) }}
{{- fail (printf "capacity: the fleet in namespace %s is large; keep capacity=large, or first upgrade with capacity=large and spec.ingress.limits.capacity=Standard, and wait until its template is Validated" $namespace) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Helm resets omitted values, so an upgrade that forgets namespaces would delete the fleets. */}}
{{- if and $full .Release.IsUpgrade (not .Values.namespaces) }}
{{- range (lookup "apps/v1" "Deployment" "" "").items }}
{{- if and (eq .metadata.name "holdfast-controller") (ne .metadata.namespace "edge") (eq (include "holdfast.owner" .) (printf "%s/%s" $.Release.Namespace $.Release.Name)) }}
{{- fail (printf "namespaces: this release runs a fleet in namespace %s, which the default would delete; pass all your values again or use --reset-then-reuse-values, or set namespaces to remove the fleet" .metadata.namespace) }}
{{- end }}
{{- end }}
{{- end }}

{{- if (.Values.gatewayAPI).enabled }}
{{- range list "v1/GatewayClass" "v1/Gateway" "v1/HTTPRoute" "v1beta1/ReferenceGrant" }}
{{- if not ($.Capabilities.APIVersions.Has (print "gateway.networking.k8s.io/" .)) }}
{{- fail (printf "gatewayAPI.enabled: this cluster does not serve gateway.networking.k8s.io/%s; install the Gateway API's standard CRDs first" .) }}
{{- end }}
{{- end }}
{{- else if and (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/Gateway") (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" (include "holdfast.gatewayRole" .)) }}
{{- /* The gate would keep the previous template for its routes, but Helm would delete the RBAC that it needs. */}}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $live := lookup "haproxy-haptic.org/v1alpha1" "HAProxyTemplateConfig" $namespace "edge" | dig "spec" "ingress" "gatewayAPI" dict }}
{{- range (lookup "gateway.networking.k8s.io/v1" "Gateway" "" "").items }}
{{- $name := printf "%s/%s" .metadata.namespace .metadata.name }}
{{- $isSelected := or (not $live.gateways) (has "*" $live.gateways) (has $name $live.gateways) (has (print .metadata.namespace "/*") $live.gateways) }}
{{- if and $isSelected (eq .spec.gatewayClassName (get $live "class")) }}
{{- fail (printf "gatewayAPI.enabled: the fleet in namespace %s still serves the Gateway %s; keep the value true, or first delete that Gateway or change its class" $namespace $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- if $full }}
{{- with lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "haproxycfgs.haproxy-haptic.org" }}
{{- if not (index (first .spec.versions).schema.openAPIV3Schema "x-kubernetes-preserve-unknown-fields") }}
{{- fail (printf "mode: this cluster has HAPTIC's CRDs, which mode=full would replace; to audit HAPTIC instead, run this with the namespaces of its templates: helm upgrade --install %s CHART --namespace %s --create-namespace --set mode=audit --set 'namespaces={haptic}'" $.Release.Name $.Release.Namespace) }}
{{- end }}
{{- else }}
{{- if not $apiserver.enabled }}
{{- fail "apiserver.enabled=false needs the CRDs of an existing installation with mode=full" }}
{{- end }}
{{- end }}
{{- /* Reject a reordering of namespaces that would rename a fleet's IngressClass and so drop its routes. Only the first namespace's class has no suffix. */}}
{{- $hasTemplates := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "haproxytemplateconfigs.haproxy-haptic.org" }}
{{- if and .Values.ingress.enabled $hasTemplates (not ((.Values.spec).ingress).class) (not (.Values.spec).haproxyConfig) }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $template := lookup "haproxy-haptic.org/v1alpha1" "HAProxyTemplateConfig" $namespace "edge" }}
{{- $customClass := dig "spec" "templatingSettings" "extraContext" "ingress" "class" "" $template }}
{{- $live := dig "spec" "ingress" "class" $customClass $template | toString }}
{{- $class := include "holdfast.ingressClass" (dict "root" $ "namespace" $namespace) }}
{{- if and (ne $live $class) (has $live (list $.Values.ingress.className (printf "%s-%s" $.Values.ingress.className $namespace))) }}
{{- fail (printf "namespaces: this order would change the IngressClass of the fleet in namespace %s from %s to %s, and drop its routes; keep the first namespace first, and add new ones at the end" $namespace $live $class) }}
{{- end }}
{{- end }}
{{- end }}
{{- else }}
{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "Deployment" "" "").items }}
{{- if and (eq .metadata.name "holdfast-controller") (eq (include "holdfast.owner" .) (printf "%s/%s" $.Release.Namespace $.Release.Name)) }}
{{- fail (printf "mode: this release runs a fleet in namespace %s, which mode=audit would delete; keep mode=full, or uninstall the release to remove the fleet" .metadata.namespace) }}
{{- end }}
{{- end }}
{{- end }}
{{- range include "holdfast.namespaces" . | fromJsonArray }}
{{- if not (lookup "v1" "Namespace" "" .) }}
{{- fail (printf "namespaces: there is no namespace %s in this cluster; set the namespaces of HAPTIC's templates, or mode=full where there is no HAPTIC" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
