package cmd

import (
	"bufio"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
)

// pure lists the packages that must be deterministic: their results may depend only on their arguments.
var pure = []string{"broker", "broker/protocol/refusal", "broker/protocol/mfa", "broker/protocol/idtoken/claims", "broker/protocol/poolenrol", "broker/rules/fsm", "broker/rules/event",
	"broker/protocol/logtree", "broker/protocol/verdict", "broker/auditlog/verifylog", "broker/policy", "broker/statement", "broker/protocol/idtoken",
	"broker/rules/alert", "broker/rules/summary", "certs", "pam/module/wire", "pam/enforce/configfiles", "pam/finding", "broker/protocol/watch",
	"broker/protocol/feature"}

// forbiddenInPure lists the imports that would give a pure package I/O or randomness.
var forbiddenInPure = []string{"net", "net/http", "os", "os/exec", "os/user", "crypto/rand", "math/rand",
	"math/rand/v2", "syscall",
	"golang.org/x/sys/unix", "golang.org/x/crypto/ssh/agent", "path/filepath", "io/ioutil", "log", "log/slog"}

// clocks lists the names in package time that depend on the system's clock or time zone.
var clocks = []string{"Now", "Since", "Until", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker", "Sleep",
	"LoadLocation", "Local"}

// dependencies lists the modules that go.mod may require directly, each with the reason for using it.
var dependencies = map[string]string{
	"filippo.io/age":                         "encrypts backups and recordings; the format has been stable since 2021, and the age tool can decrypt it",
	"github.com/anishathalye/porcupine":      "checks that the cluster's responses are linearizable; tests only",
	"github.com/aws/smithy-go/aws-http-auth": "AWS's own signer for S3 requests; it has no dependencies, whereas the SDK slows the CLI's start",
	"gopkg.in/ini.v1":                        "reads AWS's config and credentials files; only in the CLI, and it has no dependencies",
	"github.com/chromedp/cdproto":            "DevTools protocol calls that chromedp does not wrap; tests only",
	"github.com/chromedp/chromedp":           "drives Chromium over a pipe, without npm; tests only",
	"github.com/coreos/go-oidc/v3":           "OIDC discovery, only in the CLI; it reads whole responses, so we limit their size",
	"github.com/coreos/go-systemd/v22":       "systemd's transient units, socket activation and sd_notify",
	"github.com/cpuguy83/go-md2man/v2":       "generates the man pages from the reference's Markdown; not in any shipped program",
	"github.com/russross/blackfriday/v2":     "go-md2man's Markdown parser, whose syntax tree we adjust; not in any shipped program",
	"github.com/fxamacker/cbor/v2":           "decodes the public key of a new passkey, only in the CLI",
	"github.com/go-jose/go-jose/v4":          "verifies the signatures of OIDC tokens and parses providers' keys; it has no dependencies",
	"github.com/godbus/dbus/v5":              "the D-Bus library that go-systemd uses; we need its types to distinguish errors",
	"github.com/google/go-cmp":               "shows the differences between values in tests",
	"github.com/hashicorp/raft":              "Raft consensus",
	"github.com/hashicorp/raft-boltdb/v2":    "Raft's log store",
	"mvdan.cc/sh/v3":                         "splits $BROWSER exactly as a shell does, only in the CLI",
	"github.com/gofrs/flock":                 "tries a file lock without waiting, which lockedfile cannot; only in the CLI",
	"github.com/hashicorp/golang-lru/v2":     "caches, and rate limiters' tables, that forget the least recently used entry when full",
	"github.com/hiddeco/sshsig":              "the SSHSIG signature format; our tests compare it with ssh-keygen -Y",
	"github.com/jedib0t/go-pretty/v6":        "tables and colours on a terminal, only in the CLI",
	"github.com/schollz/progressbar/v3":      "progress bars, only in the CLI; it draws without a goroutine, so messages can clear the bar",
	"github.com/msteinert/pam/v2":            "calls the real libpam, in tests and in pim-hostd doctor",
	"github.com/boombuler/barcode":           "draws the QR code for a new TOTP secret; otp already depends on it",
	"github.com/nicholas-fedor/shoutrrr":     "notifies the less common chat and paging services that we have released",
	"github.com/prometheus/client_golang":    "the official library for Prometheus metrics",
	"github.com/pquerna/otp":                 "TOTP codes (RFC 6238) and the URI for authenticator apps; our tests compare it with oathtool",
	"github.com/rogpeppe/go-internal":        "portable file locks and renames, and testscript for the CLI's tests",
	"github.com/spf13/cobra":                 "the CLI's commands and completions",
	"github.com/spf13/pflag":                 "cobra's flags, which the CLI's help and hints read",
	"github.com/tidwall/btree/v2":            "a copy-on-write sorted map, so that brokers read a large state without blocking decisions",
	"github.com/wneessen/go-mail":            "encodes email and speaks SMTP, with the LOGIN and XOAUTH2 mechanisms that net/smtp lacks",
	"github.com/yuin/goldmark/v2":            "parses Markdown as GitHub does, to check the manual's links; tests only",
	"github.com/zitadel/oidc/v3":             "a certified OpenID provider in the test's process; tests only",
	"go.etcd.io/bbolt":                       "stores the audit log's events, next to Raft's log",
	"go.yaml.in/yaml/v4":                     "the YAML organization's parser, for policy.yaml and settings files; it has no dependencies",
	"golang.org/x/crypto":                    "ssh keys, signatures and certificates",
	"golang.org/x/mod": "the Merkle tree (tlog) and signed notes of Go's checksum database; keep a version " +
		"that has the fix for GO-2026-6179",
	"golang.org/x/oauth2": "the OAuth authorization code flow with PKCE in the CLI, and the broker's tokens for mail servers",
	"golang.org/x/sync":   "errgroup stops all parts of a daemon when one fails; semaphore queues batches by size",
	"golang.org/x/sys":    "system calls that the standard library lacks, such as pidfd and peer credentials",
	"golang.org/x/term":   "reads passphrases and the terminal's width",
	"golang.org/x/text":   "finds composed and decomposed letters in recordings, and tests the characters that input may have",
	"golang.org/x/time":   "token buckets for rate limits; they refill twice if time goes backwards, so callers must prevent that",
	"pgregory.net/rapid":  "property-based tests, such as state machines checked against a simple model",
}

