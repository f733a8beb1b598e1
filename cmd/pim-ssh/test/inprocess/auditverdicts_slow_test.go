//go:build slow

package inprocess

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/verdict"
)

func TestAllAuditCommandsGiveSameVerdictForSameLog(t *testing.T) {
	commands := []struct {
		line, forJSON string
		released      int // the exit code that takes the place of 0 without --require-complete
	}{
		{line: "verify", forJSON: "--with-verdict"},
		{line: "grants", forJSON: "--with-verdict"},
		{line: "grants --person erin", forJSON: "--with-verdict"}, // no rows
		{line: "show GRANT"},
		{line: "play --since 1d --list"},
		{line: "play --since 1d --person erin"}, // no recordings, so no key
		{line: "play --since 1d --search secret"},
		{line: "play GRANT", released: 4}, // its role is not recorded
		{line: "report --out NEW"},
		{line: "evidence GRANT --out NEW"},
		{line: "evidence verify FOLDER --deployment ID"},
		{line: "evidence play FOLDER --deployment ID"},
	}
	for _, c := range []struct {
		name    string
		state   verdict.State
		code    verdict.Code // of one reason
		prepare func(*testing.T, closedGrant) (folder string)
	}{
		{"nothing is wrong", verdict.Verified, "", func(t *testing.T, g closedGrant) string { return g.writeEvidence(t) }},
		{"a broker is down", verdict.Incomplete, "broker-not-compared", func(t *testing.T, g closedGrant) string {
			g.down["b2"] = true
			return g.writeEvidence(t)
		}},
		{"files are altered", verdict.Failed, "log-failed", func(t *testing.T, g closedGrant) string {
			folder := g.writeEvidence(t)
			alter(t, filepath.Join(folder, "*/*.json"))
			g.alterLogs(t)
			return folder
		}},
		{"a broker has another log", verdict.Failed, "log-failed", func(t *testing.T, g closedGrant) string {
			g.newAuditLog().publish(g.dirs["b2"], g.logs["b2"])
			return ""
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newClosedGrant(t)
			folder := c.prepare(t, g)
			for _, command := range commands {
				code := c.code
				readsFolder := strings.Contains(command.line, "FOLDER")
				if readsFolder && folder == "" {
					continue
				} else if readsFolder && c.state == verdict.Failed {
					code = "not-intact"
				}
				for _, flags := range []string{"", "--require-complete", "--json", "--json --require-complete"} {
					isJSON := strings.Contains(flags, "--json")
					isRequired := strings.Contains(flags, "--require-complete")
					if isJSON {
						flags += " " + command.forJSON
					}
					want := command.released
					if c.state == verdict.Failed || (isRequired && c.state == verdict.Incomplete) {
						want = 1
					} else if isRequired {
						want = 0
					} else if want == 0 && c.state == verdict.Incomplete {
						want = 8
					}
					words := strings.Fields("audit " + command.line + " " + flags)
					for i, word := range words {
						if value, is := map[string]string{"GRANT": g.id, "FOLDER": folder, "ID": g.chain.Deployment().String(),
							"NEW": filepath.Join(t.TempDir(), "new")}[word]; is {
							words[i] = value
						}
					}
					out, stderr, exit := g.frank.Run(words...)
					isRight := slices.Equal(verdictsIn(out+stderr), []verdict.State{c.state})
					if v := lastVerdict(out); isJSON {
						hasCode := slices.ContainsFunc(v.Reasons, func(r verdict.Reason) bool { return r.Code == code })
						isRight = v.State == c.state && hasCode == (code != "")
					}
					if exit != want || !isRight {
						t.Errorf("audit %s %s: exit %d, want %d and %s %s\n%s%s", command.line, flags, exit, want, c.state, code, out, stderr)
					}
				}
			}
		})
	}
}
