#!/bin/bash
# forget.sh DIR: removes the packages in DIR, and every file that describes or signs them.
set -euo pipefail
rm -rf "${1:?}"/{packaged,*.deb,*.rpm,*.cdx.json,Packages,Packages.gz,Release,InRelease,repodata,SHA256SUMS,SHA256SUMS.asc}
