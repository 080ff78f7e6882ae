# Each policy of shop is named after its case, and so is its Service. The policies with System have stable backend names.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}]}
---
kind: Gateway
metadata: {namespace: edge, name: second}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: guest.org, allowedRoutes: {namespaces: {from: All}}}]}
---
kind: Service
metadata: {namespace: shop, name: sections}
spec: {ports: [{name: http, port: 80}, {name: admin, port: 81}]}
---
kind: Service
metadata: {namespace: shop, name: conflict}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: mistyped}
spec: {ports: [{name: http, port: 80}, {name: admin, port: 81}]}
---
kind: Service
metadata: {namespace: shop, name: new}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: waiting-edit}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: held-edit}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: options}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: names}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: other-group}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: kind}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: foreign-ca}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: intermediate}
spec: {ports: [{name: http, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: waived, annotations: {haproxy-haptic.org/ignore-policies: BackendTLSPolicy/waived}}
spec: {ports: [{name: http, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.org]
  rules:
  - {matches: [{path: {value: /sections}}], backendRefs: [{name: sections, port: 80}]}
  - {matches: [{path: {value: /conflict}}], backendRefs: [{name: conflict, port: 80}]}
  - {matches: [{path: {value: /mistyped}}], backendRefs: [{name: mistyped, port: 80}]}
  - {matches: [{path: {value: /new}}], backendRefs: [{name: new, port: 80}]}
  - {matches: [{path: {value: /waiting-edit}}], backendRefs: [{name: waiting-edit, port: 80}]}
  - {matches: [{path: {value: /held-edit}}], backendRefs: [{name: held-edit, port: 80}]}
  - {matches: [{path: {value: /options}}], backendRefs: [{name: options, port: 80}]}
  - {matches: [{path: {value: /names}}], backendRefs: [{name: names, port: 80}]}
  - {matches: [{path: {value: /other-group}}], backendRefs: [{name: other-group, port: 80}]}
  - {matches: [{path: {value: /kind}}], backendRefs: [{name: kind, port: 80}]}
  - {matches: [{path: {value: /foreign-ca}}], backendRefs: [{name: foreign-ca, port: 80}]}
  - {matches: [{path: {value: /intermediate}}], backendRefs: [{name: intermediate, port: 80}]}
  - {matches: [{path: {value: /waived}}], backendRefs: [{name: waived, port: 80}]}
  - {matches: [{path: {value: /sections-admin}}], backendRefs: [{name: sections, port: 81}]}
  - {matches: [{path: {value: /mistyped-admin}}], backendRefs: [{name: mistyped, port: 81}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: sections}
spec: {targetRefs: [{group: '', kind: Service, name: sections}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: sections-admin}
spec: {targetRefs: [{group: '', kind: Service, name: sections, sectionName: admin}], validation: {hostname: admin.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: conflict-older}
spec: {targetRefs: [{group: '', kind: Service, name: conflict}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: conflict-a-newer}
spec: {targetRefs: [{group: '', kind: Service, name: conflict}], validation: {hostname: a.internal, caCertificateRefs: [{group: '', kind: Secret, name: missing}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: conflict-waiting, labels: {state: waiting}}
spec: {targetRefs: [{group: '', kind: Service, name: conflict}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: mistyped}
spec: {targetRefs: [{group: '', kind: Service, name: mistyped, sectionName: htps}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: mistyped-admin}
spec: {targetRefs: [{group: '', kind: Service, name: mistyped, sectionName: admin}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: new, labels: {state: waiting}}
spec: {targetRefs: [{group: '', kind: Service, name: new}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: waiting-edit}
spec: {targetRefs: [{group: '', kind: Service, name: waiting-edit}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: waiting-edit, labels: {state: waiting}}
spec: {targetRefs: [{group: '', kind: Service, name: waiting-edit}], validation: {hostname: a.internal, caCertificateRefs: [{group: '', kind: Secret, name: missing}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: held-edit}
spec: {targetRefs: [{group: '', kind: Service, name: held-edit}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: held-edit, labels: {state: held}}
spec: {targetRefs: [{group: '', kind: Service, name: absent}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: options}
spec: {targetRefs: [{group: '', kind: Service, name: options}], validation: {hostname: a.internal, wellKnownCACertificates: System}, options: {example.org/a: b}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: names}
spec: {targetRefs: [{group: '', kind: Service, name: names}], validation: {hostname: a.internal, wellKnownCACertificates: System, subjectAltNames: [{type: Hostname, hostname: b.internal}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: other-group}
spec: {targetRefs: [{group: core, kind: Service, name: other-group}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: kind}
spec: {targetRefs: [{group: '', kind: Service, name: kind}], validation: {hostname: a.internal, caCertificateRefs: [{group: '', kind: Bundle, name: ca}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: foreign-ca}
spec: {targetRefs: [{group: '', kind: Service, name: foreign-ca}], validation: {hostname: a.internal, caCertificateRefs: [{group: '', kind: Secret, name: ca, namespace: guest}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: intermediate}
spec: {targetRefs: [{group: '', kind: Service, name: intermediate}], validation: {hostname: a.internal, caCertificateRefs: [{group: '', kind: Secret, name: intermediate}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: waived}
spec: {targetRefs: [{group: '', kind: Service, name: waived}], validation: {hostname: a.internal, wellKnownCACertificates: System}}
---
kind: Secret
metadata: {namespace: guest, name: ca, labels: {ca: root}}
---
kind: Secret
metadata: {namespace: shop, name: intermediate, labels: {ca: intermediate}}
---
# The guest may use only one of its Services, and learns no name from shop.
kind: HTTPRoute
metadata: {namespace: guest, name: site}
spec:
  parentRefs: [{namespace: edge, name: second}]
  rules:
  - {backendRefs: [{namespace: shop, name: intermediate, port: 80}]}
  - {matches: [{path: {value: /other}}], backendRefs: [{namespace: shop, name: sections, port: 80}]}
---
kind: ReferenceGrant
metadata: {namespace: shop, name: guest}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: guest}], to: [{group: '', kind: Service, name: intermediate}]}
