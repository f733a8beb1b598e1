# Runs a make target as root on Debian 12, in a container that can boot the lab's machines. Other workflows call it.
name: debian
on:
  workflow_call:
    inputs:
      target:
        type: string
        required: true
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-24.04 # the AppArmor step below is written for this release
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      # Ubuntu's profiles apply by a program's path, so they would also confine the container's rsyslogd and unix_chkpwd.
      - name: Unload the runner's AppArmor profiles
        run: |
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo aa-teardown || true
      # The copy belongs to root, and is outside Docker's overlay, because the lab stacks two more overlays on its cache.
      # The lab needs the real cgroup root, loop devices that appear later, and an init process that reaps orphans.
      - name: make ${{ inputs.target }}
        run: |
          sudo cp -r . /srv/pim-ssh
          docker run --rm --privileged --init --cgroupns host --volume /dev:/dev \
            --volume /srv/pim-ssh:/srv/pim-ssh --workdir /srv/pim-ssh golang:1.27-bookworm make "$TARGET"
        env:
          TARGET: ${{ inputs.target }}
