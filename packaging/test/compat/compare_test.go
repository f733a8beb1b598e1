//go:build root && slow

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// answers holds the JSON output of commands that only read. The key names the user and the command.
type answers map[string][]any

// changingFields are JSON fields whose values may change with the time, the current leader or the build.
var changingFields = []string{"version", "fresh", "last_seen", "reported_at", "leader", "leads", "behind",
	"clock_ahead", "answers", "now", "signed_by", "spent", "root", "rules", "known", "ready", "asked"}

// countFields are JSON fields that hold counters, which may grow but must not shrink.
var countFields = []string{"events", "statements", "grants", "residue_unchecked"}

// textFields are JSON fields that hold prose. A later build may reword them, but must not leave them empty.
var textFields = []string{"what", "verdict", "says", "stops", "changes", "gives", "next", "unseen", "text",
	"holds", "cannot_prove"}

// refusalFields hold prose in a refusal event, for which the audit log stores only a code and its arguments. In any other
// object, "why" is what a user typed, and must not change.
var refusalFields = []string{"why", "hint"}

// liveFields are a host's JSON fields that come from its connection to a broker, and so change when the host stops.
var liveFields = []string{"refusals", "policy_version"}

// checkFields are a host's JSON fields that come and go as it checks itself, and connects to brokers.
var checkFields = []string{"checking", "findings", "finding_count"}

// readEverything has several users run the commands that only read, with the given build, and returns the output.
func (l *usedDeployment) readEverything(b build) answers {
	l.t.Helper()
	seen := answers{}
	for user, all := range map[string][]string{
		"alice": {"account whoami", "roles --all", "status --all", "account totp status", "inbox", "explain db-admin@db1",
			"policy show", "host list"},
		"erin":  {"status --all", "explain rescue@web1"},
		"carol": {"inbox", "status --all"},
		"frank": {"audit list", "audit verify", "cluster status", "host list", "audit standing", "inbox"},
		"dave":  {"policy log", "policy show --revision 1", "host show db1", "cluster rules"},
	} {
		for _, words := range all {
			seen[user+": "+words] = l.readJSON(b, user, strings.Fields(words)...)
		}
	}
	if l.release.rules >= 5 {
		for _, words := range []string{"block --list", "alerts --all", "access eligibility list"} {
			seen["frank: "+words] = l.readJSON(b, "frank", strings.Fields(words)...)
		}
	}
	if l.release.rules >= 6 {
		seen["frank: audit grants"] = l.readJSON(b, "frank", "audit", "grants", "--person", "alice")
	}
	if b.version == "0.3.0" { // it lists the blocked SSO users separately
		seen["frank: block --list"] = append(seen["frank: block --list"], l.readJSON(b, "frank", "subject", "list")...)
	}
	for what, stem := range l.stems {
		if !slices.Contains([]string{"void", "late"}, what) {
			seen["frank: show "+what] = l.readJSON(b, "frank", "show", "r-"+stem)
		}
	}
	seen["frank: audit show revoked"] = l.readJSON(b, "frank", "audit", "show", "r-"+l.stems["revoked"])
	return seen
}

// onlyTheListIsIncomplete matches the verdict of a row that releases up to 0.7.0 call verified.
var onlyTheListIsIncomplete = regexp.MustCompile(`{"state":"incomplete","reasons":\[{"state":"incomplete","code":"list-incomplete"[^]]*]}`)

// exitIncomplete is the exit code of an audit command whose answer is incomplete, for example after a restore.
const exitIncomplete = 8

// mustAnswer is like mustRun with the exit code 0, but also accepts an incomplete answer.
func (d *user) mustAnswer(b build, words ...string) string {
	d.t.Helper()
	out, talk, code := d.run(b, words...)
	if code != 0 && code != exitIncomplete {
		d.t.Fatalf("pim-ssh %v: exit %d\n%s%s", words, code, out, talk)
	}
	return out
}

