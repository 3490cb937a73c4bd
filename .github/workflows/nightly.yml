name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [quick, long, simulator, planted-bugs]
    uses: ./.github/workflows/script.yml
    with:
      script: nightly
      arguments: ${{ matrix.stage }}
      name: ${{ matrix.stage }}
      # A job runs only the checks that have no valid record from an earlier job.
      records: ${{ matrix.stage }}

  # A release does not wait for these.
  optional:
    if: github.ref_type != 'tag'
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: seeded, script: nightly, arguments: seeded }
          - { name: newest-bun, script: newest-bun }
          - { name: cost, script: cost }
    uses: ./.github/workflows/script.yml
    with:
      script: ${{ matrix.script }}
      arguments: ${{ matrix.arguments }}
      name: ${{ matrix.name }}
