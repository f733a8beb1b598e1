#!/bin/bash
# documents.sh FOLDER: copies the manual, and every file that it links to, into FOLDER. Each file keeps the path that it
# has in the repository, so relative links work in the copy as they are. It runs in the top folder.
set -euo pipefail
find README.md SECURITY.md CHANGELOG.md LICENSE packaging/{doc,examples,ansible,monitoring} -type f ! -name '*_test.*' ! -name '.*' |
  while read -r file; do install -D -m 644 "$file" "$1/$file"; done
