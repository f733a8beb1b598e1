#!/bin/bash
# adapter.sh TREE: switch off what the packages of the system `directory` start by themselves. The provider, the hosts
# and desk share that tree, and directory.sh switches on what each needs.
set -euo pipefail
find "$1/etc/systemd/system" -type l \( -name 'slapd*' -o -name 'sssd*' \) -delete
rm -f "$1"/etc/cron.d/*lemonldap*
# A host lists all files before and after each grant. The lab's browser loads no pictures, fonts or scripts.
rm -rf "$1"/usr/share/{javascript,nodejs,fonts,fonts-font-awesome,sass} "$1/usr/share/lemonldap-ng/portal/htdocs/static"/{bootstrap,bwr,common}
