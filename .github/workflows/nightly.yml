name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage:
          [
            components,
            e2e,
            generated,
            compatibility,
            timing,
            seeded,
            balanced,
            simulator,
            planted-bugs,
            newest-bun,
          ]
    uses: ./.github/workflows/script.yml
    with:
      script: nightly
      stage: ${{ matrix.stage }}
