# The guide is docs/guides/jobs-in-ci.md.
name: ring apply
description: Install the verified ring client, apply manifests, and write the plan and the result to the job summary.

inputs:
  install-url:
    description: Address of the files of a ring release.
    required: true
  install-key:
    description: Public key that has signed these files.
    required: true
  mode:
    description: "`apply`, `plan` to stop after the plan, or `install` to only add ring to PATH."
    default: apply
  files:
    description: Manifests, Compose files or directories, one on each line. The default is the Compose file or ring.yaml.
  env-files:
    description: Files with values of variables, one on each line.
  profiles:
    description: Compose profiles, one on each line.
  namespace:
    description: Namespace of the objects that name none.
  release:
    description: Name of the release, instead of the name in the manifest.
  note:
    description: Text for the history. It needs a release.
  timeout:
    description: Maximum waiting time, such as 15m. The default is 10 minutes without progress.
  prune:
    description: Delete the deployments that have left the manifest.
    default: "false"
  rerun:
    description: Run unchanged jobs again.
    default: "false"
  working-directory:
    description: Directory in which ring runs.
    default: .

outputs:
  exit-code:
    description: Exit code of ring, or 1 after an invalid input or a failed installation.
    value: ${{ steps.ring.outputs.exit-code }}

runs:
  using: composite
  steps:
    - id: ring
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      # Inputs are variables, because the shell would run an expression in the script as code.
      env:
        RING_INSTALL_URL: ${{ inputs.install-url }}
        RING_INSTALL_KEY: ${{ inputs.install-key }}
        INPUT_MODE: ${{ inputs.mode }}
        INPUT_FILES: ${{ inputs.files }}
        INPUT_ENV_FILES: ${{ inputs.env-files }}
        INPUT_PROFILES: ${{ inputs.profiles }}
        INPUT_NAMESPACE: ${{ inputs.namespace }}
        INPUT_RELEASE: ${{ inputs.release }}
        INPUT_NOTE: ${{ inputs.note }}
        INPUT_TIMEOUT: ${{ inputs.timeout }}
        INPUT_PRUNE: ${{ inputs.prune }}
        INPUT_RERUN: ${{ inputs.rerun }}
      # The runner sends the signal of a cancellation only to its own child, so the script replaces this shell.
      run: exec bash "$GITHUB_ACTION_PATH/scripts/lib/github-action"
