# The slow tests, each night.
name: nightly
on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  slow:
    strategy:
      fail-fast: false
      matrix:
        target: [test-slow, test-slow-lab]
    uses: ./.github/workflows/debian.yml
    with:
      target: ${{ matrix.target }}
