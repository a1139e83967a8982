name: Something is missing
description: A feature, a page, an example.
labels: [enhancement]
body:
  - type: textarea
    id: case
    attributes:
      label: What do you want to do?
      description: Describe your use case as well as the feature. There may already be a way to do it.
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: How do you do it today?
