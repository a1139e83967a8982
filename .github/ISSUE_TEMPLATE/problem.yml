name: Something does not work
description: You can't acquire a lock, you lose one, or an error is unclear.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Thank you. Please look at [Troubleshooting](../blob/main/docs/troubleshooting.md) first: it explains every error by its code.

        **Two programs hold one lock?** Please report that [privately](../blob/main/SECURITY.md).
  - type: textarea
    id: happened
    attributes:
      label: What did you do, and what happened?
      description: A few lines of code that show it are best. What did you expect?
    validations:
      required: true
  - type: textarea
    id: error
    attributes:
      label: The full error message
      description: It has a line for each server, and ends with a code. It has no passwords.
      render: text
  - type: textarea
    id: doctor
    attributes:
      label: What does `npx holdfast doctor --json` say?
      description: |
        Give the command the same servers as your program: `--nodes redis://…,redis://…`, or `HOLDFAST_NODES`. It briefly takes a test lock. The output includes server addresses, which you may redact, but never passwords.
      render: json
    validations:
      required: true
  - type: textarea
    id: options
    attributes:
      label: The options of `createLocker`, without passwords
      render: js
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Of holdfast, Node.js, ioredis (or the other client) and Redis or Valkey.
      placeholder: holdfast 0.8.0, Node 26.15, ioredis 6.2.0, Redis 7.4
    validations:
      required: true
  - type: textarea
    id: log
    attributes:
      label: The log, if it happens again
      description: Set `HOLDFAST_DEBUG=1` in the environment of your program. It then writes a line for everything that the library does.
      render: text
