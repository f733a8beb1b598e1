#!/bin/bash
# prepare-runner.sh: repairs what would keep one of GitHub's Ubuntu runners from enforcing. Run it as root.
set -euo pipefail
# pim-hostd refuses to rely on files that others can replace. The image lets everyone write to all of /usr/share, and
# some of its versions gave these folders to the runner's account.
chown root:root /etc /usr /usr/share
chmod go-w /usr/share
chmod -R go-w /usr/share/pam /usr/share/pam-configs
# visudo rejects a file with any other mode.
find /etc/sudoers.d -type f -exec chmod 440 {} +
# Making an image deletes sshd's host keys. This creates only those that are missing.
ssh-keygen -A
