package cmd

import (
	"bufio"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"
)

// mayImport lists which packages of this module each package may import outside its tests, and why no others. A new
// package has to be listed.
var mayImport = map[string]struct {
	ours []string
	why  string
}{
	"broker/statement": {nil, "signed bytes: no other package may change what they mean"},
	"broker/statement/signtest": {[]string{"broker/statement"},
		"software security keys for tests"},
	"broker/policy": {[]string{"broker/statement"}, "a policy depends only on signed statements"},
	"broker/policy/policyfile": {[]string{"broker/policy", "broker/statement", "broker/textfile"},
		"the only place that reads policies and scenarios from YAML"},
	"broker/textfile": {nil, "decodes files as editors save them, whatever they say"},
	"broker/policy/simulate": {[]string{"broker", "broker/edge/judge", "broker/fsm", "broker/policy",
		"broker/policy/policyfile", "broker/statement"},
		"runs scenarios with the rules that brokers and hosts use, not with a copy"},
	"broker": {[]string{"broker/policy", "broker/statement"},
		"when a dossier is a grant: pure, so that brokers, hosts and auditors reach one verdict"},
	"broker/fsm": {[]string{"broker", "broker/policy", "broker/statement"},
		"pure too: the same commands give every broker the same state"},
	"broker/brokertest": {[]string{"broker", "broker/policy", "broker/statement"},
		"people, keys, a policy and signed statements; test code only"},
	"broker/oracle": {[]string{"broker/statement"},
		"a second, simple implementation of the rules for requests; test code only"},
	"broker/api": {[]string{"broker", "broker/audit", "broker/policy", "broker/statement"},
		"what travels between programs"},
	"broker/audit": {[]string{"broker/statement"}, "a leaf: trees and checkpoints know no events"},
	"broker/audit/replay": {[]string{"broker", "broker/audit", "broker/fsm", "broker/policy", "broker/statement"},
		"the auditor's judge: pure, like the broker's"},
	"broker/totp": {[]string{"broker/statement"},
		"a leaf beside statement: seeds and codes; whether one may be used is the state's"},
	"broker/audit/backup": {nil, "a leaf beside audit: one encrypted file, whose entries others judge"},
	"broker/edge/judge": {[]string{"broker", "broker/policy", "broker/statement", "broker/totp"},
		"what only the broker that proposes can see; hooks are called here and nowhere else"},
	"broker/edge": {[]string{"broker", "broker/api", "broker/audit", "broker/edge/judge", "broker/fsm",
		"broker/policy", "broker/statement", "certs"}, "edge and cluster meet only in cmd/*/wire.go"},
	"broker/effect": {[]string{"broker", "broker/audit", "broker/fsm", "broker/policy", "broker/statement"},
		"consumers of committed events"},
	"certs": {[]string{"broker/statement"},
		"a leaf: grant to certificate and back, on signed words only"},
	"certs/signer": {[]string{"broker/statement"}, "the only place that holds a CA key"},
	"cluster/storage": {[]string{"broker", "broker/fsm", "broker/policy", "broker/statement"},
		"what is on a broker's disk; it talks to no other broker"},
	"cluster/transport": {[]string{"broker", "broker/fsm", "broker/policy", "broker/statement", "cluster/storage"},
		"raft's connections between brokers, and who may have one"},
	"cluster": {[]string{"broker", "broker/fsm", "broker/policy", "broker/statement", "cluster/storage",
		"cluster/transport"}, "raft carries commands between the brokers that policy lists; it knows no routes"},
	"cluster/clustertest": {[]string{"*"},
		"a cluster whose parts fail, and the checks of what happened; test code only"},
	"cluster/clustertest/crashimage": {nil,
		"what a crash leaves on a disk; test code only"},
	"cluster/clustertest/network": {[]string{"broker/statement"},
		"a network in memory that fails link by link; test code only"},
	"pam/wire":  {nil, "a protocol that the C module shares: it needs nothing else"},
	"pam/clock": {[]string{"broker", "broker/statement"}, "only reads clocks; tests replace them"},
	"pam/units": {[]string{"broker", "broker/statement", "pam/proc"}, "systemd ends windows; which ones, a grant says"},
	"pam/spool": {[]string{"broker", "broker/policy", "broker/statement", "pam/atomicfile"},
		"stores signed proofs and verifies them when it reads them; pam/grants decides what they allow"},
	"pam/sessions": {[]string{"broker", "broker/statement", "pam/atomicfile", "pam/proc"},
		"lists which processes belong to which grants; pam/agent decides who may start one"},
	"pam/reports": {[]string{"broker", "broker/statement", "pam/atomicfile", "pam/clock", "pam/display", "pam/sessions",
		"pam/spool", "pam/sudoers"},
		"reports what happened; it opens and ends nothing"},
	"pam/entries": {[]string{"broker/policy", "broker/statement", "pam/atomicfile", "pam/clock", "pam/display",
		"pam/proc", "pam/reports", "pam/spool"},
		"reports what enter.sh recorded; it decides no access"},
	"pam/terminals": {[]string{"pam/display", "pam/proc"},
		"writes lines on terminals; pam/agent decides which lines and when"},
	"pam/residue": {[]string{"broker", "broker/statement", "pam/atomicfile", "pam/clock", "pam/display",
		"pam/privileges", "pam/proc", "pam/reports", "pam/spool"},
		"compares and reports; it changes nothing on the machine"},
	"pam/groups": {[]string{"broker", "broker/policy", "broker/statement", "pam/atomicfile", "pam/proc", "pam/units"},
		"adds accounts to groups through userdb; the grant says which groups"},
	"pam/grants": {[]string{"broker", "broker/policy", "broker/statement", "pam/clock", "pam/groups", "pam/proc",
		"pam/reports", "pam/spool"},
		"decides whether a grant may start something; it changes nothing in systemd or /etc"},
	"pam/follow": {[]string{"broker", "broker/api", "broker/audit", "broker/policy", "broker/statement",
		"pam/atomicfile", "pam/clock", "pam/grants", "pam/reports", "pam/spool"},
		"verifies what brokers send and adds it to the ledger; it changes nothing in systemd or /etc"},
	"pam/listener": {[]string{"pam/clock"},
		"accepts connections; pam/agent reads the questions on them"},
	"pam/display": {nil, "only makes text safe to show"},
	"pam/sudoers": {[]string{"broker", "broker/policy", "broker/statement", "pam/atomicfile", "pam/display",
		"pam/proc"},
		"writes the sudo rules of a grant, and reads the output of sudo's parser for all of pam"},
	"pam/proc":       {nil, "reads and moves processes; it decides nothing about grants"},
	"pam/atomicfile": {nil, "the one writer of files on a host; it decides no content"},
	"pam/agent": {[]string{"broker", "broker/policy", "broker/statement", "certs", "pam/atomicfile", "pam/clock",
		"pam/display", "pam/entries", "pam/follow", "pam/grants", "pam/groups", "pam/listener", "pam/privileges",
		"pam/proc", "pam/reports", "pam/residue", "pam/sessions", "pam/spool", "pam/sudoers", "pam/terminals",
		"pam/units", "pam/wire"}, "the host judges with the broker's own rules"},
	"pam/enforce": {[]string{"broker/policy", "broker/statement", "pam/atomicfile", "pam/sudoers", "pam/privileges"},
		"writes /etc from the policy and the state of the machine"},
	"pam/privileges": {[]string{"pam/sudoers",
		"pam/inventory"}, "only reads the machine; other packages judge what it finds"},
	"pam/inventory": {nil, "types that hosts write and workstations read"},
	"pam/doctor": {[]string{"broker", "broker/api", "broker/policy", "broker/statement", "pam/agent", "pam/enforce",
		"pam/entries", "pam/grants", "pam/spool", "pam/sudoers", "pam/wire",
		"pam/privileges"},
		"uses the checks of the agent and of enforce"},
	"pam/killtest":           {nil, "kills a program at each system call; tests only"},
	"pam/pamtest":            {nil, "tests of the C module with real libpam, sudo and sshd"},
	"packaging/suite":        {nil, "runs go test and knows nothing of what is tested"},
	"packaging/suite/inputs": {nil, "a leaf that reads directories; tests only"},
	"packaging/lab":          {[]string{"*"}, "tests on real machines may use everything"},
	"packaging/released":     {nil, "what the first release stored opens; programs known by their commands alone"},
	"packaging/lab/labtest":  {nil, "machines for tests"},
	"packaging/lab/forger": {[]string{"broker", "broker/api", "broker/policy", "broker/statement"},
		"the attacker with every key of a deployment; test code only"},
	"cmd": {nil, "keeps the house"},
	"broker/client": {[]string{"broker", "broker/api", "broker/policy", "broker/statement", "certs",
		"broker/textfile", "pam/atomicfile"}, "for other Go programs too: no terminal, no flags, no environment"},
	"cmd/pim-ssh": {[]string{"broker", "broker/api", "broker/client", "broker/policy", "broker/statement",
		"cmd/buildinfo", "cmd/pim-ssh/audit", "cmd/pim-ssh/breakglass", "cmd/pim-ssh/cli", "cmd/pim-ssh/cluster",
		"cmd/pim-ssh/hosts", "cmd/pim-ssh/keys", "cmd/pim-ssh/policy", "cmd/pim-ssh/ssh", "cmd/pim-ssh/sudo",
		"cmd/pim-ssh/term", "cmd/pim-ssh/totp",
		"cmd/pim-ssh/keyblock"}, "the commands about requests and grants; no raft, no PAM"},
	"cmd/pim-ssh/audit": {[]string{"broker", "broker/api", "broker/audit", "broker/audit/replay", "broker/client",
		"broker/policy", "broker/statement", "cmd/pim-ssh/cli", "cmd/pim-ssh/hosts", "cmd/pim-ssh/term"},
		"reads the record, and names the entries to hosts"},
	"cmd/pim-ssh/breakglass": {[]string{"broker/client", "broker/policy", "broker/statement", "certs",
		"cmd/pim-ssh/cli", "cmd/pim-ssh/hosts", "cmd/pim-ssh/keys", "cmd/pim-ssh/term"},
		"stock ssh to hosts with custodians' keys"},
	"cmd/pim-ssh/cli": {[]string{"broker", "broker/client", "broker/policy", "broker/policy/policyfile",
		"broker/statement", "broker/textfile", "cmd/output", "cmd/pim-ssh/keys", "cmd/pim-ssh/term", "pam/atomicfile"},
		"what all commands share, and no command"},
	"cmd/pim-ssh/cluster": {[]string{"broker", "broker/api", "broker/audit", "broker/audit/backup",
		"broker/audit/replay", "broker/client", "broker/fsm", "broker/policy", "broker/statement",
		"cmd/pim-ssh/audit", "cmd/pim-ssh/cli", "cmd/pim-ssh/term"}, "a backup is a record that an audit found sound"},
	"cmd/pim-ssh/hosts": {[]string{"broker", "broker/api", "broker/client", "broker/policy", "broker/statement",
		"cmd/pim-ssh/cli", "cmd/pim-ssh/term",
		"broker/textfile"}, "what hosts reported; other commands show it too"},
	"cmd/pim-ssh/keyblock": {[]string{"broker", "broker/client", "broker/statement",
		"cmd/pim-ssh/cli",
		"broker/api"}, "signs blocks of keys; brokers decide them"},
	"cmd/pim-ssh/keys": {[]string{"broker", "broker/client", "broker/policy", "broker/statement", "certs",
		"cmd/pim-ssh/term", "pam/atomicfile"}, "signs what broker/client asks it to sign"},
	"cmd/pim-ssh/ssh": {[]string{"broker", "broker/client", "broker/policy", "broker/statement", "certs",
		"cmd/pim-ssh/cli", "cmd/pim-ssh/hosts", "cmd/pim-ssh/keys",
		"broker/api", "cmd/pim-ssh/term"}, "certificates for ssh and sftp, and known_hosts"},
	"cmd/pim-ssh/sudo": {[]string{"broker", "broker/statement", "cmd/pim-ssh/cli", "pam/wire"},
		"stands in for sudo on hosts, and of a host's agent it has only the question"},
	"cmd/pim-ssh/totp": {[]string{"broker/api", "broker/client", "broker/policy", "broker/statement", "broker/totp",
		"cmd/pim-ssh/cli", "cmd/pim-ssh/term"}, "seeds and codes; requests and approvals need a code too"},
	"cmd/pim-ssh/policy": {[]string{"broker", "broker/client", "broker/policy", "broker/policy/policyfile",
		"broker/policy/simulate", "broker/statement", "broker/textfile", "cmd/pim-ssh/cli", "cmd/pim-ssh/hosts",
		"cmd/pim-ssh/term",
		"cmd/pim-ssh/policy/draft", "pam/inventory"},
		"signs and publishes policies; it warns of hosts on which break-glass does not work"},
	"cmd/pim-ssh/policy/draft": {[]string{"broker/policy", "broker/policy/policyfile", "broker/statement",
		"pam/display", "pam/inventory"}, "turns what hosts list into text; it reads and signs nothing"},
	"cmd/pim-ssh/term": {nil, "the only code that writes to a terminal"},
	"cmd/journal":      {nil, "gives log lines their priority, whatever they say"},
	"cmd/buildinfo":    {nil, "the commit that a program was built from"},
	"cmd/output":       {nil, "remembers a failed write to standard output"},
	"cmd/settings": {[]string{"broker/policy", "broker/textfile"},
		"reads a daemon's YAML settings; package policy finds the nearest word"},
	"cmd/pim-brokerd": {[]string{"broker", "broker/api", "broker/audit", "broker/audit/backup", "broker/audit/replay",
		"broker/edge", "broker/edge/judge", "broker/effect", "broker/fsm", "broker/policy",
		"broker/policy/policyfile", "broker/statement", "certs/signer", "cluster", "cluster/storage",
		"cluster/transport", "cmd/journal", "cmd/buildinfo", "cmd/output", "cmd/settings", "broker/textfile"},
		"wires edge to cluster"},
	"cmd/pim-hostd": {[]string{"broker/policy", "broker/statement", "cmd/buildinfo", "cmd/journal", "cmd/settings",
		"pam/agent", "pam/clock", "pam/doctor", "pam/enforce", "pam/entries", "pam/grants", "pam/groups",
		"pam/privileges", "pam/proc", "pam/spool", "pam/sudoers", "pam/units", "broker/textfile", "cmd/output",
		"broker", "pam/inventory"},
		"connects the agent to the machine"},
}

