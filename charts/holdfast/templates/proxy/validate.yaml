{{- /* Checks of the proxies' placement and ports. This file renders nothing. */}}
{{- $v := .Values.proxy }}
{{- $isDaemonSet := eq (toString $v.kind) "DaemonSet" }}
{{- $usesNodePorts := or $v.hostNetwork $v.hostPorts }}
{{- $strategy := include "holdfast.proxyStrategy" . | fromJson }}
{{- $ports := include "holdfast.proxyPorts" . | fromJson }}

{{- if and $isDaemonSet $v.autoscaling.enabled }}
{{- fail "proxy.autoscaling.enabled needs proxy.kind=Deployment" }}
{{- end }}
{{- if eq (toString $strategy.type) (ternary "Recreate" "OnDelete" $isDaemonSet) }}
{{- fail (printf "proxy.updateStrategy.type: a %s does not support %s; use RollingUpdate" (ternary "DaemonSet" "Deployment" $isDaemonSet) $strategy.type) }}
{{- end }}
{{- if and $isDaemonSet $usesNodePorts (not (has (dig "rollingUpdate" "maxSurge" 0 $strategy | toString) (list "0" "0%"))) }}
{{- fail "proxy.updateStrategy.rollingUpdate.maxSurge must be 0 with proxy.hostPorts or proxy.hostNetwork, because a second pod cannot get the node's ports and the rollout would never complete" }}
{{- end }}
{{- if and $v.hostNetwork $v.hostPorts }}
{{- fail "proxy.hostPorts has no effect with proxy.hostNetwork; set proxy.containerPorts instead" }}
{{- end }}
{{- if and $isDaemonSet $usesNodePorts (gt (include "holdfast.fleets" . | fromJsonArray | len) 1) }}
{{- fail "namespaces: the DaemonSets of several fleets cannot share the ports of a node; install each fleet as its own release, with its own proxy.nodeSelector" }}
{{- end }}
{{- if lt (list (int $ports.http) (int $ports.https) 8404 8405 9444 9445 | uniq | len) 6 }}
{{- fail "proxy.containerPorts must differ from each other, and from the internal ports 8404, 8405, 9444 and 9445" }}
{{- end }}
{{- if and $v.service.loadBalancerIP (ne $v.service.type "LoadBalancer") }}
{{- fail "proxy.service.loadBalancerIP needs proxy.service.type LoadBalancer" }}
{{- end }}
{{- if and (gt (len ($v.service.ipFamilies | default list)) 1) (not (hasSuffix "DualStack" (toString $v.service.ipFamilyPolicy))) }}
{{- fail "two proxy.service.ipFamilies need proxy.service.ipFamilyPolicy PreferDualStack or RequireDualStack" }}
{{- end }}
