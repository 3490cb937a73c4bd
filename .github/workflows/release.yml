name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - name: Check that the tag names the version in package.json
        run: test "$GITHUB_REF_NAME" = "v$(jq -r .version package.json)"

  stages:
    needs: version
    uses: ./.github/workflows/nightly.yml

  release:
    needs: stages
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v6
        with:
          pattern: tests-*
          path: build/stages
      - name: Join the records of the stages
        run: |
          mkdir .git/test-records
          cat build/stages/*/.git/test-records/stages.jsonl >.git/test-records/stages.jsonl
      - run: npm run release
      - name: Build the image
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build -f deploy/Dockerfile -t "flotilla:$version" .
          docker run --rm "flotilla:$version" --version
          cd build/release
          docker save "flotilla:$version" | gzip >"flotilla-$version-image-x64.tar.gz"
          sha256sum "flotilla-$version-image-x64.tar.gz" >>SHA256SUMS
        shell: bash
      - name: Create a draft of the release
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file build/release/RELEASE-NOTES.md build/release/*
        env:
          GH_TOKEN: ${{ github.token }}
