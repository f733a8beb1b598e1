//go:build lab && platforms

package lab

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// TestFollowingTheReleaseGuideProducesAReproducibleBuild follows releases.md. It builds in copies of the source, since
// other tests use build/.
func TestFollowingTheReleaseGuideProducesAReproducibleBuild(t *testing.T) {
	parallel(t)
	makeLocked(t, "portable", "ARCH=amd64")
	makeLocked(t, "portable", "ARCH=arm64")
	page := readGuide(t, "dev/releases.md")
	first := newBuilder(t, page)
	second := newBuilder(t, page)
	// The first keeps what was compiled and packed in the source's own folder. The second has only Go's
	// cache, and Debian 11's libraries at another path.
	first.run(t, `mkdir build && for dir in "$0"/build/linux-*; do flock "$dir/lock" cp -a "$dir" build/; done`)
	first.follow(t, "Build")
	second.run(t, `umask 077; mkdir -p .cache/lab; cp -a "$LAB_CACHE"/sysroot-* .cache/lab/; LAB_CACHE= make release`)
	const allSums = "cd build && cat SHA256SUMS && sha256sum Packages Packages.gz Release repodata/*"
	sums := first.run(t, allSums)
	if again := second.run(t, allSums); again != sums {
		t.Errorf("two builds differ:\n%s\n%s", sums, again)
	}
	first.follow(t, "Check and rebuild")
	for pattern, want := range map[string]int{`_amd64\.deb`: 3, `_arm64\.deb`: 3, `\.x86_64\.rpm`: 3, `\.aarch64\.rpm`: 3,
		`darwin_a..64\.tar\.gz`: 2, `windows_a..64\.zip`: 2, `\.cdx\.json`: 1} {
		if got := len(regexp.MustCompile(pattern+"\n").FindAllString(sums, -1)); got != want {
			t.Errorf("SHA256SUMS has %d files like %s, want %d", got, pattern, want)
		}
	}
	t.Run("the SBOM describes the programs that are shipped", first.checkSBOM)

	first.run(t, "gpg --batch --passphrase '' --quick-generate-key packages@example.com rsa2048 sign")
	first.follow(t, "Sign")
	first.run(t, "cd build && gpg --verify SHA256SUMS.asc && sha256sum --check SHA256SUMS")
	lab := labtest.Up(t, "--bare", "--brokers", "0", "--hosts", "2", "--system", "db1=bullseye", "--system", "web1=rhel-layout")
	t.Run("apt", func(t *testing.T) { first.installWithApt(t, lab, "db1") })
	t.Run("dnf", func(t *testing.T) { first.installWithDnf(t, lab, "web1") })

	t.Run("make package leaves nothing that describes other packages", func(t *testing.T) {
		first.run(t, "make package")
		debs(t, filepath.Join(first.dir, "build"))
		stale := regexp.MustCompile(`(?m)^.*(Packages|Release|repodata|SHA256SUMS|\.rpm|\.json).*$`)
		if left := stale.FindAllString(first.run(t, "ls build"), -1); left != nil {
			t.Errorf("still there: %q", left)
		}
	})
	t.Run("a program that needs a newer glibc is refused", func(t *testing.T) {
		got := first.run(t, "! packaging/stage/glibc.sh build --oldest 2>&1")
		if !strings.Contains(got, "and must run on 2.31") {
			t.Errorf("of the programs of make package: %s", got)
		}
	})
}

// builder builds a release in a copy of the source tree without .git, with its own GnuPG keyring.
type builder struct {
	page guide
	dir  string
	env  []string
}

func newBuilder(t *testing.T, page guide) builder {
	t.Helper()
	git := func(args ...string) string {
		return strings.TrimSpace(string(tool(t, "git", append([]string{"-C", top}, args...)...)))
	}
	keyring := t.TempDir()
	b := builder{page, t.TempDir(), append(os.Environ(), "GNUPGHOME="+keyring,
		"LAB_CACHE="+absolute(t, cmp.Or(os.Getenv("LAB_CACHE"), filepath.Join(top, ".cache/lab"))),
		"COMMIT="+git("rev-parse", "--short=12", "HEAD"), "SOURCE_DATE_EPOCH="+git("log", "-1", "--format=%ct"))}
	t.Cleanup(func() { tool(t, "gpgconf", "--homedir", keyring, "--kill", "gpg-agent") })
	b.run(t, `tar -C "$0" --exclude ./.git --exclude ./build --exclude ./.cache -c . | tar -x`)
	return b
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// run runs a shell command in the copy, and returns its stdout. $0 is the path of the original source tree.
func (b builder) run(t *testing.T, line string) string {
	t.Helper()
	var complaint bytes.Buffer
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", line, absolute(t, top))
	cmd.Dir = b.dir
	cmd.Env = b.env
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s failed: %v\n%s%s", line, err, out, &complaint)
	}
	return string(out)
}

// commands returns the commands in one section of releases.md.
func (b builder) commands(t *testing.T, heading string) (lines []string) {
	t.Helper()
	for _, s := range b.page.sections {
		for _, c := range s.commands {
			if s.heading == heading {
				lines = append(lines, c.line)
			}
		}
	}
	if lines == nil {
		t.Fatalf("releases.md has no commands under %q", heading)
	}
	return lines
}

func (b builder) follow(t *testing.T, heading string) {
	t.Helper()
	for _, line := range b.commands(t, heading) {
		b.run(t, line)
	}
}

