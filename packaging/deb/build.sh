#!/bin/bash
# build.sh: build/*.deb from what `make build` left in build/, by dpkg-deb. The same commit gives the same bytes; nothing is packed again
# when nothing changed. `make package` calls it, in the top folder, with VERSION.
#
# Beside this file each package has NAME.control (what dpkg reads of it), NAME.install (mode or "link", source and place) and, where
# it needs them, the maintainer scripts NAME.postinst, .prerm and .postrm. Manuals, licences, changelog and completions are added here.
set -euo pipefail
: "${VERSION:?make package sets it}"
ARCH=$(go env GOARCH)
MULTIARCH=$(uname -m)-linux-gnu
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)} # dpkg-deb gives it to every file
PACKAGES=(pim-ssh pim-ssh-broker pim-ssh-host)
HERE=packaging/deb
STAGE=build/stage # one tree a package, as it will be installed
umask 022

main() {
  local inputs package job jobs=()
  inputs=$(inputs)
  # shellcheck disable=SC2046
  if [ "$(cat build/packaged 2>/dev/null)" = "$inputs" ] && ls $(debs) >/dev/null 2>&1; then return; fi
  rm -rf $STAGE build/packaged build/*.deb
  for package in "${PACKAGES[@]}"; do
    pack "$package" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
  echo "$inputs" >build/packaged
}

# inputs: one word for everything that the packages are made of
inputs() {
  {
    echo "$VERSION $ARCH $SOURCE_DATE_EPOCH"
    find build/pam_pim.so build/pim-{brokerd,hostd,principals,ssh,uplink} pam/module/enter.sh CHANGELOG.md packaging -path packaging/lab -prune -o -type f -print0 |
      LC_ALL=C sort -z | xargs -0 sha256sum
  } | sha256sum
}

debs() { # what there is to make
  local package
  for package in "${PACKAGES[@]}"; do echo "build/${package}_${VERSION}_$ARCH.deb"; done
}

pack() { # PACKAGE
  local tree=$STAGE/$1
  mkdir -p "$tree/DEBIAN"
  install_files "$1"
  install_documents "$1"
  [ "$1" != pim-ssh ] || install_completions
  write_control "$1"
  dpkg-deb --build --root-owner-group -Zgzip -z6 "$tree" "build/${1}_${VERSION}_$ARCH.deb" >/dev/null
}

install_files() { # PACKAGE: what its list says, programs without symbols
  local mode source place
  while read -r mode source place; do
    case $mode in '#'* | '') continue ;; esac
    place=$STAGE/$1${place/@MULTIARCH@/$MULTIARCH}
    if [ "$mode" = link ]; then mkdir -p "${place%/*}" && ln -s "$source" "$place"; else install -D -m "$mode" "$source" "$place"; fi
    case $source in build/pam_pim.so | build/pim-principals) strip --strip-unneeded "$place" ;; esac # Go's have none
  done <"$HERE/$1.install"
}

install_documents() { # PACKAGE: licences, changelog, and the manuals of its programs
  local doc=$STAGE/$1/usr/share/doc/$1 page name section owner
  mkdir -p "$doc"
  # shellcheck disable=SC2046
  packaging/licences.sh $(programs_of "$1") >"$doc/copyright"
  gzip -9n <CHANGELOG.md >"$doc/changelog.gz"
  for page in packaging/man/*; do
    name=${page##*/} section=${page##*.}
    case $name in
      pim-brokerd.* | broker.yaml.*) owner=pim-ssh-broker ;;
      pim-hostd.* | pim-uplink.* | host.yaml.*) owner=pim-ssh-host ;;
      *) owner=pim-ssh ;;
    esac
    [ "$owner" = "$1" ] || continue
    mkdir -p "$STAGE/$1/usr/share/man/man$section"
    gzip -9n <"$page" >"$STAGE/$1/usr/share/man/man$section/$name.gz"
  done
}

programs_of() { # PACKAGE
  case $1 in
    pim-ssh) echo build/pim-ssh ;;
    pim-ssh-broker) echo build/pim-brokerd ;;
    pim-ssh-host) echo build/pim-hostd build/pim-uplink ;;
  esac
}

install_completions() {
  local share=$STAGE/pim-ssh/usr/share
  mkdir -p "$share"/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
  build/pim-ssh completion bash >"$share/bash-completion/completions/pim-ssh"
  build/pim-ssh completion zsh >"$share/zsh/vendor-completions/_pim-ssh"
  build/pim-ssh completion fish >"$share/fish/vendor_completions.d/pim-ssh.fish"
}

write_control() { # PACKAGE: last, since it counts what is there
  local tree=$STAGE/$1 size script
  size=$(find "$tree/usr" -printf '%y %s\n' | awk '{ kib += $1 == "f" ? int(($2 + 1023) / 1024) : 1 } END { print kib }')
  sed "s/@VERSION@/$VERSION/; s/@ARCH@/$ARCH/; s/@SIZE@/$size/" "$HERE/$1.control" >"$tree/DEBIAN/control"
  (cd "$tree" && find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum) >"$tree/DEBIAN/md5sums"
  for script in postinst prerm postrm; do
    [ ! -f "$HERE/$1.$script" ] || install -m 755 "$HERE/$1.$script" "$tree/DEBIAN/$script"
  done
}

main
