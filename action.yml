name: Highwater
description: Check the models of Kafka's leader elections, or run the conformance suite, with JUnit output and a job summary
inputs:
  command:
    description: check or conformance
    default: check
  target:
    description: The target of conformance, such as exec:./adapter or kafka:127.0.0.1:9092
    default: ""
  args:
    description: More arguments, such as "--quick" for a check that takes seconds, or "kraft --time 10m". Quotes group words; nothing is expanded
    default: ""
  junit:
    description: Where to write the JUnit XML
    default: highwater-junit.xml
  binary:
    description: An installed highwater to use. Without it the action builds one, which needs Rust 1.90 or newer
    default: ""
outputs:
  verdict:
    description: holds, violated, incomplete or error. The step fails on all but holds
    value: ${{ steps.run.outputs.verdict }}
runs:
  using: composite
  steps:
    - id: run
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/.ci/action"
      env:
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_TARGET: ${{ inputs.target }}
        INPUT_ARGS: ${{ inputs.args }}
        INPUT_JUNIT: ${{ inputs.junit }}
        INPUT_BINARY: ${{ inputs.binary }}
