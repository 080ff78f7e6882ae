name: Feature request
description: Propose something that Holdfast should do.
labels: [enhancement]
body:
- type: markdown
  attributes:
    value: "`ROADMAP.md` lists the planned features and the non-goals."
- type: textarea
  id: problem
  attributes:
    label: What do you want to do?
    description: Describe your use case, and how you handle it today.
  validations:
    required: true
- type: textarea
  id: proposal
  attributes:
    label: How could it work?
    description: Show an example manifest or command. If another controller has the feature, name it.
