package summary_test

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// schema has the classes, objects and scalar types of OCSF by name; see testdata/ocsf/README.
type schema map[string]struct {
	Required   []string                     `json:"required"`
	AtLeastOne []string                     `json:"at_least_one"`
	Types      map[string]string            `json:"types"`
	Enums      map[string]map[string]string `json:"enums"`

	Type   string `json:"type"`
	Regex  string `json:"regex"`
	MaxLen int    `json:"max_len"`
}

func readSchema(t *testing.T) (s schema) {
	data, err := os.ReadFile("testdata/ocsf/schema.json")
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// faults describes each place where a JSON value does not match the OCSF type typ.
func (s schema) faults(path, typ string, value any) (all []string) {
	wrong := []string{fmt.Sprintf("%s: %.80v is no %s", path, value, typ)}
	def, known := s[typ]
	switch v := value.(type) {
	case []any:
		item, isList := strings.CutPrefix(typ, "[]")
		if !isList {
			return wrong
		}
		for _, each := range v {
			all = append(all, s.faults(path+"[]", item, each)...)
		}
	case string:
		if (typ != "string_t" && def.Type != "string_t") || v == "" || (def.MaxLen > 0 && len(v) > def.MaxLen) ||
			!regexp.MustCompile(def.Regex).MatchString(v) {
			return wrong
		}
	case float64:
		if (typ != "integer_t" && typ != "long_t" && def.Type != "long_t") || v != float64(int64(v)) {
			return wrong
		}
	case map[string]any:
		if typ == "object" {
			return nil
		} else if !known || def.Types == nil {
			return wrong
		}
		return s.faultsOfMembers(path, typ, v)
	default:
		return wrong
	}
	return all
}

func (s schema) faultsOfMembers(path, typ string, members map[string]any) (all []string) {
	def := s[typ]
	has := func(name string) bool { return members[name] != nil }
	for _, name := range def.Required {
		if !has(name) {
			all = append(all, path+" lacks "+name)
		}
	}
	if len(def.AtLeastOne) > 0 && !slices.ContainsFunc(def.AtLeastOne, has) {
		all = append(all, fmt.Sprint(path, " lacks one of ", def.AtLeastOne))
	}
	for name, value := range members {
		if def.Types[name] == "" {
			all = append(all, path+" may not have "+name)
			continue
		}
		// The schema's own compiler adds the class and its category to their enums.
		if enum := def.Enums[name]; enum != nil && enum[fmt.Sprint(value)] == "" && !strings.HasSuffix(name, "_uid") {
			all = append(all, fmt.Sprintf("%s.%s may not be %v", path, name, value))
		}
		all = append(all, s.faults(path+"."+name, def.Types[name], value)...)
	}
	return all
}

func decoded(t *testing.T, row summary.Event) (members map[string]any) {
	data, err := json.Marshal(row.AsOCSF())
	if err == nil {
		err = json.Unmarshal(data, &members)
	}
	if err != nil {
		t.Fatal(err)
	}
	return members
}

func (s schema) check(t *testing.T, row summary.Event) {
	t.Helper()
	o := row.AsOCSF()
	if o.TypeUID != 100*o.ClassUID+o.ActivityID || o.CategoryUID != o.ClassUID/1000 {
		t.Errorf("%s: type %d, class %d, activity %d, category %d", row.Kind, o.TypeUID, o.ClassUID, o.ActivityID,
			o.CategoryUID)
	}
	for _, fault := range s.faults(string(row.Kind)+"/"+row.Detail, fmt.Sprint(o.ClassUID), decoded(t, row)) {
		t.Error(fault)
	}
}

const recordedAt statement.Time = 1_800_000_000

var filed = summary.Event{Person: "alice", Role: "root", Hosts: []statement.HostName{"db1", "db2"}}

func rowOf(e event.Event) summary.Event {
	event.Stamp(e, 7, recordedAt)
	return summary.Of(e)
}

func reportRow(r statement.Report) summary.Event {
	r.Host = "db1"
	r.At = recordedAt - 600
	return rowOf(&event.HostReported{Host: "db1", Proof: brokertest.Unsigned(r)})
}

// The state machine's golden files have an event of each kind.
func TestSIEMExportOfEveryKindOfEventFitsTheOCSFSchema(t *testing.T) {
	s := readSchema(t)
	files, _ := filepath.Glob("../fsm/testdata/events/*.json")
	if len(files) < 44 {
		t.Fatalf("only %d kinds of event", len(files))
	}
	var rows []summary.Event
	for _, file := range files {
		data, _ := os.ReadFile(file)
		e, err := event.DecodeUnchecked(data)
		if err != nil {
			t.Fatal(file, err)
		}
		rows = append(rows, summary.Of(e))
	}
	asked := &statement.CommandRequest{Role: "root"}
	for _, what := range kindsOfReport(t) {
		rows = append(rows, reportRow(statement.Report{What: what, Command: "/bin/id", Asked: asked}),
			reportRow(statement.Report{What: what, Grant: "g-x", Account: "root", Command: "/bin/id",
				Asked: asked, Anchor: &statement.Anchor{Pieces: 1}}))
	}
	for _, a := range []alert.Alert{{Host: "db1", Person: "alice", Request: "r-x"}, {}} {
		a.At = recordedAt
		a.Rule = policy.Residue
		a.Severity = policy.Critical
		a.Text = strings.Repeat("x", 70_000)
		rows = append(rows, a.Summary())
	}
	for _, row := range rows {
		s.check(t, row)
		if row.Request != "" {
			s.check(t, row.WithRequest(filed))
		}
	}
}

// kindsOfReport returns every kind of host report. It reads them from the source, so that a new kind is checked too.
func kindsOfReport(t *testing.T) (all []statement.ReportWhat) {
	source, _ := os.ReadFile("../../statement/report.go")
	for _, match := range regexp.MustCompile(`ReportWhat = "(.+?)"`).FindAllSubmatch(source, -1) {
		all = append(all, statement.ReportWhat(match[1]))
	}
	if !slices.Contains(all, statement.SessionRecorded) || !slices.Contains(all, statement.SessionOpened) {
		t.Fatalf("found only %v", all)
	}
	return all
}

func TestOCSFSchemaValidatorRejectsInvalidEvents(t *testing.T) {
	s := readSchema(t)
	for want, spoil := range map[string]func(map[string]any){
		"lacks actor":          func(o map[string]any) { delete(o, "actor") },
		"may not have user":    func(o map[string]any) { o["user"] = "alice" },
		"may not be 6":         func(o map[string]any) { o["activity_id"] = 6.0 },
		"is no timestamp_t":    func(o map[string]any) { o["time"] = "today" },
		"process lacks one of": func(o map[string]any) { o["process"] = map[string]any{"cmd_line": "id"} },
		"is no hostname_t":     func(o map[string]any) { o["device"] = map[string]any{"hostname": "a b", "type_id": 1.0} },
	} {
		o := decoded(t, reportRow(statement.Report{What: statement.CommandRan, Command: "id"}))
		spoil(o)
		if got := s.faults("", "1007", o); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("want %q, got %q", want, got)
		}
	}
}

