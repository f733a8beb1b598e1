#!/bin/bash
# rhel-layout.sh TREE: arrange a tree of Debian 13 as the RHEL family is.
set -euo pipefail
tree=$1
ln -s ../lib/"$(uname -m)"-linux-gnu/security "$tree/usr/lib64/security"