// pure packages hold the rules: same arguments, same answer, for ever.
var pure = []string{"broker", "broker/fsm", "broker/audit", "broker/audit/replay", "broker/policy", "broker/statement",
	"certs", "pam/wire"}

// forbiddenInPure are the ways in which the world leaks into a rule.
var forbiddenInPure = []string{"net", "net/http", "os", "os/exec", "os/user", "crypto/rand", "math/rand",
	"math/rand/v2", "syscall",
	"golang.org/x/sys/unix", "golang.org/x/crypto/ssh/agent", "path/filepath", "io/ioutil", "log", "log/slog"}

// clocks are time's functions that read one.
var clocks = []string{"Now", "Since", "Until", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker", "Sleep",
	"LoadLocation", "Local"}

// onlyIn says where a library may be imported (tests included), and why nowhere else.
var onlyIn = []struct {
	prefix string
	where  []string
	why    string
}{
	{"github.com/hashicorp/raft", []string{"cluster", "cluster/clustertest", "cluster/storage", "cluster/transport"},
		"raft only in cluster: the rules do not know that they are replicated"},
	{"go.etcd.io/bbolt", []string{"cluster", "cluster/clustertest", "cluster/storage"}, "databases are the cluster's"},
	{"filippo.io/age", []string{"broker/audit/backup", "broker/totp", "cmd/pim-ssh/cluster", "cmd/pim-brokerd"},
		"encryption only of files that leave the brokers, and of seeds, which only brokers open"},
	{"github.com/pquerna/otp", []string{"broker/totp"}, "codes are made and checked in one place"},
	{"github.com/boombuler/barcode", []string{"cmd/pim-ssh/cli"}, "a secret is drawn on a terminal and nowhere else"},
	{"github.com/goccy/go-yaml", []string{"broker/policy/policyfile", "cmd/settings"},
		"YAML only where people write it: the policy, and the daemons' own settings"},
	{"github.com/spf13/cobra", []string{"cmd/pim-ssh", "cmd/pim-ssh/audit", "cmd/pim-ssh/breakglass", "cmd/pim-ssh/cli",
		"cmd/pim-ssh/cluster", "cmd/pim-ssh/hosts", "cmd/pim-ssh/policy", "cmd/pim-ssh/ssh", "cmd/pim-ssh/sudo",
		"cmd/pim-ssh/keyblock", "cmd/pim-ssh/totp"}, "the daemons have few words"},
	{"github.com/msteinert/pam", []string{"pam/pamtest", "cmd/pim-hostd"}, "needs cgo; drives PAM, cannot be a module"},
	{"github.com/coreos/go-systemd", []string{"pam/units", "pam/enforce", "cmd/pim-hostd", "cmd/pim-brokerd"},
		"systemd is the host's and the daemons'"},
	{"golang.org/x/crypto/ssh/agent", []string{"cmd/pim-ssh/breakglass", "cmd/pim-ssh/keys", "certs/signer",
		"broker/statement/signtest", "packaging/lab"}, "keys live in the CLI and in signer"},
	{"golang.org/x/term", []string{"cmd/pim-ssh/term"}, "one place talks to terminals"},
}