// cluster.Seams lets tests inject faults into a broker, so no shipped program may use it.
func TestShippedProgramsDoNotUseFaultInjectionHooks(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.test || s.pkg == "cluster" || slices.Contains(testSupport, s.pkg) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if name, ok := n.(*ast.Ident); ok && name.Name == "Seams" {
				t.Errorf("%s: only tests and test support may use cluster.Seams", fset.Position(n.Pos()))
			}
			return true
		})
	}
}

// An import rule keeps the packages of commands apart. That works only if no shared package defines a command.
func TestCLISubcommandsAreDefinedOnlyInCommandsDirectory(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.test || !matches([]string{"cmd/pim-ssh/..."}, s.pkg) || matches([]string{"cmd/pim-ssh/commands/..."}, s.pkg) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if literal, ok := n.(*ast.CompositeLit); ok && literal.Type != nil && types.ExprString(literal.Type) == "cobra.Command" {
				t.Errorf("%s: define the command in a package under cmd/pim-ssh/commands", fset.Position(n.Pos()))
			}
			return true
		})
	}
}

// testSupport lists the packages that only tests and other test support may import.
var testSupport = []string{"pam/hosttest", "pam/agent/agenttest", "broker/brokertest", "broker/brokertest/oracle", "broker/statement/signtest", "cluster/clustertest",
	"cluster/clustertest/network", "pam/hosttest/killtest", "pam/hosttest/ctest",
	"pam/module/pamtest", "pam/uplink/uplinktest", "packaging/lab",
	"packaging/lab/labtest", "packaging/lab/forger", "broker/api/issuer/issuertest", "packaging/test/browser/browsertest",
	"broker/brokertest/seeded", "broker/brokertest/generate", "broker/brokertest/differential",
	"broker/brokertest/fleet", "broker/brokertest/logtest", "broker/brokertest/proxytest", "broker/brokertest/topictest",
	"pam/hosttest/mounttest", "pam/hosttest/enroltest", "broker/brokertest/model",
	"pam/hosttest/lyingbrokers", "pam/hosttest/ostest", "broker/brokertest/soak", "cmd/internal/hinttest",
	"broker/auditor/archive/store/s3test", "packaging/test/wait", "cluster/nodetest", "broker/server/servertest", "packaging/lab/witness",
	"packaging/lab/pagerdutytest", "cmd/pim-ssh/test/clitest", "packaging/test/ports"}

var forbiddenNames = []string{"util", "utils", "common", "helper", "helpers", "types", "models", "manager", "base",
	"misc"}

var topLevel = []string{".ci", ".cache", ".git", ".gitattributes", ".github", ".gitignore",
	"CHANGELOG.md", "LICENSE", "Makefile", "README.md",
	"SECURITY.md", "broker", "build", "certs",
	"cluster", "cmd", "go.mod", "go.sum", "packaging", "pam"}

// source is one parsed Go file.
type source struct {
	pkg  string // the package's folder, relative to the repository root
	path string
	file *ast.File
	test bool
}

