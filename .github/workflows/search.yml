name: Search

on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: A failing seed to explain. Leave it empty to search.
      explanation:
        description: Its cause, and the commit that fixes it.

permissions:
  contents: read

# Each run continues the records of the previous one.
concurrency: search

jobs:
  search:
    uses: ./.github/workflows/script.yml
    with:
      script: search
      arguments: |-
        ${{ inputs.seed && 'explain' || '500' }}
        ${{ inputs.seed || '--tests' }}
        ${{ inputs.seed && inputs.explanation || '' }}
      name: search
      records: search
