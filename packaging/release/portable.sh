#!/bin/bash
# portable.sh: builds the programs for ARCH against Debian 11's glibc, and packs them as deb and rpm, all in
# build/linux-ARCH. `make portable` calls it, in the top folder, with VERSION and ARCH.
set -euo pipefail
: "${VERSION:?make portable sets it}" "${ARCH:?}"
. packaging/stage/triplet.sh
command -v "$TRIPLET-gcc" >/dev/null || { echo "make portable: $TRIPLET-gcc is missing; run: apt-get install gcc-${TRIPLET/_/-}" >&2 && exit 1; }
SYSROOT=$(packaging/release/sysroot.sh "$ARCH")
export SYSROOT TRIPLET DIR=build/linux-$ARCH
mkdir -p "$DIR"
exec 7>"$DIR/lock"
flock 7
# Go's cache does not see headers, so the sysroot's name, which holds its checksum, is given as a flag.
# The binding of libpam calls dlsym with RTLD_NEXT, which glibc 2.31 has only with _GNU_SOURCE and in libdl.
PATH=$PWD/packaging/release:$PATH GOOS=linux GOARCH=$ARCH CC=portable-cc \
  CGO_CPPFLAGS="-DPIM_SYSROOT=${SYSROOT##*-} -D_GNU_SOURCE" CGO_LDFLAGS=-ldl \
  make -s build OUT="$DIR" CC=portable-cc TOOLCHAIN="$(echo packaging/release/{portable-cc,sysroot.sums})"
packaging/stage/glibc.sh "$DIR" --oldest
packaging/stage/pack.sh deb rpm
