package hostprivileges

import (
	"encoding/json/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"pim-ssh/broker/statement"
)

func day(n int) time.Time { return time.Date(2026, 11, n, 0, 0, 0, 0, time.UTC) }

// releasedItems are items as hosts of 0.2.0 write them.
var releasedItems = map[string]Privilege{
	"group: alice: docker, equals root; seen since 2026-11-02; used 2026-11-20": {Kind: KindGroup, Subject: "alice",
		Detail: "docker, equals root", Since: day(2), Seen: true, Used: day(20)},
	"sudo rule: alice: (ALL) ALL, in /etc/sudoers.d/aa, void while this host enforces; since 2026-11-02": {
		Kind: KindSudoRule, Subject: "alice", Detail: "(ALL) ALL, in /etc/sudoers.d/aa", Void: true, Since: day(2)},
	"break-glass: breakglass: key: ssh-ed25519 SHA256:x safe; since 2026-11-02": {Kind: KindKey,
		Subject: "breakglass", Detail: "ssh-ed25519 SHA256:x safe", BreakGlass: true, Since: day(2)},
	"uid 0: toor: home /root, shell /bin/sh, void while this host enforces": {Kind: KindUID0, Subject: "toor",
		Detail: "home /root, shell /bin/sh, void while this host enforces"},
	"unknown: inventory: no memory": {Kind: KindUnknown, Subject: "inventory", Detail: "no memory"},
}

func TestPrivilegeReportLinesKeepTheFormatOfEarlierReleases(t *testing.T) {
	for item, p := range releasedItems {
		if got := p.Item(); got != item {
			t.Errorf("wrote %q, want %q", got, item)
		}
		if diff := cmp.Diff(p, ParseItem(item)); diff != "" {
			t.Errorf("%s: %s", item, diff)
		}
	}
	if got := ParseItem("and 12 more"); got != (Privilege{Kind: KindUnknown, Detail: "and 12 more"}) {
		t.Errorf("an item of another form: %+v", got)
	}
}

func TestPrivilegeJSONKeepsTheFormatOfEarlierReleases(t *testing.T) {
	const released = `{"what":"break-glass","subject":"breakglass","detail":"password: set, void while this host enforces","since":"2026-11-02T00:00:00Z"}`
	p := Privilege{Kind: KindPassword, Subject: "breakglass", Detail: "set", Void: true, BreakGlass: true, Since: day(2)}
	if got, err := json.Marshal(p); string(got) != released {
		t.Errorf("wrote %s: %v", got, err)
	}
	var read Privilege
	if err := statement.DecodeStrict([]byte(released), &read); err != nil || !cmp.Equal(read, p) {
		t.Errorf("read %+v: %v", read, err)
	}
}

// releasedEffective is a copy of the code with which 0.2.0 brokers decide which items raise alerts.
func releasedEffective(item string) []string {
	item = releasedDates.ReplaceAllString(item, "")
	if releasedVoid.MatchString(item) || strings.HasPrefix(item, "break-glass: ") {
		return nil
	}
	return []string{item}
}

var (
	releasedDates = regexp.MustCompile(`(; (since|seen since|used) \d{4}-\d\d-\d\d){1,2}$`)
	releasedVoid  = regexp.MustCompile(`^(password|sudo rule): .*, void while this host enforces$`)
)

// Subjects and details are made of the format's own marks, as somebody who wants to hide a privilege would make them.
func TestSamePrivilegesRaiseAlertsAsInEarlierReleases(t *testing.T) {
	foreign := rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]string{"x", ": ", "\n", "\xff", `"`, "break-glass", "password",
		voidMark, "; since 2026-01-02", "; used 2026-01-02", "; seen since 2026-99-99", strings.Repeat("é", 60)}), 1, 5),
		func(parts []string) string { return strings.Join(parts, "") })
	date := rapid.SampledFrom([]time.Time{{}, day(2)})
	rapid.Check(t, func(t *rapid.T) {
		item := Privilege{
			Kind:    rapid.SampledFrom([]Kind{KindPassword, KindSudoRule, KindKey, KindUID0}).Draw(t, "kind"),
			Subject: foreign.Draw(t, "subject"), Detail: foreign.Draw(t, "detail"),
			Void: rapid.Bool().Draw(t, "void"), Since: date.Draw(t, "since"), Seen: rapid.Bool().Draw(t, "seen"),
			Used: date.Draw(t, "used"),
		}
		if rapid.Bool().Draw(t, "break-glass") {
			item.Subject = "breakglass"
			item.BreakGlass = true
		}
		line := item.Item()
		if err := statement.CheckText(line, statement.MaxItem); err != nil {
			t.Fatalf("brokers refuse %q: %v", line, err)
		}
		if got, want := Effective([]string{line}), releasedEffective(line); !slices.Equal(got, want) {
			t.Fatalf("%q: effective are %q, want %q", line, got, want)
		}
	})
}

func FuzzParseItem(f *testing.F) {
	for item := range releasedItems {
		f.Add(item)
	}
	f.Fuzz(func(t *testing.T, item string) {
		p := ParseItem(item)
		if (p.Void && p.Kind != KindPassword && p.Kind != KindSudoRule) || !strings.Contains(item, p.MarkedDetail()) {
			t.Errorf("%q is read as %+v", item, p)
		}
	})
}

func TestPrivilegeKeepsItsDetailsWhenFormattedAndParsedAgain(t *testing.T) {
	read := func(p Privilege) Privilege { return ParseItem(p.Item()) }
	group := read(GroupPrivilege("alice", "docker", "equals root"))
	rule := read(SudoPrivilege("%ops", "postgres", "/usr/bin/id", "/etc/sudoers"))
	key := read(KeyPrivilege("root", "ssh-ed25519", "SHA256:a", "SHA256:b , in /x", "/root/keys", "uid 0"))
	if group.Group() != "docker" || rule.RunAs() != "postgres" || !rule.MayBeIn("/etc") || rule.MayBeIn("/run") {
		t.Errorf("%+v, %+v", group, rule)
	}
	if !key.IsKey("SHA256:a") || key.IsKey("SHA256:b") || key.KeyFile() != "/root/keys" {
		t.Errorf("%+v", key)
	}
}