// dependencies are the modules we lean on directly, each with its reason.
var dependencies = map[string]string{
	"filippo.io/age": "backups that nobody reads without the key; its authors' format, stable " +
		"since 2021, and age itself opens them",
	"github.com/anishathalye/porcupine": "is there an order of what people were told that the rules allow; tests only",
	"github.com/coreos/go-systemd/v22": "transient units, socket activation and sd_notify, as systemd's own " +
		"authors speak them",
	"github.com/go-json-experiment/json":  "the strict decoder: duplicate, unknown and case-variant names are errors",
	"github.com/goccy/go-yaml":            "policy.yaml and the daemons' settings with line:column for every node",
	"github.com/godbus/dbus/v5":           "go-systemd's own D-Bus: to tell its errors apart",
	"github.com/google/go-cmp":            "test differences",
	"github.com/hashicorp/raft":           "consensus; pinned, as later versions do not build with raft-boltdb",
	"github.com/hashicorp/raft-boltdb/v2": "raft's log store; pinned with raft",
	"github.com/hiddeco/sshsig":           "SSHSIG format; ssh-keygen -Y is its oracle here",
	"github.com/msteinert/pam/v2":         "drives real libpam in tests and doctor",
	"github.com/boombuler/barcode":        "the QR code of a new secret; otp brings it along anyway",
	"github.com/pquerna/otp":              "RFC 6238's codes, and the URI that apps read; oathtool is its oracle",
	"github.com/rogpeppe/go-internal":     "file locks on every system, and testscript for the CLI's tests",
	"github.com/spf13/cobra":              "the CLI's commands and completions",
	"github.com/spf13/pflag":              "cobra's flags: the manual names every one",
	"go.etcd.io/bbolt":                    "the event log beside raft's",
	"golang.org/x/crypto":                 "ssh keys, signatures and certificates",
	"golang.org/x/mod": "sumdb's tlog and note: the Merkle tree and signed notes that Go's own " +
		"checksum database trusts; newest, past GO-2026-6179",
	"golang.org/x/sys":   "pidfd and peer credentials",
	"golang.org/x/term":  "passphrases and terminal width",
	"pgregory.net/rapid": "state machines against a naive model",
}