func TestOCSFEventsHaveCorrectActorActivityAndTime(t *testing.T) {
	s := readSchema(t)
	approval := &event.DecisionFiled{Request: "r-x", Person: "bob", Verdict: statement.Approve}
	approval.Checks.Source = "2001:db8::7"
	ran := reportRow(statement.Report{What: statement.CommandRan, Grant: "g-x", Account: "root", Command: "/bin/id -u"})
	entered := func(service string, account statement.Account, item string) summary.Event {
		return reportRow(statement.Report{What: statement.HostEntered, Service: service, Account: account, Session: "e-1",
			Items: []string{item}})
	}
	for sentence, c := range map[string]struct {
		row      summary.Event
		activity string
		want     []string
	}{
		"bob approves for alice": {rowOf(approval).WithRequest(filed), "Other", []string{`"class_uid":3005`,
			`"actor":{"user":{"name":"bob"}}`, `"src_endpoint":{"ip":"2001:db8::7"}`, `"user":{"name":"alice"}}`}},
		"bob revokes": {rowOf(&event.GrantRevoked{Grant: "g-x", Person: "bob"}).WithRequest(filed), "Revoke Privileges",
			[]string{`"actor":{"user":{"name":"bob"}}`, `"privileges":["root"]`}},
		"nobody ends a grant that lapses": {rowOf(&event.GrantLapsed{Grant: "g-x"}).WithRequest(filed), "Revoke Privileges",
			[]string{`"actor":{"app_name":"pim-brokerd"}`}},
		"alice runs a command as root": {ran.WithRequest(filed), "Launch", []string{`"class_uid":1007`,
			`"actor":{"user":{"name":"alice"}}`, `"device":{"hostname":"db1"`, `"time":1799999400000`,
			`"logged_time":1800000000000`, `"process":{"cmd_line":"/bin/id -u","uid":"7","user":{"name":"root"}}`}},
		"a host names a grant of another": {ran.WithoutGrant(), "Launch", []string{`"actor":{"app_name":"pim-hostd"}`}},
		"a custodian enters": {entered("sshd", "breakglass", "custodian: carol: SHA256:x"), "Logon",
			[]string{`"user":{"account":{"name":"breakglass"},"name":"carol"}`}},
		"root logs in at the console": {entered("login", "root", "tty: tty1"), "Logon", []string{`"name":"root"}}`}},
		"a host lost an entry":        {entered("pim-hostd", "", "missing: a file"), "Other", []string{`"class_uid":3004`}},
		"dave resets alice's factor": {rowOf(&event.FactorReset{Person: "dave", Of: "alice"}), "MFA Factor Disable",
			[]string{`"actor":{"user":{"name":"dave"}}`, `"user":{"name":"alice"}`}},
		"dave blocks a key":   {rowOf(&event.KeysBlocked{Person: "dave", Of: "alice"}), "Lock", nil},
		"dave removes a host": {rowOf(&event.HostRemoved{Person: "dave", Host: "db1"}), "Unenroll", nil},
	} {
		o := c.row.AsOCSF()
		data, _ := json.Marshal(o)
		if got := s[fmt.Sprint(o.ClassUID)].Enums["activity_id"][fmt.Sprint(o.ActivityID)]; got != c.activity {
			t.Errorf("%s: the activity is %q, want %q", sentence, got, c.activity)
		}
		for _, want := range c.want {
			if !strings.Contains(string(data), want) || strings.Contains(string(data), "unknown") {
				t.Errorf("%s: want %s in %s", sentence, want, data)
			}
		}
		s.check(t, c.row)
	}
}