// readJSON runs pim-ssh with `-o json` as the given user, and returns the JSON values that it prints.
func (l *usedDeployment) readJSON(b build, user string, words ...string) []any {
	l.t.Helper()
	var all []any
	text := l.users[user].mustAnswer(b, append(words, "-o", "json")...)
	text = onlyTheListIsIncomplete.ReplaceAllString(text, `{"state":"verified"}`)
	for in := json.NewDecoder(strings.NewReader(text)); ; {
		var one any
		err := in.Decode(&one)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			l.t.Fatalf("%s: pim-ssh %v prints no JSON: %v\n%s", user, words, err, text)
		}
		all = append(all, one)
	}
}

// forgetLiveState removes the liveFields of the named hosts.
func (v answers) forgetLiveState(names ...string) {
	for _, list := range []string{"alice: host list", "frank: host list", "dave: host show db1"} {
		for _, one := range v[list] {
			if host := one.(map[string]any); slices.Contains(names, fmt.Sprint(host["name"])) {
				maps.DeleteFunc(host, func(field string, _ any) bool { return slices.Contains(liveFields, field) })
			}
		}
	}
}

// wantAll fails the test for each value in before that is missing or different in v. New values are allowed.
func (v answers) wantAll(t *testing.T, before answers, when string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(before)) {
		for _, lost := range missing(name, before[name], v[name]) {
			t.Errorf("%s: %s", when, lost)
		}
	}
}

// missing compares two JSON values, and describes everything in before that is absent or different in now. New fields and
// longer lists are allowed.
func missing(where string, before, now any) []string {
	var lost []string
	switch was := before.(type) {
	case map[string]any:
		is, _ := now.(map[string]any)
		for name, value := range was {
			if strings.Contains(where, ": host ") && slices.Contains(checkFields, name) {
				continue
			}
			if _, there := is[name]; !there {
				lost = append(lost, fmt.Sprintf("%s.%s is gone; it was %v", where, name, value))
			} else if isText(was, name) && isProse(value) {
				lost = append(lost, wantText(where+"."+name, is[name])...)
			} else if count, counts := value.(float64); counts && slices.Contains(countFields, name) {
				if more, _ := is[name].(float64); more < count {
					lost = append(lost, fmt.Sprintf("%s.%s was %v and is %v", where, name, value, is[name]))
				}
			} else if !isChanging(was, name) {
				lost = append(lost, missing(where+"."+name, value, is[name])...)
			}
		}
	case []any:
		is, _ := now.([]any)
		if len(is) < len(was) {
			return []string{fmt.Sprintf("%s had %d entries and has %d", where, len(was), len(is))}
		}
		for i := range was {
			lost = append(lost, missing(fmt.Sprintf("%s[%d]", where, i), was[i], is[i])...)
		}
	default:
		if before != now {
			lost = append(lost, fmt.Sprintf("%s was %v and is %v", where, before, now))
		}
	}
	return lost
}

// isChanging reports whether a field of an object may differ between two readings. The unverified part of a running
// grant begins at the host's last report, and hosts keep reporting during the test.
func isChanging(object map[string]any, field string) bool {
	return slices.Contains(changingFields, field) || (object["code"] == "running" && field == "from")
}

// isText reports whether a field of an object holds prose, which a later build may reword.
func isText(object map[string]any, field string) bool {
	return slices.Contains(textFields, field) || (object["kind"] == "StatementRefused" && slices.Contains(refusalFields, field))
}

// isProse reports whether a JSON value looks like prose rather than a keyword such as "approve". It accepts a string with
// a space in it, and any list that is not empty.
func isProse(value any) bool {
	if list, is := value.([]any); is {
		return len(list) > 0
	}
	text, is := value.(string)
	return is && strings.Contains(text, " ")
}

func wantText(where string, now any) []string {
	if list, is := now.([]any); now == nil || now == "" || (is && len(list) == 0) {
		return []string{where + " is now empty"}
	}
	return nil
}
