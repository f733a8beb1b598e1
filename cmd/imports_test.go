package cmd

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// A prohibition forbids the packages in who, apart from those in except, to import the packages in what. It does not
// apply to tests. The pattern "broker/..." matches that package and all below it, and "..." matches all our packages.
type prohibition struct {
	who, except, what []string
	linked            bool   // also forbid indirect imports
	why               string // printed when the rule is broken
}

// layers lists the layers of broker/, lowest first. A package may depend only on its own layer and on lower ones. A
// prohibition also keeps client and auditor from importing server.
var layers = [][]string{
	{"broker/lib/..."},
	{"broker", "broker/statement/...", "broker/policy/...", "broker/protocol/..."},
	{"broker/policyfile/..."},
	{"broker/rules/..."},
	{"broker/auditlog/..."},
	{"broker/api/..."},
	{"broker/server/..."},
	{"broker/client/..."},
	{"broker/auditor/..."},
}

// hostLayers is how many of the layers pim-hostd may link. It runs as root, so it must link as little as possible.
const hostLayers = 2

func TestPackagesDependOnlyOnLowerLayers(t *testing.T) {
	layerOf := func(path string) int {
		return slices.IndexFunc(layers, func(layer []string) bool { return matches(layer, path) })
	}
	for _, p := range listPackages(t) {
		highest := layerOf(p.path)
		switch {
		case p.path == "cmd/pim-hostd":
			highest = hostLayers - 1
		case !matches([]string{"broker/..."}, p.path) || slices.Contains(testSupport, p.path):
			continue
		case highest < 0:
			t.Errorf("%s is in no layer: move it into one of the folders of broker/", p.path)
			continue
		}
		for _, used := range p.links {
			if layerOf(used) > highest {
				t.Errorf("%s must not depend on %s, which is in a higher layer: move what it needs to %v or lower",
					p.path, used, layers[highest])
			}
		}
	}
}

// prohibitions lists the import rules that do not follow from the layers.
var prohibitions = []prohibition{{
	who: []string{"cmd/pim-hostd"}, linked: true,
	what: []string{"net/http/...", "crypto/tls", "github.com/prometheus/..."},
	why:  "pim-hostd runs as root, so it must not link HTTP or TLS code; pim-uplink talks to brokers and serves metrics",
}, {
	who: []string{"cmd/pim-hostd"}, linked: true, what: []string{"cmd/pim-ssh/..."},
	why: "pim-hostd runs as root, so it must not link the CLI",
}, {
	who: []string{"cmd/pim-uplink"}, linked: true, what: []string{"broker/policyfile/...", "broker/rules/...", "broker/auditlog/..."},
	why: "pim-uplink only carries messages; put a call whose answer needs these packages in broker/api/auditquery",
}, {
	who: []string{"cmd/pim-uplink", "cmd/pim-keyfetch"}, linked: true,
	what: []string{"pam/agent", "pam/agent/ledger", "pam/storage", "pam/enforce"},
	why:  "a program that uses the network must not make access decisions or read the agent's state",
}, {
	who: []string{"cmd/pim-keyfetch"}, linked: true,
	what: []string{"broker/api", "pam/uplink"},
	why:  "the agent trusts pim-keyfetch, so it must not link code that parses a broker's messages",
}, {
	who: []string{"broker/...", "certs/...", "cluster/...", "cmd/pim-brokerd/..."}, what: []string{"pam/..."},
	why: "pam/ is the host's code; move anything that brokers also need to a package under broker/",
}, {
	who: []string{"broker/...", "certs/...", "cluster/...", "pam/..."}, what: []string{"cmd/..."},
	why: "libraries must not depend on the programs in cmd/; move the shared code out of cmd/",
}, {
	who: []string{"..."}, except: []string{"cluster/..."},
	what: []string{"github.com/hashicorp/raft/...", "github.com/hashicorp/raft-boltdb/...", "go.etcd.io/bbolt"},
	why:  "only cluster/ may use Raft and bbolt, so that other code does not depend on replication or storage",
}, {
	who: []string{"broker/..."}, what: []string{"cluster/..."},
	why: "broker/ must not depend on cluster/; connect the two in cmd/pim-brokerd (see wire.go)",
}, {
	who: []string{"broker/client"}, linked: true,
	what: []string{"broker/rules/fsm", "github.com/spf13/cobra", "golang.org/x/term", "flag"},
	why:  "third-party programs import broker/client, so it must not pull in the state machine, flag or terminal code",
}, {
	who: []string{"..."}, except: []string{"broker/server", "cmd/pim-brokerd"}, what: []string{"certs/signer"},
	why: "only the broker may use a CA's private key",
}, {
	who: []string{"..."}, except: []string{"broker/lib/yamlfile"}, what: []string{"go.yaml.in/yaml/..."},
	why: "read YAML with broker/lib/yamlfile, so that every file gets the same limits; use strict JSON for anything that is signed or sent",
}, {
	who: []string{"..."}, except: []string{"cmd/pim-ssh/commands/login", "cmd/pim-ssh/sso"},
	what: []string{"github.com/coreos/go-oidc/...", "github.com/zitadel/..."},
	why:  "only the CLI's SSO login may use OIDC libraries; verify tokens with broker/protocol/idtoken",
}, {
	who: []string{"..."}, except: []string{"cmd/pim-ssh/commands/login", "cmd/pim-ssh/sso", "broker/server/notify"},
	what: []string{"golang.org/x/oauth2/..."},
	why:  "only the CLI's SSO login and the broker's login to a mail server may request OAuth tokens",
}, {
	who: []string{"..."}, except: []string{"cmd/pim-ssh/term"},
	what: []string{"github.com/jedib0t/...", "github.com/schollz/..."},
	why:  "draw tables, colours and progress bars through cmd/pim-ssh/term, which escapes untrusted text",
}, {
	who: []string{"..."}, except: []string{"broker/server/...", "cmd/pim-brokerd/..."}, what: []string{"broker/server/..."},
	why: "only pim-brokerd may import broker/server and its subpackages; move shared code elsewhere under broker/",
}, {
	who: []string{"..."}, except: []string{"cmd/pim-ssh/commands"}, what: []string{"cmd/pim-ssh/commands/*"},
	why: "command packages must not import each other; move shared code to a package outside commands/",
}, {
	who: []string{"..."}, what: testSupport,
	why: "only tests may import test support packages, some of which can forge messages",
}}

