name: Bug report
description: Holdfast does not work as documented.
labels: [bug]
body:
- type: markdown
  attributes:
    value: |
      Do not report a vulnerability here. Follow `SECURITY.md` instead.

      This issue will be public. Do not attach Secrets or exported checkpoints, and remove host names that you want to keep private.
- type: textarea
  id: problem
  attributes:
    label: What happened, and what did you expect?
  validations:
    required: true
- type: textarea
  id: steps
  attributes:
    label: How can we reproduce it?
    description: Include the Ingress, route or settings involved. Steps that work after `make demo` help most.
  validations:
    required: true
- type: textarea
  id: versions
  attributes:
    label: Versions
    description: Name the Holdfast release or commit, the Kubernetes version, and how you installed Holdfast.
  validations:
    required: true
- type: textarea
  id: status
  attributes:
    label: Status and logs
    description: Paste the output of `kubectl retained status -n edge`, with your fleet's namespace, and any related log lines.
    render: text
