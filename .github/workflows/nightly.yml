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
        stage:
          [
            quick,
            smoke,
            components,
            e2e,
            generated,
            compatibility,
            timing,
            seeded,
            balanced,
            compiled,
            simulator,
            planted-bugs,
            newest-bun,
            cost,
          ]
    uses: ./.github/workflows/script.yml
    with:
      script: nightly
      arguments: ${{ matrix.stage }}
      name: ${{ matrix.stage }}
      # A job that is started again resumes its stage. The next night begins anew, because Bun may have changed.
      records: ${{ matrix.stage }}-${{ github.run_id }}