// sources returns every Go file of the module. All tests share the result, so none may change it.
func sources(t *testing.T) ([]source, *token.FileSet) {
	t.Helper()
	all, err := parseSources()
	if err != nil {
		t.Fatal(err)
	}
	return all, positions
}

var positions = token.NewFileSet()

var parseSources = sync.OnceValues(func() ([]source, error) {
	var all []source
	err := filepath.WalkDir("..", func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains([]string{".git", ".cache", "build", "testdata"}, d.Name()) {
			return filepath.SkipDir
		}
		if filepath.Ext(path) != ".go" {
			return nil
		}
		f, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel := strings.TrimPrefix(path, "../")
		all = append(all, source{filepath.Dir(rel), rel, f, strings.HasSuffix(path, "_test.go")})
		return nil
	})
	return all, err
})

func imports(f *ast.File) []string {
	var out []string
	for _, i := range f.Imports {
		out = append(out, strings.Trim(i.Path.Value, `"`))
	}
	return out
}

func TestRepositoryRootHasNoUnexpectedEntries(t *testing.T) {
	entries, err := os.ReadDir("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		isLog := slices.Contains([]string{".out", ".log"}, filepath.Ext(e.Name())) // such as nohup.out
		if !isLog && !slices.Contains(topLevel, e.Name()) {
			t.Errorf("%s: unexpected entry in the repository root; move it into an existing folder, or add it to topLevel", e.Name())
		}
	}
}

func TestPackagesThatDecideAccessUseNoClockOrNondeterministicImports(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.test || !slices.Contains(pure, s.pkg) {
			continue
		}
		for _, imp := range imports(s.file) {
			if slices.Contains(forbiddenInPure, imp) {
				t.Errorf("%s imports %s: this package must be deterministic, so that every broker and host "+
					"reaches the same decision", s.path, imp)
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clocks, sel.Sel.Name) {
				t.Errorf("%s: time.%s in a package that must be deterministic; pass the time as a parameter", fset.Position(n.Pos()), sel.Sel.Name)
			}
			return true
		})
	}
}

func TestEveryPackageHasDocCommentAndSpecificName(t *testing.T) {
	all, _ := sources(t)
	doc := map[string]string{}
	for _, s := range all {
		if _, ok := doc[s.pkg]; !ok {
			doc[s.pkg] = ""
		}
		if s.file.Doc != nil && !s.test {
			doc[s.pkg] += s.file.Doc.Text()
		}
	}
	for pkg, text := range doc {
		if len(text) < 120 {
			t.Errorf("%s: the package comment is missing or too short; say what the package does, what it "+
				"guarantees, and which file to read first", pkg)
		}
		if name := filepath.Base(pkg); slices.Contains(forbiddenNames, name) {
			t.Errorf("%s: the name %q is too vague; name the package after what it contains", pkg, name)
		}
	}
	for _, s := range all {
		if name := strings.TrimSuffix(filepath.Base(s.path), ".go"); slices.Contains(forbiddenNames, name) {
			t.Errorf("%s: the name %q is too vague; name the file after what it contains", s.path, name)
		}
	}
}

func TestEveryDependencyHasAReason(t *testing.T) {
	f, err := os.Open("../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var direct []string
	for scan := bufio.NewScanner(f); scan.Scan(); {
		fields := strings.Fields(strings.TrimPrefix(scan.Text(), "require "))
		if len(fields) == 2 && strings.HasPrefix(fields[1], "v") {
			direct = append(direct, fields[0])
		}
	}
	sort.Strings(direct)
	for _, m := range direct {
		if dependencies[m] == "" {
			t.Errorf("go.mod requires %s: add the reason to dependencies in cmd/layout_test.go, or remove the module", m)
		}
	}
	for m := range dependencies {
		if !slices.Contains(direct, m) {
			t.Errorf("dependencies in cmd/layout_test.go lists %s, which go.mod does not require: delete the entry", m)
		}
	}
}

func TestSourceHasNoTODOsNolintOrSkippedTests(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.path == "cmd/layout_test.go" {
			continue
		}
		for _, c := range s.file.Comments {
			if text := c.Text(); strings.Contains(text, "TODO") || strings.Contains(text, "FIXME") ||
				strings.Contains(text, "nolint") {
				t.Errorf("%s: TODO, FIXME and nolint comments are not allowed; do the work or file an issue", fset.Position(c.Pos()))
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok || !s.test {
				return true
			}
			x, _ := sel.X.(*ast.Ident)
			if x != nil && (x.Name == "t" || x.Name == "b") && strings.HasPrefix(sel.Sel.Name, "Skip") {
				t.Errorf("%s: %s.%s is not allowed; give a test that cannot run everywhere a build tag instead", fset.Position(n.Pos()), x.Name, sel.Sel.Name)
			}
			return true
		})
	}
}
