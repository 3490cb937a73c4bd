name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      script:
        description: The script in .ci to run
        type: choice
        options: [run, nightly]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 75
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
      - run: bash ".ci/$SCRIPT"
        env:
          SCRIPT: ${{ inputs.script || (github.event_name == 'schedule' && 'nightly') || 'run' }}
      - name: Keep the timings and the logs
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: tests
          path: build/tests