// checkSBOM unpacks each deb, rpm and archive, and looks for its programs in the SBOM by their checksums.
func (b builder) checkSBOM(t *testing.T) {
	var bill struct {
		Components []struct {
			Ref    string `json:"bom-ref"`
			Hashes []struct{ Content string }
		}
		Dependencies []struct {
			Ref       string
			DependsOn []string
		}
	}
	if err := json.Unmarshal([]byte(b.run(t, "cat build/*.cdx.json")), &bill); err != nil {
		t.Fatal(err)
	}
	refs := map[string]string{}
	modules := map[string][]string{}
	for _, c := range bill.Components {
		for _, h := range c.Hashes {
			refs[h.Content] = c.Ref
		}
	}
	for _, d := range bill.Dependencies {
		modules[d.Ref] = d.DependsOn
	}
	shipped := strings.Fields(b.run(t, `mkdir -p unpacked && cd unpacked
		for file in ../build/*.{deb,rpm,tar.gz,zip}; do
			mkdir "${file##*/}"
			case $file in
				*.deb) dpkg-deb --extract "$file" "${file##*/}" ;;
				*.rpm) rpm2cpio "$file" | cpio --quiet -id -D "${file##*/}" ;;
				*.tar.gz) tar -xf "$file" -C "${file##*/}" ;;
				*.zip) unzip -q "$file" -d "${file##*/}" ;;
			esac
		done
		find "$PWD" -type f -regextype egrep -regex '.*/(pim-(ssh|ssh\.exe|brokerd|hostd|uplink|keyfetch|record|principals)|pam_pim\.so)' -size +8k \
			-not -path '*/share/*'`))
	if len(shipped) != 8*4+4 || len(refs) != 8*2+4 {
		t.Errorf("%d programs are shipped, and %d are in the SBOM", len(shipped), len(refs))
	}
	for _, path := range shipped {
		ref := refs[fmt.Sprintf("%x", sha256.Sum256(read(t, path)))]
		if ref == "" {
			t.Errorf("the SBOM lacks %s", path)
		}
		if name := filepath.Base(path); name == "pam_pim.so" || name == "pim-principals" {
			continue
		}
		var want []string
		said := string(tool(t, "go", "version", "-m", path))
		for _, m := range regexp.MustCompile(`(?m)(?:: go|^\tdep\t(\S+)\t)(\S+)`).FindAllStringSubmatch(said, -1) {
			want = append(want, "pkg:golang/"+cmp.Or(m[1], "stdlib")+"@"+strings.ReplaceAll(m[2], "+", "%2B"))
		}
		if len(want) < 2 || !slices.Equal(modules[ref], want) {
			t.Errorf("%s: the SBOM has %q, the program %q", path, modules[ref], want)
		}
	}
}

// serve copies the release and its signing key to a machine, and returns a function that runs shell commands there as
// root.
func (b builder) serve(t *testing.T, lab *labtest.Lab, machine string) func(line string) labtest.Result {
	t.Helper()
	tree := lab.Tree(t, machine)
	b.run(t, "mkdir "+tree+"/srv/pim-ssh && cp pim-ssh.asc "+tree+"/root/ && cd build && "+
		"cp -r *.deb *.rpm Packages* *Release repodata "+tree+"/srv/pim-ssh/")
	return func(line string) labtest.Result { return lab.Exec(t, machine, "bash", "-ec", line) }
}

// arm64Programs is a shell command that succeeds if the ELF headers of pim-ssh and pim-brokerd say arm64.
const arm64Programs = `for program in /usr/bin/pim-ssh /usr/sbin/pim-brokerd; do [ $(od -An -tu2 -j18 -N2 $program) = 183 ]; done`

func (b builder) installWithApt(t *testing.T, lab *labtest.Lab, machine string) {
	root := b.serve(t, lab, machine)
	root("rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*").Want(t, 0) // the lab cannot reach any mirror
	for _, line := range b.commands(t, "Install with apt") {
		root(line).Want(t, 0)
	}
	root("pim-ssh version && pim-hostd version && apt-get purge -y pim-ssh-host pim-ssh").Want(t, 0)

	// The host's package would need arm64's libc and libpam, so it is only fetched.
	root(`dpkg --add-architecture arm64 && apt-get update
		apt-get install -y pim-ssh:arm64 pim-ssh-broker:arm64
		apt-get download pim-ssh-host:arm64 && cmp pim-ssh-host_*_arm64.deb /srv/pim-ssh/pim-ssh-host_*_arm64.deb
		`+arm64Programs).Want(t, 0)

	root("sed -i 's/^Origin: .*/Origin: other/' /srv/pim-ssh/InRelease; rm /var/lib/apt/lists/*Release").Want(t, 0)
	if got := root("apt-get update").Want(t, 100); !strings.Contains(got.Err, "BADSIG") {
		t.Errorf("apt on an altered index: %s", got.Err)
	}
}

func (b builder) installWithDnf(t *testing.T, lab *labtest.Lab, machine string) {
	root := b.serve(t, lab, machine)
	root("mkdir -p /etc/yum.repos.d").Want(t, 0) // Debian's dnf package does not create this directory
	for _, line := range b.commands(t, "Install with dnf") {
		root(line).Want(t, 0)
	}
	root("pim-ssh version && pim-hostd version && dnf remove -y pim-ssh-host pim-ssh").Want(t, 0)
	root("dnf install -y --forcearch aarch64 pim-ssh pim-ssh-broker\n"+arm64Programs).Want(t, 0)
}
