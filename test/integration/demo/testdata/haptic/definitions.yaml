# Test CRDs modeled on HAPTIC's. They have the same names as Holdfast's, but prune unknown fields
# at the root, in spec and in status. The last kind exists only in HAPTIC. docs/design/stored-format.md
# describes the stored format.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxycfgs.haproxy-haptic.org
  annotations:
    controller-gen.kubebuilder.io/version: v0.20.0
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyCfg
    listKind: HAProxyCfgList
    plural: haproxycfgs
    shortNames:
    - hpcfg
    singular: haproxycfg
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.checksum
      name: Checksum
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              checksum:
                minLength: 1
                type: string
              compressed:
                type: boolean
              content:
                minLength: 1
                type: string
              path:
                minLength: 1
                type: string
              retainedPlan:
                type: string
            required:
            - checksum
            - content
            - path
            type: object
          status:
            properties:
              auxiliaryFiles:
                properties:
                  crtListFiles:
                    items:
                      properties:
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  generalFiles:
                    items:
                      properties:
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  mapFiles:
                    items:
                      properties:
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  setID:
                    type: string
                  sslCaFiles:
                    items:
                      properties:
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  sslCertificates:
                    items:
                      properties:
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              deployedToPods:
                items:
                  properties:
                    appliedPlanID:
                      type: string
                    checksum:
                      type: string
                    consecutiveErrors:
                      minimum: 0
                      type: integer
                    lastError:
                      type: string
                    mode:
                      enum:
                      - runtime
                      - file_only
                      - reload
                      - scheduled
                      - noop
                      - rejected
                      type: string
                    podName:
                      type: string
                    podRuntimeID:
                      type: string
                    podUID:
                      type: string
                    reasons:
                      items:
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    runningPlanID:
                      type: string
                    workerOpsPlanID:
                      type: string
                  required:
                  - podName
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - podName
                x-kubernetes-list-type: map
              observedGeneration:
                format: int64
                type: integer
              retainedConfigs:
                items:
                  properties:
                    checksum:
                      type: string
                    name:
                      type: string
                    uid:
                      type: string
                  required:
                  - checksum
                  - name
                  - uid
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              validationError:
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxycrtlistfiles.haproxy-haptic.org
  annotations:
    controller-gen.kubebuilder.io/version: v0.20.0
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyCRTListFile
    listKind: HAProxyCRTListFileList
    plural: haproxycrtlistfiles
    shortNames:
    - hpcl
    singular: haproxycrtlistfile
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.listName
      name: List
      type: string
    - jsonPath: .spec.path
      name: Path
      type: string
    - jsonPath: .spec.checksum
      name: Checksum
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              checksum:
                minLength: 1
                type: string
              compressed:
                type: boolean
              empty:
                type: boolean
              entries:
                minLength: 1
                type: string
              listName:
                minLength: 1
                type: string
              path:
                minLength: 1
                type: string
            required:
            - checksum
            - listName
            - path
            type: object
            x-kubernetes-validations:
            - message: 'set either entries or empty: true'
              rule: (has(self.entries) && size(self.entries) > 0) != (has(self.empty)
                && self.empty)
            - message: an empty file is uncompressed and has the checksum of zero
                bytes
              rule: '!(has(self.empty) && self.empty) || (!(has(self.compressed) &&
                self.compressed) && self.checksum == ''sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'')'
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              deployedToPods:
                items:
                  properties:
                    appliedPlanID:
                      type: string
                    checksum:
                      type: string
                    consecutiveErrors:
                      minimum: 0
                      type: integer
                    lastError:
                      type: string
                    mode:
                      enum:
                      - runtime
                      - file_only
                      - reload
                      - scheduled
                      - noop
                      - rejected
                      type: string
                    podName:
                      type: string
                    podRuntimeID:
                      type: string
                    podUID:
                      type: string
                    reasons:
                      items:
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    runningPlanID:
                      type: string
                    workerOpsPlanID:
                      type: string
                  required:
                  - podName
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - podName
                x-kubernetes-list-type: map
              observedGeneration:
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxygeneralfiles.haproxy-haptic.org
  annotations:
    controller-gen.kubebuilder.io/version: v0.20.0
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyGeneralFile
    listKind: HAProxyGeneralFileList
    plural: haproxygeneralfiles
    shortNames:
    - hpgf
    singular: haproxygeneralfile
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.fileName
      name: File
      type: string
    - jsonPath: .spec.path
      name: Path
      type: string
    - jsonPath: .spec.checksum
      name: Checksum
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              caFile:
                type: boolean
              checksum:
                minLength: 1
                type: string
              compressed:
                type: boolean
              content:
                minLength: 1
                type: string
              empty:
                type: boolean
              fileName:
                minLength: 1
                type: string
              path:
                minLength: 1
                type: string
            required:
            - checksum
            - fileName
            - path
            type: object
            x-kubernetes-validations:
            - message: 'set either content or empty: true'
              rule: (has(self.content) && size(self.content) > 0) != (has(self.empty)
                && self.empty)
            - message: an empty file is uncompressed and has the checksum of zero
                bytes
              rule: '!(has(self.empty) && self.empty) || (!(has(self.compressed) &&
                self.compressed) && self.checksum == ''sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'')'
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              deployedToPods:
                items:
                  properties:
                    appliedPlanID:
                      type: string
                    checksum:
                      type: string
                    consecutiveErrors:
                      minimum: 0
                      type: integer
                    lastError:
                      type: string
                    mode:
                      enum:
                      - runtime
                      - file_only
                      - reload
                      - scheduled
                      - noop
                      - rejected
                      type: string
                    podName:
                      type: string
                    podRuntimeID:
                      type: string
                    podUID:
                      type: string
                    reasons:
                      items:
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    runningPlanID:
                      type: string
                    workerOpsPlanID:
                      type: string
                  required:
                  - podName
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - podName
                x-kubernetes-list-type: map
              observedGeneration:
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxymapfiles.haproxy-haptic.org
  annotations:
    controller-gen.kubebuilder.io/version: v0.20.0
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyMapFile
    listKind: HAProxyMapFileList
    plural: haproxymapfiles
    shortNames:
    - hpmap
    singular: haproxymapfile
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.mapName
      name: Map
      type: string
    - jsonPath: .spec.path
      name: Path
      type: string
    - jsonPath: .spec.checksum
      name: Checksum
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              checksum:
                minLength: 1
                type: string
              compressed:
                type: boolean
              empty:
                type: boolean
              entries:
                minLength: 1
                type: string
              mapName:
                minLength: 1
                type: string
              path:
                minLength: 1
                type: string
            required:
            - checksum
            - mapName
            - path
            type: object
            x-kubernetes-validations:
            - message: 'set either entries or empty: true'
              rule: (has(self.entries) && size(self.entries) > 0) != (has(self.empty)
                && self.empty)
            - message: an empty file is uncompressed and has the checksum of zero
                bytes
              rule: '!(has(self.empty) && self.empty) || (!(has(self.compressed) &&
                self.compressed) && self.checksum == ''sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'')'
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              deployedToPods:
                items:
                  properties:
                    appliedPlanID:
                      type: string
                    checksum:
                      type: string
                    consecutiveErrors:
                      minimum: 0
                      type: integer
                    lastError:
                      type: string
                    mode:
                      enum:
                      - runtime
                      - file_only
                      - reload
                      - scheduled
                      - noop
                      - rejected
                      type: string
                    podName:
                      type: string
                    podRuntimeID:
                      type: string
                    podUID:
                      type: string
                    reasons:
                      items:
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    runningPlanID:
                      type: string
                    workerOpsPlanID:
                      type: string
                  required:
                  - podName
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - podName
                x-kubernetes-list-type: map
              observedGeneration:
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxytemplateconfigs.haproxy-haptic.org
  annotations:
    controller-gen.kubebuilder.io/version: v0.20.0
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyTemplateConfig
    listKind: HAProxyTemplateConfigList
    plural: haproxytemplateconfigs
    shortNames:
    - htplcfg
    - haptpl
    singular: haproxytemplateconfig
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Validated")].status
      name: Validated
      type: string
    - jsonPath: .status.conditions[?(@.type=="Validated")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              controller:
                properties:
                  configPublishing:
                    properties:
                      compressionThreshold:
                        format: int64
                        minimum: 0
                        type: integer
                    type: object
                  leaderElection:
                    properties:
                      enabled:
                        default: true
                        type: boolean
                      leaseDuration:
                        type: string
                      leaseName:
                        type: string
                      renewDeadline:
                        type: string
                      retryPeriod:
                        type: string
                    type: object
                type: object
              dataplane:
                properties:
                  configPublishInterval:
                    type: string
                  deploymentTimeout:
                    type: string
                  driftPreventionInterval:
                    type: string
                  minDeploymentInterval:
                    type: string
                type: object
              files:
                additionalProperties:
                  properties:
                    template:
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                type: object
              haproxyConfig:
                properties:
                  template:
                    minLength: 1
                    type: string
                required:
                - template
                type: object
              maps:
                additionalProperties:
                  properties:
                    template:
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                type: object
              podSelector:
                properties:
                  matchLabels:
                    additionalProperties:
                      type: string
                    minProperties: 1
                    type: object
                required:
                - matchLabels
                type: object
              sslCertificates:
                additionalProperties:
                  properties:
                    template:
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                type: object
              templateSnippets:
                additionalProperties:
                  properties:
                    template:
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                type: object
              templatingSettings:
                properties:
                  extraContext:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              watchedResources:
                additionalProperties:
                  properties:
                    apiVersion:
                      minLength: 1
                      type: string
                    fieldSelector:
                      type: string
                    indexBy:
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    labelSelector:
                      type: string
                    namespaces:
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    resources:
                      minLength: 1
                      type: string
                  required:
                  - apiVersion
                  - resources
                  type: object
                type: object
            required:
            - haproxyConfig
            - podSelector
            type: object
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              observedGeneration:
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: haproxytemplatelibraries.haproxy-haptic.org
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyTemplateLibrary
    listKind: HAProxyTemplateLibraryList
    plural: haproxytemplatelibraries
    singular: haproxytemplatelibrary
    shortNames:
    - htpllib
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              revision:
                type: string