// TestNoProgramReachesThroughSeams: what lets tests break a broker stays out of every program.
func TestNoProgramReachesThroughSeams(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.test || s.pkg == "cluster" || slices.Contains(testSupport, s.pkg) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if name, ok := n.(*ast.Ident); ok && name.Name == "Seams" {
				t.Errorf("%s: cluster.Seams are for test support alone", fset.Position(n.Pos()))
			}
			return true
		})
	}
}

// Test support may be imported by tests and by other test support only.
var testSupport = []string{"broker/brokertest", "broker/oracle", "broker/statement/signtest", "cluster/clustertest",
	"cluster/clustertest/crashimage", "cluster/clustertest/network", "pam/killtest", "pam/pamtest", "packaging/lab",
	"packaging/lab/labtest", "packaging/lab/forger"}

var forbiddenNames = []string{"util", "utils", "common", "helper", "helpers", "types", "models", "manager", "base",
	"misc"}

var topLevel = []string{".ci", ".cache", ".git", ".gitignore", "CHANGELOG.md", "LICENSE", "Makefile", "README.md",
	"SECURITY.md", "broker", "build", "certs",
	"cluster", "cmd", "go.mod", "go.sum", "packaging", "pam"}

// source is one parsed Go file.
type source struct {
	pkg  string // folder relative to the top
	path string
	file *ast.File
	test bool
}

