#!/bin/sh
# Sets up pim-ssh-backup.timer on this machine, and makes the first backup. It is safe to repeat.
set -eu
if [ $# != 2 ] || [ "$(id -u)" != 0 ] || ! echo "$2" | grep -Eqx 'age1[0-9a-z]+(,age1[0-9a-z]+)*'; then
  cat >&2 <<USAGE
usage, as root: $0 CODE KEY
  CODE  the join code from: pim-ssh user add pim-ssh-backup
  KEY   the public key (age1...) from: pim-ssh audit keygen ~/backup.key
USAGE
  exit 2
fi
name=pim-ssh-backup
home=/var/lib/$name
umask 022
cd /

getent passwd $name >/dev/null || useradd --system --user-group --home-dir $home --shell /usr/sbin/nologin $name
install -d -o $name -g $name -m 700 $home /var/backups/pim-ssh

echo "waiting for the stewards to add this machine's key to the policy"
# The empty environment keeps root's ssh-agent and settings away from the job.
setpriv --reuid $name --regid $name --init-groups env -i HOME=$home PATH=/usr/bin:/bin \
  pim-ssh --no-input --quiet login "$1" --yes >/dev/null

mkdir -p /etc/pim-ssh
echo "BACKUP_TO=$2" >/etc/pim-ssh/backup.env
systemctl --quiet enable --now $name.timer
systemctl start $name.service
echo "made the first backup in /var/backups/pim-ssh; $name.timer adds to it every day"
