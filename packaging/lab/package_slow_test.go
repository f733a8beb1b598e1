//go:build lab && slow

package lab

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"debug/elf"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/soak"
)

// Built in another folder at another time, the packages have the same bytes. In `make soak` the programs are also built
// again there.
func TestPackagesAreReproducible(t *testing.T) {
	parallel(t)
	first := packages(t)
	elsewhere := t.TempDir()
	built := "./build/*.deb"
	if soak.On {
		built = "./build"
	}
	tool(t, "sh", "-c", `tar -C "$0" --exclude ./.git --exclude "$2" --exclude ./.cache -c . | tar -C "$1" -x`, top,
		elsewhere, built)
	epoch := strings.TrimSpace(string(tool(t, "git", "-C", top, "log", "-1", "--format=%ct")))
	commit := strings.TrimSpace(string(tool(t, "git", "-C", top, "rev-parse", "--short=12", "HEAD")))
	tool(t, "make", "-s", "-C", elsewhere, "package", "SOURCE_DATE_EPOCH="+epoch, "COMMIT="+commit)
	for name, second := range debs(t, filepath.Join(elsewhere, "build")) {
		if !bytes.Equal(read(t, first[name]), read(t, second)) {
			t.Errorf("%s differs between two builds", name)
		}
	}
}

const recorderProgram = "/usr/lib/pim-ssh/pim-record"

// programs lists, by package, the only files that may be executable.
var programs = map[string][]string{
	"pim-ssh":        {"/usr/bin/pim-ssh", "/usr/share/pim-ssh/setup-backup"},
	"pim-ssh-broker": {"/usr/sbin/pim-brokerd"},
	"pim-ssh-host": {"/usr/sbin/pim-hostd", "/usr/lib/pim-ssh/enter", "/usr/lib/pim-ssh/pim-principals",
		"/usr/lib/pim-ssh/pim-uplink", "/usr/lib/pim-ssh/pim-keyfetch", recorderProgram,
		"/usr/share/pim-ssh/selinux/module.sh", "/usr/share/pim-ssh/check-downgrade"},
}

// others lists, by package, the other files that it must contain.
var others = map[string][]string{
	"pim-ssh": {"/usr/share/bash-completion/completions/pim-ssh", "/usr/share/zsh/vendor-completions/_pim-ssh",
		"/usr/share/fish/vendor_completions.d/pim-ssh.fish", "/usr/share/man/man5/policy.yaml.5.gz",
		"/usr/share/doc/pim-ssh/examples/policy.yaml",
		"/usr/lib/systemd/system/pim-ssh-page.service", "/usr/share/man/man8/pim-ssh-page.8.gz",
		"/usr/share/doc/pim-ssh/examples/page.yaml",
		"/usr/share/doc/pim-ssh/examples/bucket-policy.json", "/usr/share/doc/pim-ssh/examples/bucket-policy-aws.json",
		"/usr/share/doc/pim-ssh/packaging/doc/README.md", "/usr/share/doc/pim-ssh/packaging/doc/operate/runbooks.md",
		"/usr/share/doc/pim-ssh/examples/company.yaml", "/usr/share/doc/pim-ssh/examples/company-scenarios.yaml",
		"/usr/share/doc/pim-ssh/examples/scenarios.yaml"},
	"pim-ssh-broker": {"/usr/lib/systemd/system/pim-brokerd.service", "/usr/share/man/man5/broker.yaml.5.gz",
		"/usr/share/doc/pim-ssh-broker/examples/broker.yaml"},
	"pim-ssh-host": {"/usr/lib/systemd/system/pim-hostd.service", "/usr/lib/systemd/system/pim-hostd.socket",
		"/usr/lib/systemd/system/pim-hostd-pool.service", "/usr/lib/systemd/system/pim-hostd-pool.timer",
		"/usr/lib/systemd/system/pim-uplink.service", "/usr/lib/systemd/system/pim-uplink.socket",
		"/usr/lib/systemd/system/pim-keyfetch@.service", "/usr/lib/systemd/system/pim-keyfetch.socket",
		"/usr/lib/sysusers.d/pim-ssh-host.conf", "/usr/share/man/man5/host.yaml.5.gz",
		"/usr/lib/tmpfiles.d/pim-ssh-host.conf", "/usr/share/pam-configs/pim-ssh",
		"/usr/share/pam-configs/systemd+pim-ssh",
		"/usr/share/doc/pim-ssh-host/examples/pool/cloud-init.yaml",
		"/usr/share/doc/pim-ssh-host/examples/pool/token-aws.sh",
		"/usr/share/doc/pim-ssh-host/examples/pool/token-google.sh",
		"/usr/share/doc/pim-ssh-host/examples/host.yaml"},
}

// TestPackagesMeetDebianPolicyAndInstallAsDocumented checks each package against Debian's rules and against what we
// promise about installing it.
func TestPackagesMeetDebianPolicyAndInstallAsDocumented(t *testing.T) {
	parallel(t)
	for name, file := range packages(t) {
		t.Run(name, func(t *testing.T) {
			checkControl(t, name, file)
			files := checkFiles(t, name, file)
			doc := "/usr/share/doc/" + name + "/"
			for _, want := range slices.Concat(programs[name], others[name],
				[]string{doc + "copyright", doc + "changelog.gz"}) {
				if !slices.Contains(files, want) {
					t.Errorf("no %s", want)
				}
			}
			for _, program := range programs[name] {
				page := path.Base(program) + map[string]string{"/usr/bin": ".1", "/usr/sbin": ".8"}[path.Dir(program)] +
					".gz"
				if strings.Contains(program, "/pim-ssh/") {
					continue // called by sshd, PAM and the package's scripts
				}
				if !slices.ContainsFunc(files, func(f string) bool { return path.Base(f) == page }) {
					t.Errorf("%s has no manual", program)
				}
			}
		})
	}
}

