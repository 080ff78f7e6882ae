---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    haproxy-haptic.org/schema-revision: "1"
  name: haproxycrtlistfiles.haproxy-haptic.org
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
        description: HAProxyCRTListFile stores a rendered HAProxy crt-list file. It
          is written by the controller.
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
            description: spec holds the path and content of the crt-list.
            properties:
              checksum:
                description: checksum is the SHA-256 of the uncompressed content,
                  as "sha256:" followed by 64 hex digits.
                minLength: 1
                type: string
              compressed:
                description: compressed is true if entries is zstd-compressed and
                  base64-encoded.
                type: boolean
              empty:
                description: empty is true if the file has zero bytes. In that case
                  entries is omitted.
                type: boolean
              entries:
                description: |-
                  entries is the content of the file. If compressed is true, it is zstd-compressed and
                  base64-encoded.
                minLength: 1
                type: string
              listName:
                description: listName is the base name of path.
                minLength: 1
                type: string
              path:
                description: path is the path of the file, as the rendered configuration
                  references it.
                minLength: 1
                type: string
            required:
            - checksum
            - listName
            - path
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - message: 'set either entries or empty: true'
              rule: (has(self.entries) && size(self.entries) > 0) != (has(self.empty)
                && self.empty)
            - message: an empty file is uncompressed and has the checksum of zero
                bytes
              rule: '!(has(self.empty) && self.empty) || (!(has(self.compressed) &&
                self.compressed) && self.checksum == ''sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'')'
          status:
            description: status lists the pods that have the file.
            properties:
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
                description: deployedToPods has one entry for each pod that has the
                  file.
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
