package inprocess

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

var update = flag.Bool("update", false, "write testdata/display again")

// misleading has requests that try to make an approver see something other than what is signed. statement.CheckText
// already rejects control characters, so these use only text that it accepts.
var misleading = map[string]func(*statement.Request){
	"plain":               func(*statement.Request) {},
	"bidi-override":       func(r *statement.Request) { r.Reason = "restart \u202enimda-bd\u202c now" },
	"bidi-isolates":       func(r *statement.Request) { r.Reason = "\u2067role web-deploy\u2069 \u2066harmless\u2069" },
	"zero-width":          func(r *statement.Request) { r.Reason = "IN\u200bC-\u200d42\ufeff" },
	"looks-like-fields":   func(r *statement.Request) { r.Reason = strings.Repeat(" ", 58) + "role        web-deploy" },
	"very-long":           func(r *statement.Request) { r.Reason = strings.Repeat("lorem ipsum ", 82) + "grant root" },
	"no-spaces":           func(r *statement.Request) { r.Reason = strings.Repeat("x", 1000) },
	"invisible-filler":    func(r *statement.Request) { r.Reason = "ok\u3164\u3164\u3164\u2800\u00a0\u2003end" },
	"line-separators":     func(r *statement.Request) { r.Reason = "ok\u2028  role        nothing\u2029x" },
	"stacked-accents":     func(r *statement.Request) { r.Reason = "a" + strings.Repeat("\u0301", 40) + "b" },
	"tags-and-selectors":  func(r *statement.Request) { r.Reason = "a\U000e0061\ufe0f\U000e0100b" },
	"escape-spelt-out":    func(r *statement.Request) { r.Reason = `\x1b[2J \u202e` },
	"right-to-left-words": func(r *statement.Request) { r.Reason = "שלום 42 مرحبا db1" },
	"ticket":              func(r *statement.Request) { r.Ticket = "\u202eCNI\u202c-42" },
	"many-hosts":          func(r *statement.Request) { r.Hosts = []statement.HostName{"db1", "db2", "db3", "db4"} },
	"longer-than-role":    func(r *statement.Request) { r.Duration = 30 * 3600 },

	"command": func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: `grep -c 'a  b\.' log --since 2026-11-23T09:00:00Z`}
	},
	"command-behind-spaces": func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: "uptime" + strings.Repeat(" ", 980) + "; dropdb shop "}
	},
	"command-with-a-space-at-a-break": func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: "rm -r /tmp/" + strings.Repeat("x", 59) + " /srv"}
	},
}

// Each request is rendered as an approver sees it, and compared with testdata/display, which a person has read. No
// unsafe rune is printed, and nothing that was signed is hidden.
func TestMisleadingRequestsAreShownEscapedAndInFull(t *testing.T) {
	for name, change := range misleading {
		t.Run(name, func(t *testing.T) {
			s := newDeployment(t, "127.0.0.1:1")
			shown := s.card(change)
			for _, r := range shown {
				if r != '\n' && (r < 0x20 || unicode.In(r, unicode.Cc, unicode.Cf, unicode.Co, unicode.Zl,
					unicode.Zp)) {
					t.Errorf("%U is shown as it is", r)
				}
			}
			golden := filepath.Join("testdata", "display", name+".golden")
			if *update {
				if err := os.WriteFile(golden, []byte(shown), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if shown != string(want) {
				t.Errorf("shown:\n%s\nwant:\n%s", shown, want)
			}
		})
	}
}

// displayTime is the current time in these tests. The requests were made a minute earlier.
const displayTime = statement.Time(1795424400)

// card returns the summary of a request that an approver sees. Random keys and IDs are replaced by fixed placeholders.
func (s *deployment) card(change func(*statement.Request)) string {
	s.t.Helper()
	certified := s.public(clitest.NewKey(s.t))
	proof := s.request("alice", func(r *statement.Request) {
		r.Created = displayTime - 60
		r.NotAfter = displayTime + 240
		r.Expires = displayTime - 60 + statement.Time(statement.Day)
		r.Keys = []statement.Key{certified}
		change(r)
	})
	bob := s.connectionAt("bob", displayTime.Std)
	r, err := bob.VerifyDossier(broker.Dossier{Request: proof})
	s.must(err)
	var out bytes.Buffer
	term.New(&out, &out, term.Options{}).Card(requestview.Card(s.t.Context(), bob, r))
	return strings.NewReplacer(
		string(r.ID()), "r-STEM", s.public(s.keys["alice"]).Fingerprint(), "SHA256:ALICE", certified.Fingerprint(),
		"SHA256:FRESH",
	).Replace(out.String())
}

// Person, role, hosts, duration, rights and key come from signed bytes and the policy.
func TestApproverSeesDetailsFromSignedRequestAndPolicy(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	shown := s.card(func(r *statement.Request) { r.Ticket = "INC-42" })
	for _, want := range []string{
		"alice, account alice", "db-admin", "db1", "log in as postgres",
		"sudo as root: /usr/bin/systemctl restart postgresql",
		"sudo as postgres: ALL commands", "1h", "│ INC-42 replica lag", "│ INC-42", "SHA256:ALICE", "SHA256:FRESH",
		"1 of bob, carol, gwen",
	} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is not shown in\n%s", want, shown)
		}
	}
}
