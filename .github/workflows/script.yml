name: Run a script of .ci

on:
  workflow_call:
    inputs:
      script:
        type: string
        required: true
      arguments:
        description: One on each line.
        type: string
      name:
        description: The name of the job's artifact.
        type: string
        required: true
      records:
        description: Jobs with the same value continue each other's records.
        type: string

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The scripts need root and Debian's packages. The tests create namespaces and mount small disks, which needs --privileged.
    container:
      image: node:20-bookworm
      options: --privileged --init --shm-size 2g
    steps:
      - uses: actions/checkout@v6
        with:
          # The compatibility tests take the released versions from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Let root use the clone, which belongs to the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache/restore@v4
        if: inputs.records
        with:
          path: .git/test-records
          key: records-${{ inputs.records }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: records-${{ inputs.records }}-
      - run: |
          mapfile -t arguments < <(grep . <<<"$ARGUMENTS")
          bash ".ci/$SCRIPT" "${arguments[@]}"
        shell: bash
        # The records are saved even if this step runs out of time.
        timeout-minutes: 170
        env:
          SCRIPT: ${{ inputs.script }}
          ARGUMENTS: ${{ inputs.arguments }}
      - uses: actions/cache/save@v4
        if: always() && inputs.records
        with:
          path: .git/test-records
          key: records-${{ inputs.records }}-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Keep the timings, the logs and the records
        if: always()
        uses: actions/upload-artifact@v6
        with:
          name: tests-${{ inputs.name }}-${{ github.run_attempt }}
          path: |
            build/tests
            .git/test-records
          include-hidden-files: true
          if-no-files-found: ignore
