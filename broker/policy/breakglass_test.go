package policy

import (
	"maps"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// withBreakglass returns a policy with three custodians, two of whom must sign.
func withBreakglass() Document {
	doc := withThreeStewards()
	doc.V = 4
	doc.Breakglass = &Breakglass{Needed: 2, Longest: BreakglassLongest, Delay: BreakglassDelay,
		Custodians: map[CustodianName]statement.Key{"c1": key("c1"), "c2": key("c2"), "c3": key("c3")}}
	return doc
}

// changeBreakglass returns a policy edit that changes a copy of the breakglass section.
func changeBreakglass(change func(*Breakglass)) func(*Document) {
	return func(d *Document) {
		b := *d.Breakglass
		b.Custodians = maps.Clone(b.Custodians)
		change(&b)
		d.Breakglass = &b
	}
}

func setCustodian(name CustodianName, key statement.Key) func(*Document) {
	return changeBreakglass(func(b *Breakglass) { b.Custodians[name] = key })
}

func TestThreat_UnsafeBreakGlassSettingsAreRefused(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*Document)
		want   string
	}{
		"one key is enough": {changeBreakglass(func(b *Breakglass) { b.Needed = 1 }),
			"breakglass.needed: is 1, but must be at least 2"},
		"no key is enough": {changeBreakglass(func(b *Breakglass) { b.Needed = 0 }),
			"breakglass.needed: is 0, but must be at least 2"},
		"more needed than there are": {changeBreakglass(func(b *Breakglass) { b.Needed = 4 }),
			"breakglass.needed: is 4, but custodians lists only 3"},
		"no custodians": {changeBreakglass(func(b *Breakglass) { b.Custodians = nil }),
			"breakglass.needed: is 2, but custodians lists only 0"},
		"more than sshd tries": {changeBreakglass(addCustodians), "breakglass.custodians: has 17 custodians, but the limit is 16"},
		"more signatures than there is": {func(d *Document) { d.Stewards.Threshold = 63 },
			"a revision can carry at most 64"},
		"a key that somebody works with": {setCustodian("c1", key("alice")),
			"is a key of alice, but a custodian's key must be used for break-glass only: create one with pim-ssh breakglass keygen c1"},
		"a steward's key": {setCustodian("c1", key("dave-spare")), "is a key of dave"},
		"one key for two custodians": {setCustodian("c2", key("c1")),
			"breakglass.custodians.c2: is already the key of custodian c1"},
		"a broker's CA key": {setCustodian("c2", key("b1-ca")), "is already the ca of broker b1"},
		"a hook's key": {changingRole("root", func(r *Role) { r.Hook = &Hook{"https://hook", key("c1")} }),
			"roles.root.hook.key: is already the key of custodian c1"},
		"no key":              {setCustodian("c2", ""), "breakglass.custodians.c2: key"},
		"a name with a colon": {setCustodian("c:4", key("c4")), "breakglass.custodians.c:4: invalid custodian name"},
		"a session without an end": {changeBreakglass(func(b *Breakglass) { b.Longest = 0 }),
			"breakglass.longest: must be between 1s and 7d"},
		"a session of eight days": {changeBreakglass(func(b *Breakglass) { b.Longest = 8 * statement.Day }),
			"breakglass.longest: must be between 1s and 7d"},
		"custodians count at once": {changeBreakglass(func(b *Breakglass) { b.Delay = 0 }),
			"breakglass.delay: must be between 1s and 7d"},
		"a version without the words": {func(d *Document) { d.V = 3 },
			"breakglass: requires signed policy format 4, but this revision uses format 3"},
		"the console of version 3": {func(d *Document) {
			d.V = 3
			d.Breakglass = nil
			d.Console = ConsoleRefuses
		},
			"console: requires signed policy format 4, but this revision uses format 3"},
		"a console of another kind": {func(d *Document) { d.Console = "allow" },
			"console: must be refuse, or left out"},
		"a person's own account": {func(d *Document) { d.People["bob"] = PersonEntry{Keys: keys("bob"), Account: "breakglass"} },
			"people.bob.account: breakglass is the break-glass account"},
		"a role that gives it": {changingRole("root", func(r *Role) {
			r.Accounts = []statement.Account{BreakglassAccount}
		}),
			"a role cannot grant it"},
		"a role that runs as it": {changingRole("root", func(r *Role) { r.Sudo[0].As = BreakglassAccount }),
			"a role cannot grant it"},
	} {
		t.Run(what, func(t *testing.T) {
			doc := withBreakglass()
			if err := doc.Check(); err != nil {
				t.Fatal(err)
			}
			test.change(&doc)
			if err := doc.Check(); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}

func addCustodians(b *Breakglass) {
	for i := range 14 {
		name := CustodianName("safe-" + string(rune('a'+i)))
		b.Custodians[name] = key(string(name))
	}
}

// TestPolicyUsesNewerFormatVersionOnlyIfItHasBreakGlassSettings also checks that a policy without the section keeps its
// old version and bytes, which older builds can read.
func TestPolicyUsesNewerFormatVersionOnlyIfItHasBreakGlassSettings(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*Document)
		want   int
	}{
		"neither":     {func(*Document) {}, OldestVersion},
		"a console":   {func(d *Document) { d.Console = ConsoleRefuses }, 4},
		"break-glass": {func(d *Document) { d.Breakglass = withBreakglass().Breakglass }, 4},
	} {
		t.Run(what, func(t *testing.T) {
			doc := example()
			doc.V = 0
			doc.Kind = ""
			test.change(&doc)
			payload, err := Draft(doc)
			if err != nil {
				t.Fatal(err)
			}
			read, err := Parse(payload)
			if err != nil || read.V != test.want {
				t.Fatalf("%v: version %d, want %d", err, read.V, test.want)
			}
			text := string(payload)
			spoken := strings.Contains(text, "console") || strings.Contains(text, "breakglass")
			if spoken != (test.want == 4) {
				t.Errorf("%s", payload)
			}
		})
	}
}

func TestOneKeyIsEnoughForBreakGlassOnlyIfThereIsOneCustodian(t *testing.T) {
	doc := withBreakglass()
	doc.V = 6
	doc.Breakglass.Needed = 1
	if err := doc.Check(); err == nil {
		t.Error("any one of three custodians is enough")
	}
	doc.Breakglass.Custodians = map[CustodianName]statement.Key{"recovery": key("c1")}
	if err := doc.Check(); err != nil || doc.MinVersion() != 6 {
		t.Errorf("version %d: %v", doc.MinVersion(), err)
	}
	doc.V = 5
	if doc.Check() == nil {
		t.Error("version 5 accepts what release 0.3.0 refuses")
	}
}

func TestAPolicyWithoutBreakglassHasNoRecoveryKey(t *testing.T) {
	if example().Breakglass.IsOneKey() {
		t.Error("IsOneKey is true")
	}
}
