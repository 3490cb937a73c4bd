name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  run:
    uses: ./.github/workflows/script.yml
    with:
      script: run
      name: run

  # What a newcomer runs: no privileges and no optional programs.
  npm-test:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - run: npm test
      - name: Keep the timings and the logs
        if: always()
        uses: actions/upload-artifact@v6
        with:
          name: tests-${{ matrix.os }}
          path: build/tests
