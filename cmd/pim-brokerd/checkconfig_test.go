package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCheckConfigAcceptsValidFilesAndReportsEachMistake(t *testing.T) {
	t.Parallel()
	example, err := os.ReadFile("../../packaging/examples/broker.yaml")
	if err != nil {
		t.Fatal(err)
	}
	const valid = "F is valid"
	const mail = `url: "smtp://mail.invalid/?from=pim@corp.example&to=ops@corp.example"`
	for name, test := range map[string]struct {
		yaml string // DIR is an empty directory
		exit int
		want []string // one pattern for each line of the output, in which F is the file
	}{
		"an empty file": {"", 0, []string{valid}},
		"the example before init": {strings.ReplaceAll(string(example), "/var/lib/pim-ssh", "DIR"), 0,
			[]string{`F:\d+:1: note: ca: .*init has not been run`, `F:\d+:1: note: log: `, valid}},
		"every kind of setting": {"name: b1\nlisten: :7443\nca: agent:DIR/none#SHA256:abc\nrecordings: {quota: 5GiB}\n" +
			"notify: [{name: mail, " + mail + "}]\nfeed: [{name: siem, url: \"syslog+tls://siem.invalid\"}]\n" +
			"metrics: {listen: \"127.0.0.1:9443\"}\n", 0, []string{valid}},
		"a second document": {"name: b1\n---\nfeed: []\n", 1, []string{`F:2:1: .*---`}},
		"a no-break space":  {"name: b1\nlisten:\u00a0:7443\n", 1, []string{`F:2:1: `, `F:2:8: .*no-break`}},
		"deep nesting":      {"feed: " + strings.Repeat("[", 100_000), 1, []string{`F:1:\d+: .*nested too deeply`}},
		"two unknown keys": {"lisen: :1\nmetrics:\n  lsten: :2\n", 1,
			[]string{`F:1:1: .*did you mean "listen"`, `F:3:3: .*did you mean "listen"`}},
		"an invalid name":       {"name: B 1\n", 1, []string{`F:1:7: name: `}},
		"a size without a unit": {"recordings:\n  quota: 5\n", 1, []string{`F:2:10: .*GiB`}},
		"a mistake in every value": {"name: b1\nlisten: \"7443\"\ndir: DIR\nca: DIR/gone\nlog: agent:DIR/socket\n" +
			"metrics:\n  listen: \":99999\"\n", 1, []string{`F:2:1: listen: invalid address "7443"`,
			`F:4:1: ca: .*no such file`, `F:5:1: log: expected agent:`, `F:6:1: metrics: .*requires TLS`,
			`F:7:3: metrics: invalid address`}},
		"a missing certificate": {"metrics: {listen: \":9443\", cert: DIR/gone}\n", 1,
			[]string{`F:1:1: metrics: .*no such file`}},
		"wrong destinations": {"notify:\n  - {name: a, " + mail + "}\n  - {name: b, " + mail + ", give_up: soon}\n" +
			"  - {" + mail + "}\nfeed:\n  - name: a\n  - name: c\n    url: ftp://siem.invalid\n", 1,
			[]string{`F:3:5: notify: invalid give_up`, `F:4:5: notify: name is missing`, `F:6:5: feed: .*same name`,
				`F:7:5: feed: the URL must begin`}},
		"credentials outside the unit": {"notify: [{name: a, url_credential: slack}]\n" +
			"feed: [{name: b, url_credential: siem, max_line: 2000}]\n", 0,
			[]string{`F:1:10: note: notify: .*not checked`, `F:2:8: note: feed: .*not checked`, valid}},
		"mistakes next to credentials": {"notify: [{name: a, url_credential: slack, give_up: soon}]\n" +
			"feed: [{name: b, url_credential: siem, format: xml}]\n", 1,
			[]string{`F:1:10: notify: invalid give_up`, `F:2:8: feed: invalid format`}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := write(t, t.TempDir(), "broker.yaml", strings.ReplaceAll(test.yaml, "DIR", dir))
			said := strings.ReplaceAll(runProgram(t, test.exit, "check-config", file), file, "F")
			said = strings.ReplaceAll(said, "pim-brokerd: F", "F")
			if !regexp.MustCompile(`^` + strings.Join(test.want, `.*\n`) + `.*\n$`).MatchString(said) {
				t.Errorf("got\n%swant %q", said, test.want)
			}
			if made, _ := os.ReadDir(dir); len(made) > 0 {
				t.Errorf("it created %v", made)
			}
		})
	}
}

func TestCheckConfigCommandReadsSystemdCredentials(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	file := write(t, dir, "broker.yaml", "feed: [{name: siem, url_credential: siem}]\n")
	if said := runProgram(t, 1, "check-config", file); !strings.Contains(said, "LoadCredential") {
		t.Errorf("without the credential: %s", said)
	}
	write(t, dir, "siem", "syslog+tls://siem.invalid\n")
	if said := runProgram(t, 0, "check-config", file); said != file+" is valid\n" {
		t.Errorf("with the credential: %s", said)
	}
}

func TestCheckConfigRefusesAMissingFile(t *testing.T) {
	runProgram(t, 1, "check-config", filepath.Join(t.TempDir(), "gone.yaml"))
}

func TestCheckConfigRefusesEndlessInput(t *testing.T) {
	if said := runProgram(t, 1, "check-config", "/dev/zero"); !strings.Contains(said, "size limit") {
		t.Error(said)
	}
}
