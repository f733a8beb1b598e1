# A tag such as v0.8.0 becomes a GitHub release with all packages and archives.
name: release
on:
  push:
    tags: ["v*"]
permissions: {}
jobs:
  release:
    runs-on: ubuntu-26.04
    permissions:
      contents: write
    outputs:
      checksums: ${{ steps.checksums.outputs.base64 }}
    container: golang:1.27-bookworm # releases are built on Debian 12
    steps:
      - uses: actions/checkout@v7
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
      - id: checksums
        run: echo "base64=$(base64 -w 0 build/SHA256SUMS)" >>"$GITHUB_OUTPUT"
  # This is a job of its own, after the release is published, so that no failure of it can hold up a release.
  attest:
    needs: release
    runs-on: ubuntu-26.04
    permissions:
      id-token: write
      attestations: write
      artifact-metadata: write
    steps:
      - run: base64 -d <<<"$CHECKSUMS" >SHA256SUMS
        env:
          CHECKSUMS: ${{ needs.release.outputs.checksums }}
      - uses: actions/attest@v4
        with:
          subject-checksums: SHA256SUMS
