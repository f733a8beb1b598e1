#!/bin/bash
# build.sh [PACKAGE…]: builds reproducible rpm packages from the programs in DIR, and writes them to DIR.
# packaging/stage/pack.sh runs it from the repository root, and sets VERSION, ARCH, DIR and SOURCE_DATE_EPOCH.
#
# A package's file list comes from packaging/stage, and its description and scripts from packaging/deb. NAME.requires in
# this directory lists its dependencies, under their RHEL package names.
set -euo pipefail
: "${VERSION:?make portable sets it}" "${ARCH:?}" "${DIR:?}" "${SOURCE_DATE_EPOCH:?}"
. packaging/stage/triplet.sh
STAGE=$(realpath "$DIR")/stage-rpm
umask 022

main() {
  local package job jobs=()
  rm -rf "$STAGE"
  [ $# -gt 0 ] || set -- pim-ssh pim-ssh-broker pim-ssh-host
  for package; do
    pack "$package" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
  rm -rf "$STAGE"
}

# pack PACKAGE: stages one package's files, and builds its .rpm.
pack() {
  local top=$STAGE/$1
  mkdir -p "$top/tree"
  packaging/stage/stage.sh rpm "$1" "$top/tree"
  spec "$1" "$top/tree" >"$top/spec"
  # Set HOME so that ~/.rpmmacros is ignored. The macros stop rpmbuild from modifying the programs, and from putting
  # details of this machine into the header.
  HOME=$top rpmbuild -bb --quiet --target "${TRIPLET%%-*}-linux" "$top/spec" \
    --define "_topdir $top" --define "_tmppath $top" --define "_dbpath $top/db" --define "tree $top/tree" \
    --define "_rpmdir $(realpath "$DIR")" --define '_build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm' \
    --define '__os_install_post %{nil}' --define '_build_id_links none' --define 'debug_package %{nil}' \
    --define '_binary_payload w6.gzdio' --define '_binary_filedigest_algorithm 8' --define '_buildhost localhost' \
    --define 'use_source_date_epoch_as_buildtime 1' --define 'source_date_epoch_from_changelog 0' \
    --define 'clamp_mtime_to_source_date_epoch 1' >"$top/log" 2>&1 || { cat "$top/log" >&2 && return 1; }
}

# spec PACKAGE TREE: prints the package's spec file.
spec() {
  local control=packaging/deb/$1.control
  cat <<SPEC
Name: $1
Version: ${VERSION//-/\~}
Release: 1
Summary: $(sed -n 's/^Description: //p' "$control")
License: Apache-2.0
AutoReqProv: no
$(sed "/^#/d; s/@GLIBC@/$(packaging/stage/glibc.sh "$DIR")/" "packaging/rpm/$1.requires")
%description
$(sed -n 's/^ //p' "$control")
%install
cp -a '%{tree}/.' '%{buildroot}'
SPEC
  scriptlets "$1"
  files "$1" "$2"
}

# scriptlets PACKAGE: prints the Debian maintainer scripts as rpm scriptlets. dpkg passes an action such as "remove",
# but rpm passes the number of versions that remain installed, so each scriptlet first translates its arguments.
# shellcheck disable=SC2016
scriptlets() {
  local erase=remove # rpm has no purge, and erasing a broker must keep its keys and its audit log
  [ "$1" != pim-ssh-host ] || erase=erase
  scriptlet "$1" pre preinst ''
  scriptlet "$1" post postinst 'set -- configure upgraded' # also safe on a first install, when no service runs yet
  scriptlet "$1" preun prerm '[ "$1" = 0 ] || exit 0; set -- remove'
  scriptlet "$1" postun postrm '[ "$1" = 0 ] || exit 0; set -- '$erase
}

# scriptlet PACKAGE SECTION SCRIPT FIRST-LINE: prints one maintainer script as the section SECTION of the spec file.
scriptlet() {
  [ -f "packaging/deb/$1.$3" ] || return 0
  printf '%%%s\n%s\n' "$2" "$4"
  sed "1d; s/@TRIPLET@/$TRIPLET/g; s/@VERSION@/$VERSION/; s/%/%%/g" "packaging/deb/$1.$3"
}

# files PACKAGE TREE: prints the %files section. The package owns only the directories with pim-ssh in their path.
files() {
  printf '%%files\n%%defattr(-,root,root,-)\n'
  (cd "$2" && find usr ! -type d -printf '/%p\n' -o -path '*/pim-ssh*' -printf '%%dir /%p\n') | LC_ALL=C sort |
    sed -E 's,^/usr/share/doc/[^/]*/copyright$,%license &,; s,^/usr/share/(doc|man)/,%doc &,'
}

main "$@"
