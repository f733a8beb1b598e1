//go:build root && slow

package cmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// releaseFolder is a copy of the scripts that make a release, without the code that they would build.
type releaseFolder string

func newReleaseFolder(t *testing.T) releaseFolder {
	dir := t.TempDir()
	for _, name := range []string{"build.mk", "commit.sh", "stage/triplet.sh", "release/index.sh", "release/sysroot.sh"} {
		script, err := os.ReadFile(filepath.Join("../packaging", name))
		if err != nil {
			t.Fatal(err)
		}
		releaseFolder(dir).install(t, "packaging/"+name, string(script))
	}
	return releaseFolder(dir)
}

func (f releaseFolder) install(t *testing.T, name, script string) {
	t.Helper()
	path := filepath.Join(string(f), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
}

// try runs shell commands in the folder, with its bin first in PATH.
func (f releaseFolder) try(commands string) (string, error) {
	shell := exec.Command("bash", "-ec", `PATH=$PWD/bin:$PATH; `+commands)
	shell.Dir = string(f)
	shell.Env = append(shell.Environ(), "LAB_CACHE=cache", "no_proxy=127.0.0.1", "MAKEFLAGS=")
	out, err := shell.CombinedOutput()
	return string(out), err
}

func (f releaseFolder) run(t *testing.T, commands string) string {
	t.Helper()
	out, err := f.try(commands)
	if err != nil {
		t.Fatalf("%s failed: %v\n%s", commands, err, out)
	}
	return out
}

func TestDownloadsCanBeCheckedAsTheManualSays(t *testing.T) {
	f := newReleaseFolder(t)
	f.install(t, ".ci/deps", "#!/bin/sh\n")
	f.install(t, "bin/apt-ftparchive", "#!/bin/sh\n")
	f.install(t, "bin/createrepo_c", "#!/bin/sh\nmkdir repodata && touch repodata/repomd.xml\n")
	f.install(t, "bin/gh", "#!/bin/sh\nfor word; do [ ! -f \"$word\" ] || cp \"$word\" published/; done\n")
	f.run(t, `mkdir build published downloads
		for type in deb rpm tar.gz zip cdx.json; do echo $type >build/pim-ssh.$type; done
		packaging/release/index.sh
		make -s -f packaging/build.mk publish SHELL=bash VERSION=1 TAG=v1
		cp published/SHA256SUMS downloads/`)
	f.run(t, `cd published; sha256sum --check SHA256SUMS; sha256sum pim-ssh.* | sort | diff - <(sort SHA256SUMS)`)

	page, err := os.ReadFile("../packaging/doc/install.md")
	if err != nil {
		t.Fatal(err)
	}
	checks := regexp.MustCompile(`(?m)^sha.* SHA256SUMS .*`).FindAllString(string(page), -1)
	if len(checks) != 2 {
		t.Fatalf("install.md should have a command for Linux and one for macOS, but has %q", checks)
	}
	for _, check := range checks {
		if out := f.run(t, "cd downloads; cp ../published/pim-ssh.deb .; "+check); out != "pim-ssh.deb: OK\n" {
			t.Errorf("%s prints %q for one intact file", check, out)
		}
		for _, mishap := range []string{"echo damaged >pim-ssh.deb", "rm pim-ssh.deb"} {
			if out, err := f.try("cd downloads; " + mishap + "; " + check); err == nil {
				t.Errorf("%s succeeds after %q:\n%s", check, mishap, out)
			}
		}
	}
}

func TestSysrootDownloadFallsBackToNextMirror(t *testing.T) {
	f := newReleaseFolder(t)
	f.run(t, `mkdir -p libc/DEBIAN archive altered
		chmod 755 libc/DEBIAN
		printf '%s\n' 'Package: libc' 'Version: 1' 'Architecture: amd64' 'Maintainer: x' 'Description: x' >libc/DEBIAN/control
		touch libc/libc.so
		dpkg-deb --build libc archive/libc_amd64.deb
		echo altered >altered/libc_amd64.deb
		cd archive; sha256sum libc_amd64.deb >../packaging/release/sysroot.sums`)
	server := httptest.NewServer(http.FileServer(http.Dir(f)))
	defer server.Close()
	sysroot := func(mirrors string) string {
		return fmt.Sprintf(`export SYSROOT_MIRROR="%s"; dir=$(packaging/release/sysroot.sh amd64); ls "$dir"`,
			strings.ReplaceAll(mirrors, "/", server.URL+"/"))
	}

	out, err := f.try(sysroot("/retired /altered"))
	if err == nil || !strings.Contains(out, "differs from its checksum") || !strings.Contains(out, "set SYSROOT_MIRROR") {
		t.Errorf("without a good mirror: %v\n%s", err, out)
	}
	if out := f.run(t, sysroot("/retired /altered /archive")); !strings.HasSuffix(out, "\nlibc.so\n") {
		t.Errorf("the package was not unpacked:\n%s", out)
	}
}