func sources(t *testing.T) ([]source, *token.FileSet) {
	t.Helper()
	fset := token.NewFileSet()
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
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		rel := strings.TrimPrefix(path, "../")
		all = append(all, source{filepath.Dir(rel), rel, f, strings.HasSuffix(path, "_test.go")})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all, fset
}

func imports(f *ast.File) []string {
	var out []string
	for _, i := range f.Imports {
		out = append(out, strings.Trim(i.Path.Value, `"`))
	}
	return out
}

func TestTopLevelIsFixed(t *testing.T) {
	entries, err := os.ReadDir("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !slices.Contains(topLevel, e.Name()) {
			t.Errorf("%s: the top level is fixed: put it into one of its folders", e.Name())
		}
	}
}

func TestImportsFlowOneWay(t *testing.T) {
	all, _ := sources(t)
	for _, s := range all {
		rule, ok := mayImport[s.pkg]
		if !ok {
			t.Errorf("%s: package is not in the layout table; add what it may import and why", s.pkg)
			continue
		}
		for _, imp := range imports(s.file) {
			checkImport(t, s, imp, rule.ours, rule.why)
		}
	}
}

func checkImport(t *testing.T, s source, imp string, ours []string, why string) {
	for _, o := range onlyIn {
		if strings.HasPrefix(imp, o.prefix) && !slices.Contains(o.where, s.pkg) && !s.test {
			t.Errorf("%s imports %s: %s", s.path, imp, o.why)
		}
	}
	own, isOurs := strings.CutPrefix(imp, "pim-ssh/")
	if !isOurs {
		return
	}
	supports := slices.Contains(testSupport, own)
	if supports && !s.test && !slices.Contains(testSupport, s.pkg) {
		t.Errorf("%s imports %s: test support, attackers' tools included, stays out of programs", s.path, own)
	}
	if !s.test && !slices.Contains(ours, own) && !slices.Contains(ours, "*") && !supports {
		t.Errorf("%s imports %s: %s", s.path, own, why)
	}
}

