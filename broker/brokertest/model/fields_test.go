package model

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// harmless lists the fields that the model does not read, each with the reason why it cannot give access. A star
// matches every kind of message.
var harmless = map[string]string{
	"policy.v":                            "it never goes down, and the model knows only the newest version",
	"policy.name":                         "it is text for people",
	"policy.console":                      "it only refuses root's password, which works without pim-ssh",
	"policy.alerts":                       "alerts change no decision of a host",
	"policy.recordings":                   "it says who can read recordings",
	"policy.archive":                      "it says where old events are kept",
	"policy.daily_budget":                 "it limits what is logged",
	"policy.host_addresses":               "it says where ssh connects, and host keys are verified there too",
	"policy.brokers.address":              "the model lets anybody speak as a broker",
	"policy.brokers.identity":             "the model lets anybody speak as a broker",
	"policy.brokers.log":                  "it verifies the audit log, on which no grant depends",
	"policy.brokers.seal":                 "only brokers check the TOTP secrets that it protects",
	"policy.issuers.ca":                   "it secures the fetch of a provider's keys, which the model is given",
	"policy.issuers.client_secret":        "only pim-ssh login uses it",
	"policy.issuers.scopes":               "only pim-ssh login uses it",
	"policy.pools.most":                   "brokers refuse further hosts",
	"policy.pools.silence":                "brokers drop silent hosts",
	"policy.roles.description":            "it is text for people",
	"policy.roles.default":                "the client writes it into the request, where the model reads it",
	"policy.roles.pending":                "brokers refuse a request that expires later",
	"policy.roles.budget":                 "brokers refuse requests beyond it",
	"policy.roles.networks":               "brokers refuse requests and approvals from elsewhere",
	"policy.roles.hook":                   "it can only make brokers refuse, or require more approvals",
	"policy.roles.on_alert":               "it can only make brokers end a grant",
	"policy.roles.expect_changes":         "it only affects alerts",
	"policy.roles.on_finding":             "it can only make a host end a grant",
	"policy.roles.record":                 "it can only make a host refuse a session",
	"policy.roles.review.every":           "a review can only make brokers refuse",
	"policy.roles.review.within":          "a review can only make brokers refuse",
	"policy.roles.review.silence_removes": "a review can only make brokers refuse",
	"policy.roles.root_equivalent":        "without it, a group that the role lists is refused",
	"policy.roles.trusts":                 "without it, the policy is refused; no decision reads it",

	"host-token.replaces": "it only limits which machine can enrol with the token",

	"*.host":          "only hosts' own messages have it",
	"*.nonce":         "it only makes the hash unique",
	"*.code":          "brokers refuse a wrong TOTP code; the model assumes that it is right",
	"*.why":           "it is text for people",
	"restore.size":    "it describes the audit log",
	"restore.root":    "it describes the audit log",
	"restore.despite": "it describes the audit log",
	"restore.backup":  "it describes the audit log",
	"restore.extra":   "nothing that decides access reads it",

	"end":             "it only ends access, which a host does without any signature",
	"subject-block":   "only brokers enforce it, so lifting it gives no more than the model allows",
	"factor":          "it changes a TOTP secret, which only brokers check",
	"session":         "it lets a key read from brokers",
	"read":            "it reads from brokers",
	"enrolment":       "it names the keys of a machine, whose name and labels come from its host-token",
	"report":          "it tells brokers what happened on a host",
	"cluster":         "it changes the brokers, which the model does not trust",
	"archive":         "it lets brokers drop old events",
	"renewal":         "it only asks the stewards for a revision",
	"attestation":     "it makes brokers refuse a role that the policy allows, or stop refusing it",
	"review":          "it closes an item in the inbox",
	"acknowledgement": "it closes an alert",
	"drill":           "it changes which alert a break-glass session raises",
	"notify-test":     "it sends a notification",
}

