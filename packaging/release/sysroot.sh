#!/bin/bash
# sysroot.sh ARCH: prints the folder with Debian 11's libc and libpam for that processor, headers included. The first call
# downloads the packages that sysroot.sums names, checks them and unpacks them into LAB_CACHE.
set -euo pipefail
ARCH=$1
. packaging/stage/triplet.sh
# Debian moves a retired release from its mirrors to its archive.
mirrors=${SYSROOT_MIRROR:-http://deb.debian.org/debian http://archive.debian.org/debian}
sums=$(grep "_$ARCH\.deb$" packaging/release/sysroot.sums)
cache=$(realpath -m "${LAB_CACHE:-.cache/lab}")
sysroot=$cache/sysroot-$ARCH-$(sha256sum <<<"$sums" | cut -c1-12)
umask 022

die() { echo "make portable: $*" >&2 && exit 1; }

download() { # FILE SUM TARGET
  local mirror
  for mirror in $mirrors; do
    wget -q -T 20 -t 3 -O "$3" "$mirror/$1" || continue
    sha256sum --check --status <<<"$2  $3" && return
    echo "make portable: $mirror/$1 differs from its checksum in packaging/release/sysroot.sums" >&2
  done
  die "cannot download $1 from ${mirrors// / or }; set SYSROOT_MIRROR to a mirror that has Debian 11"
}

unpack() { # FOLDER
  local sum file link
  while read -r sum file; do
    download "$file" "$sum" "$1/deb"
    dpkg-deb --extract "$1/deb" "$1"
  done <<<"$sums"
  rm -rf "$1/deb" "${1:?}/usr/share" "$1/usr/lib/$TRIPLET/gconv"
  # An absolute link would lead to this machine's own libraries.
  find "$1" -lname '/*' | while read -r link; do ln -sfnr "$1$(readlink "$link")" "$link"; done
}

mkdir -p "$cache"
exec 8>"$cache/sysroot.lock"
flock 8
if [ ! -d "$sysroot" ]; then
  rm -rf "$sysroot.part"
  mkdir "$sysroot.part"
  unpack "$sysroot.part"
  mv "$sysroot.part" "$sysroot"
fi
echo "$sysroot"
