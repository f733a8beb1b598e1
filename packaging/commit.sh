#!/bin/sh
# commit.sh hash|time: prints the commit of this source tree, or its time in seconds. COMMIT and SOURCE_DATE_EPOCH override them.
# git archive, which also makes GitHub's ZIP files, fills in this line.
# shellcheck disable=SC2016
commit='$Format:%H %ct$'
case $commit in
  *%*) commit=$(git log -1 --no-show-signature --format='%H %ct' 2>/dev/null) ;;
esac
commit=${commit:-unknown 315532800} # 1980, the earliest time that a ZIP file can hold

case $1 in
  hash) echo "${COMMIT:-$(printf %.12s "${commit% *}")}" ;;
  time) echo "${SOURCE_DATE_EPOCH:-${commit#* }}" ;;
esac