// checkControl checks a package's control file, and that its maintainer scripts use `set -e`.
func checkControl(t *testing.T, name, file string) {
	t.Helper()
	fields := string(tool(t, "dpkg-deb", "--field", file))
	for _, want := range []string{"Package: " + name + "\n", "\nVersion: ", "\nArchitecture: ", "\nMaintainer: ",
		"\nSection: admin\n", "\nDepends: ", "\nDescription: ", "\nInstalled-Size: "} {
		if !strings.Contains("\n"+fields, want) {
			t.Errorf("control: no %q in\n%s", want, fields)
		}
	}
	for h, content := range archive(t, "--ctrl-tarfile", file) {
		switch path.Base(h.Name) {
		case "preinst", "postinst", "prerm", "postrm":
			if !bytes.HasPrefix(content, []byte("#!/bin/sh\n")) || !bytes.Contains(content, []byte("\nset -e\n")) ||
				h.Mode != 0o755 {
				t.Errorf("%s: want #!/bin/sh, set -e and mode 0755", h.Name)
			}
		case "control", "md5sums", ".":
		default:
			// That includes conffiles, because the packages install nothing in /etc.
			t.Errorf("%s: nothing else is wanted among what dpkg reads", h.Name)
		}
	}
}

// checkFiles checks the owner, mode and checksum of each file in a package, and returns their paths.
func checkFiles(t *testing.T, name, file string) []string {
	t.Helper()
	sums := map[string]string{}
	for h, content := range archive(t, "--ctrl-tarfile", file) {
		if path.Base(h.Name) != "md5sums" {
			continue
		}
		for line := range strings.Lines(string(content)) {
			sum, at, _ := strings.Cut(strings.TrimSpace(line), "  ")
			sums["/"+at] = sum
		}
	}
	var files []string
	for h, content := range archive(t, "--fsys-tarfile", file) {
		at := strings.TrimPrefix(h.Name, ".")
		if at == "/" {
			continue
		}
		if h.Uid != 0 || h.Gid != 0 || h.Uname != "root" || h.Gname != "root" || !strings.HasPrefix(at, "/usr/") {
			t.Errorf("%s: %s:%s, want all of it root's, and below /usr", at, h.Uname, h.Gname)
		}
		if h.Typeflag == tar.TypeSymlink && at == "/usr/bin/pim-brokerd" && h.Linkname == "../sbin/pim-brokerd" {
			continue // this link puts `pim-brokerd dev` on a user's PATH
		}
		want := int64(0o644)
		if h.Typeflag == tar.TypeDir || slices.Contains(programs[name], at) {
			want = 0o755
		}
		if at == recorderProgram {
			want = 0o711
		}
		if h.Mode&0o7777 != want { // this also rules out setuid, setgid and sticky bits
			t.Errorf("%s: mode %04o, want %04o", at, h.Mode, want)
		}
		if h.Typeflag == tar.TypeDir {
			continue
		}
		files = append(files, at)
		if sum := md5.Sum(content); h.Typeflag != tar.TypeReg || sums[at] != hex.EncodeToString(sum[:]) {
			t.Errorf("%s: type %c, md5 %s in md5sums", at, h.Typeflag, sums[at])
		}
		checkContent(t, at, content)
	}
	if len(files) != len(sums) {
		t.Errorf("%d files, %d in md5sums", len(files), len(sums))
	}
	return files
}

func checkContent(t *testing.T, at string, content []byte) {
	t.Helper()
	if strings.HasSuffix(at, ".gz") {
		zipped, err := gzip.NewReader(bytes.NewReader(content))
		if err != nil || !zipped.ModTime.IsZero() || zipped.Name != "" {
			t.Errorf("%s: %v, want gzip -n", at, err)
		}
	}
	if !bytes.HasPrefix(content, []byte(elf.ELFMAG)) {
		return
	}
	program, err := elf.NewFile(bytes.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	if program.Section(".symtab") != nil || program.Section(".debug_info") != nil {
		t.Errorf("%s is not stripped", at)
	}
	if bytes.Contains(content, []byte("/work/")) || bytes.Contains(content, []byte(os.Getenv("HOME")+"/go/")) {
		t.Errorf("%s names folders of the machine that built it", at)
	}
}

// archive iterates over the files in a package. which is dpkg-deb's flag for the control archive or the data archive.
func archive(t *testing.T, which, file string) func(func(*tar.Header, []byte) bool) {
	t.Helper()
	members := tar.NewReader(bytes.NewReader(tool(t, "dpkg-deb", which, file)))
	return func(yield func(*tar.Header, []byte) bool) {
		for {
			h, err := members.Next()
			if err == io.EOF {
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			content, err := io.ReadAll(members)
			if err != nil {
				t.Fatal(err)
			}
			if !yield(h, content) {
				return
			}
		}
	}
}

// newer repacks a Debian package with "+next" appended to its version, and returns the new file's path.
func newer(t *testing.T, deb string) string {
	t.Helper()
	dir := t.TempDir()
	tool(t, "dpkg-deb", "-R", deb, dir+"/tree")
	control := dir + "/tree/DEBIAN/control"
	version := strings.TrimSpace(string(tool(t, "dpkg-deb", "--field", deb, "Version")))
	text := strings.Replace(string(read(t, control)), "Version: "+version+"\n", "Version: "+version+"+next\n", 1)
	if err := os.WriteFile(control, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	tool(t, "dpkg-deb", "-Zgzip", "-z1", "-b", dir+"/tree", fmt.Sprintf("%s/next.deb", dir))
	return dir + "/next.deb"
}