func TestPackagesHaveNoForbiddenImports(t *testing.T) {
	all := listPackages(t)
	for _, rule := range prohibitions {
		applied := false
		for _, p := range all {
			if !matches(rule.who, p.path) || matches(rule.except, p.path) || slices.Contains(testSupport, p.path) {
				continue
			}
			applied = true
			uses := p.imports
			if rule.linked {
				uses = p.links
			}
			for _, used := range uses {
				if matches(rule.what, used) {
					t.Errorf("%s must not depend on %s: %s", p.path, used, rule.why)
				}
			}
		}
		if !applied {
			t.Errorf("no package matches %v, so update or delete this rule: %s", rule.who, rule.why)
		}
	}
}

// A pattern that a move has left without a match would forbid nothing.
func TestImportRulesNameExistingPackages(t *testing.T) {
	patterns := slices.Concat(layers...)
	for _, rule := range prohibitions {
		patterns = slices.Concat(patterns, rule.who, rule.except, rule.what)
	}
	all := listPackages(t)
	for _, pattern := range patterns {
		isOurs := matches([]string{"broker/...", "certs/...", "cluster/...", "cmd/...", "pam/..."}, pattern)
		if isOurs && !slices.ContainsFunc(all, func(p listedPackage) bool { return matches([]string{pattern}, p.path) }) {
			t.Errorf("no package matches %s, so update or delete that pattern", pattern)
		}
	}
}

// matches reports whether an import path matches one of the patterns. "a/*" matches the packages below a, but not a
// itself.
func matches(patterns []string, path string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if above, found := strings.CutSuffix(pattern, "*"); found {
			return strings.HasPrefix(path, above)
		}
		if above, found := strings.CutSuffix(pattern, "..."); found {
			return strings.HasPrefix(path+"/", above)
		}
		return path == pattern
	})
}

// listedPackage is one of our packages with its direct imports and everything that it links, not counting its tests. The
// paths of our own packages omit the module name.
type listedPackage struct {
	path           string
	imports, links []string
}

func listPackages(t *testing.T) []listedPackage {
	t.Helper()
	sources(t) // read the source files, so that go test does not use a cached result after they change
	out, err := exec.Command("go", "list", `-f={{.ImportPath}}:{{join .Imports " "}}:{{join .Deps " "}}`, "pim-ssh/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	var all []listedPackage
	paths := func(list string) []string {
		words := strings.Fields(list)
		for i, word := range words {
			words[i] = strings.TrimPrefix(word, "pim-ssh/")
		}
		return words
	}
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(line, ":")
		all = append(all, listedPackage{paths(fields[0])[0], paths(fields[1]), paths(fields[2])})
	}
	return all
}
