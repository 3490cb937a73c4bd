name: Run a script of .ci

on:
  workflow_call:
    inputs:
      script:
        type: string
        required: true
      stage:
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
      - run: bash ".ci/$SCRIPT" ${STAGE:+"$STAGE"}
        env:
          SCRIPT: ${{ inputs.script }}
          STAGE: ${{ inputs.stage }}
      - name: Keep the timings and the logs
        if: always()
        uses: actions/upload-artifact@v6
        with:
          name: tests-${{ inputs.stage || inputs.script }}
          path: build/tests
          if-no-files-found: ignore
