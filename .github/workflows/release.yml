# A tag such as v0.6.0 becomes a GitHub release with all packages and archives.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-24.04
    container: golang:1.26-bookworm # releases are built on Debian 12
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make release
        env: # git would refuse the checkout, which belongs to the runner's user
          GIT_CONFIG_COUNT: "1"
          GIT_CONFIG_KEY_0: safe.directory
          GIT_CONFIG_VALUE_0: "*"
      - run: make publish TAG="$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