// modelled has the product's type for each kind of message that the model reads.
var modelled = map[string]any{
	"request": statement.Request{}, "decision": statement.Decision{}, "certificate": statement.Certificate{},
	"host-token": statement.HostToken{}, "block": statement.Block{}, "restore": statement.Restore{},
	"removal": statement.Removal{},
}

func TestReferenceModelReadsEverySignedFieldThatCanGiveAccess(t *testing.T) {
	c := comparison{t: t, selected: map[string]bool{}, excused: map[string]bool{}}
	inspect(t, ".", func(node ast.Node) {
		if selector, is := node.(*ast.SelectorExpr); is {
			c.selected[selector.Sel.Name] = true
		}
	})
	for _, kind := range kinds(t) {
		switch body, is := modelled[kind]; {
		case kind == "policy":
			c.compare(kind, reflect.TypeFor[policy.Document](), reflect.TypeFor[Policy]())
		case is:
			c.compare(kind, reflect.TypeOf(body), reflect.TypeFor[message]())
		default:
			c.excuse(kind)
		}
	}
	for path := range harmless {
		if !c.excused[path] {
			t.Errorf("remove %s from harmless: the model reads it, or the product no longer has it", path)
		}
	}
}

type comparison struct {
	t        *testing.T
	selected map[string]bool // every name that follows a dot in the model's code
	excused  map[string]bool
}

// compare checks that each field of the product's type has a counterpart that the model's code uses.
func (c comparison) compare(path string, product, model reflect.Type) {
	ours := jsonFields(model)
	for name, field := range jsonFields(product) {
		if counterpart, has := ours[name]; has && c.selected[counterpart.Name] {
			c.compare(path+"."+name, field.Type, counterpart.Type)
		} else {
			c.excuse(path + "." + name)
		}
	}
}

func (c comparison) excuse(path string) {
	if kind, field, _ := strings.Cut(path, "."); modelled[kind] != nil && harmless["*."+field] != "" {
		path = "*." + field
	}
	if harmless[path] == "" {
		c.t.Errorf("the model does not read %s: teach it, or say in harmless why that cannot give access", path)
	}
	c.excused[path] = true
}

// jsonFields returns the fields of a struct by their names in JSON. It looks through pointers, lists and maps.
func jsonFields(t reflect.Type) map[string]reflect.StructField {
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, t.Kind()) {
		t = t.Elem()
	}
	fields := map[string]reflect.StructField{}
	if t.Kind() != reflect.Struct {
		return fields
	}
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			name = field.Name
		}
		if field.IsExported() && !field.Anonymous && name != "-" {
			fields[name] = field
		}
	}
	return fields
}

// kinds returns the value of every constant of type Kind in the product.
func kinds(t *testing.T) (found []string) {
	inspect(t, "../../statement", func(node ast.Node) {
		if spec, is := node.(*ast.ValueSpec); is && len(spec.Values) == 1 {
			kind, _ := spec.Type.(*ast.Ident)
			if value, is := spec.Values[0].(*ast.BasicLit); is && kind != nil && kind.Name == "Kind" {
				found = append(found, strings.Trim(value.Value, `"`))
			}
		}
	})
	return found
}

// inspect visits the syntax of a package, without its tests.
func inspect(t *testing.T, dir string, visit func(ast.Node)) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(token.NewFileSet(), dir+"/"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			visit(node)
		}
	}
}

func TestTheModelImportsOnlyTheStandardLibrary(t *testing.T) {
	pkg, err := build.ImportDir(".", 0)
	if err != nil || len(pkg.Imports) == 0 {
		t.Fatalf("found the imports %v: %v", pkg.Imports, err)
	}
	for _, path := range pkg.Imports {
		if first, _, _ := strings.Cut(path, "/"); first == "pim-ssh" || strings.Contains(first, ".") {
			t.Errorf("the model imports %s, so it could share a bug with the product", path)
		}
	}
}