func TestRulesArePure(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.test || !slices.Contains(pure, s.pkg) {
			continue
		}
		for _, imp := range imports(s.file) {
			if slices.Contains(forbiddenInPure, imp) {
				t.Errorf("%s imports %s: a rule is a function of its arguments, so that every broker and host "+
					"decides alike", s.path, imp)
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clocks, sel.Sel.Name) {
				t.Errorf("%s: time.%s in a rule: time is a parameter", fset.Position(n.Pos()), sel.Sel.Name)
			}
			return true
		})
	}
}

func TestEveryPackageSaysWhatItIs(t *testing.T) {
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
			t.Errorf("%s: the package comment must say what it decides, what it never does, where it sits, which "+
				"file to read first", pkg)
		}
		if name := filepath.Base(pkg); slices.Contains(forbiddenNames, name) {
			t.Errorf("%s: %q is not a noun for an idea", pkg, name)
		}
	}
	for _, s := range all {
		if name := strings.TrimSuffix(filepath.Base(s.path), ".go"); slices.Contains(forbiddenNames, name) {
			t.Errorf("%s: %q is not a noun for an idea", s.path, name)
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
			t.Errorf("go.mod requires %s: write its reason into the allow-list, or do without", m)
		}
	}
	for m := range dependencies {
		if !slices.Contains(direct, m) {
			t.Errorf("the allow-list names %s, which go.mod does not require: delete the line", m)
		}
	}
}

// Tests prove; they do not wait, skip, or leave a note for later.
func TestNothingIsSkippedAsleepOrLeftUndone(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.path == "cmd/layout_test.go" {
			continue
		}
		for _, c := range s.file.Comments {
			if text := c.Text(); strings.Contains(text, "TODO") || strings.Contains(text, "FIXME") ||
				strings.Contains(text, "nolint") {
				t.Errorf("%s: finish it or write it into the issue", fset.Position(c.Pos()))
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok || !s.test {
				return true
			}
			x, _ := sel.X.(*ast.Ident)
			if x != nil && (x.Name == "time" && sel.Sel.Name == "Sleep" || strings.HasPrefix(sel.Sel.Name, "Skip") &&
				(x.Name == "t" || x.Name == "b")) {
				t.Errorf("%s: %s.%s in a test", fset.Position(n.Pos()), x.Name, sel.Sel.Name)
			}
			return true
		})
	}
}
