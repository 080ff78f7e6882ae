---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    haproxy-haptic.org/schema-revision: "2"
  name: haproxycfgs.haproxy-haptic.org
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
        description: |-
          HAProxyCfg stores a rendered HAProxy configuration. It is written by the controller and has one of
          three roles: the current configuration of a template, a render that HAProxy rejected, or a
          checkpoint. A checkpoint is a configuration that a pod acknowledged and from which new pods can be
          started. It has spec.retainedPlan and the label haproxy-haptic.org/retained-for.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: spec holds the path and content of the configuration file.
            properties:
              checksum:
                description: |-
                  checksum is the content checksum, which covers the configuration and its auxiliary files. It
                  has 16 lower-case hex digits.
                minLength: 1
                type: string
              compressed:
                description: compressed is true if content is zstd-compressed and
                  base64-encoded.
                type: boolean
              content:
                description: |-
                  content is the text of the configuration. If compressed is true, it is zstd-compressed and
                  base64-encoded.
                minLength: 1
                type: string
              path:
                description: path is the path of the configuration file.
                minLength: 1
                type: string
              retainedPlan:
                description: |-
                  retainedPlan is the encoded plan of the configuration, with the descriptors of its auxiliary
                  files. It is set only on checkpoints.
                type: string
            required:
            - checksum
            - content
            - path
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            description: |-
              status references the auxiliary files and lists the pods that run the configuration. On a template's
              current configuration, it also references the checkpoints.
            properties:
              auxiliaryFiles:
                description: auxiliaryFiles references the objects that store the
                  configuration's auxiliary files.
                properties:
                  crtListFiles:
                    description: crtListFiles references HAProxyCRTListFile objects.
                    items:
                      description: FileReference references the object that stores
                        an auxiliary file.
                      properties:
                        kind:
                          description: kind is the kind of the object.
                          type: string
                        name:
                          description: name is the name of the object.
                          type: string
                        namespace:
                          description: namespace is the namespace of the object. It
                            must equal that of the HAProxyCfg.
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  generalFiles:
                    description: generalFiles references HAProxyGeneralFile objects.
                    items:
                      description: FileReference references the object that stores
                        an auxiliary file.
                      properties:
                        kind:
                          description: kind is the kind of the object.
                          type: string
                        name:
                          description: name is the name of the object.
                          type: string
                        namespace:
                          description: namespace is the namespace of the object. It
                            must equal that of the HAProxyCfg.
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  mapFiles:
                    description: mapFiles references HAProxyMapFile objects.
                    items:
                      description: FileReference references the object that stores
                        an auxiliary file.
                      properties:
                        kind:
                          description: kind is the kind of the object.
                          type: string
                        name:
                          description: name is the name of the object.
                          type: string
                        namespace:
                          description: namespace is the namespace of the object. It
                            must equal that of the HAProxyCfg.
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  secretFiles:
                    description: |-
                      secretFiles references Secrets that each hold a file whose content is stored only in that
                      Secret.
                    items:
                      description: FileReference references the object that stores
                        an auxiliary file.
                      properties:
                        kind:
                          description: kind is the kind of the object.
                          type: string
                        name:
                          description: name is the name of the object.
                          type: string
                        namespace:
                          description: namespace is the namespace of the object. It
                            must equal that of the HAProxyCfg.
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  setID:
                    description: |-
                      setID identifies this set of files. It equals the HAProxyCfg's
                      haproxy-haptic.org/auxiliary-set-id annotation.
                    type: string
                  sslCaFiles:
                    description: sslCaFiles references Secrets that each hold a CA
                      bundle.
                    items:
                      description: FileReference references the object that stores
                        an auxiliary file.
                      properties:
                        kind:
                          description: kind is the kind of the object.
                          type: string
                        name:
                          description: name is the name of the object.
                          type: string
                        namespace:
                          description: namespace is the namespace of the object. It
                            must equal that of the HAProxyCfg.
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  sslCertificates:
                    description: sslCertificates references Secrets that each hold
                      a certificate and its private key.
                    items:
                      description: FileReference references the object that stores
                        an auxiliary file.
                      properties:
                        kind:
                          description: kind is the kind of the object.
                          type: string
                        name:
                          description: name is the name of the object.
                          type: string
                        namespace:
                          description: namespace is the namespace of the object. It
                            must equal that of the HAProxyCfg.
                          type: string
                      required:
                      - kind
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
                x-kubernetes-preserve-unknown-fields: true
              conditions:
                description: conditions are the latest observations of the object's
                  state.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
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
                description: |-
                  deployedToPods has one entry for each pod that runs the configuration. A checkpoint has
                  exactly one entry: the receipt of the pod that acknowledged it.
                items:
                  description: |-
                    PodDeploymentStatus describes the deployment of a configuration or file to one pod. On a
                    checkpoint it is the receipt (ADR-0033): a historical record, which does not imply that the pod
                    still exists or still runs the configuration.
                  properties:
                    appliedPlanID:
                      description: appliedPlanID is the ID of the last plan that the
                        pod accepted.
                      type: string
                    checksum:
                      description: checksum is the spec.checksum of the configuration
                        or file that was sent to the pod.
                      type: string
                    consecutiveErrors:
                      description: consecutiveErrors is the number of failed deployments
                        since the last successful one.
                      minimum: 0
                      type: integer
                    lastError:
                      description: lastError is the error message of the last failed
                        deployment.
                      type: string
                    mode:
                      description: mode is how the pod applied the configuration.
                      enum:
                      - runtime
                      - file_only
                      - reload
                      - scheduled
                      - noop
                      - rejected
                      type: string
                    podName:
                      description: podName is the name of the pod. It is the key of
                        the list.
                      type: string
                    podRuntimeID:
                      description: |-
                        podRuntimeID identifies one run of the proxy container. It changes when the container
                        restarts.
                      type: string
                    podUID:
                      description: podUID is the UID of the pod. It distinguishes
                        pods that had the same name.
                      type: string
                    reasons:
                      description: reasons explains why that mode was chosen.
                      items:
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    runningPlanID:
                      description: runningPlanID is the ID of the plan that the HAProxy
                        worker loaded when it started.
                      type: string
                    workerOpsPlanID:
                      description: |-
                        workerOpsPlanID is the ID of the plan that the HAProxy worker reached through runtime API
                        operations.
                      type: string
                  required:
                  - podName
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - podName
                x-kubernetes-list-type: map
              observedGeneration:
                description: observedGeneration is the metadata.generation that the
                  controller last processed.
                format: int64
                type: integer
              retainedConfigs:
                description: |-
                  retainedConfigs references the committed checkpoints, newest first. It is used only on a template's
                  current configuration.
                items:
                  description: RetainedConfigReference references a checkpoint.
                  properties:
                    change:
                      description: |-
                        change names what changed since the checkpoint that this one replaced, in at most 100 bytes.
                        It is only displayed, and is not recorded in strict mode.
                      type: string
                    checksum:
                      description: checksum is the expected spec.checksum of the checkpoint.
                      type: string
                    name:
                      description: name is the name of the checkpoint's HAProxyCfg.
                      type: string
                    replacedAt:
                      description: |-
                        replacedAt is when the checkpoint stopped being the newest one.
                        It is not recorded in strict mode.
                      format: date-time
                      type: string
                    uid:
                      description: uid is the UID of the checkpoint's HAProxyCfg.
                      type: string
                  required:
                  - checksum
                  - name
                  - uid
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              validationError:
                description: validationError is HAProxy's error message. It is set
                  only on rejected renders.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
