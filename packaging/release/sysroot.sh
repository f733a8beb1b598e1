#!/bin/bash
# sysroot.sh ARCH: prints the folder with Debian 11's libc and libpam for that processor, headers included. The first call
# downloads the packages that sysroot.sums names, checks them and unpacks them into LAB_CACHE.
set -euo pipefail
ARCH=$1
. packaging/stage/triplet.sh
mirror=${SYSROOT_MIRROR:-http://deb.debian.org/debian}
sums=$(grep "_$ARCH\.deb$" packaging/release/sysroot.sums)
cache=$(realpath -m "${LAB_CACHE:-.cache/lab}")
sysroot=$cache/sysroot-$ARCH-$(sha256sum <<<"$sums" | cut -c1-12)
umask 022

die() { echo "make portable: $*" >&2 && exit 1; }

unpack() { # FOLDER
  local sum file link
  while read -r sum file; do
    wget -q -T 20 -t 3 -O "$1/deb" "$mirror/$file" ||
      die "cannot download $mirror/$file; if Debian 11 has left that mirror, set SYSROOT_MIRROR=http://archive.debian.org/debian"
    sha256sum --check --status <<<"$sum  $1/deb" || die "$mirror/$file differs from its checksum in packaging/release/sysroot.sums; set SYSROOT_MIRROR to another mirror"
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
