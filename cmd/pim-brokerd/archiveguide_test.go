//go:build root && slow

package main

import (
	"bufio"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// archiveStory is the fixture for following the guide to archiving. It has three brokers that keep events for one
// second, an operator (dave) and an auditor (frank).
type archiveStory struct {
	*testCluster
	place       string
	guide       string
	dave, frank *cliUser
	reports     uint64
	filer       *api.Client
}

func newArchiveStory(t *testing.T, at string) *archiveStory {
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) {
		doc.Archive = &policy.Archive{At: at, Keep: 1}
		doc.V = doc.MinVersion()
	})
	guide, err := os.ReadFile("../../packaging/doc/operate/archive.md")
	r.must(err)
	r.startAll()
	return &archiveStory{testCluster: r, place: at, guide: strings.ReplaceAll(string(guide), "/srv/pim-ssh-archive", at),
		dave: r.joinedUser("dave"), frank: r.joinedUser("frank"), filer: r.as("dave")}
}

func (s *archiveStory) file(p statement.Proof) {
	s.t.Helper()
	_, err := s.submit(s.filer, p)
	s.must(err)
}

// grant opens a grant, and returns its id.
func (s *archiveStory) grant(person statement.Person) string {
	asked := s.newRequest(person)
	s.file(asked)
	return string(broker.StemOf(asked.Hash()).Grant())
}

// ran submits one report in which web1 lists the given number of sudo runs under a grant.
func (s *archiveStory) ran(grant string, runs int) {
	var all []statement.Report
	for i := range runs {
		all = append(all, statement.Report{What: statement.CommandRan, Grant: grant, Service: "sudo", Account: "root",
			At: brokertest.Now(), Command: fmt.Sprintf("/bin/echo %d %d", s.reports, i)})
	}
	r := all[0]
	if runs > 1 {
		r = brokertest.Batch(all...)
	}
	s.report(r)
}

// report signs and submits r as the next report of web1.
func (s *archiveStory) report(r statement.Report) {
	s.reports++
	r.Head = s.deployment.Head(statement.KindReport, "")
	r.Host = "web1"
	r.Sequence = s.reports
	signer, err := ssh.NewSignerFromKey(s.host)
	s.must(err)
	proof, err := statement.Sign(r, signer)
	s.must(err)
	s.file(proof)
}

// fillTo submits reports until the audit log has size events, and waits until they are old enough to be archived. It
// returns a time that is later than all of them.
func (s *archiveStory) fillTo(size uint64, grant string) string {
	cluster, err := untilAnswered(func() (api.Cluster, error) { return s.as("dave").Cluster(s.t.Context()) })
	s.must(err)
	for n := cluster.Events; n < size; n++ {
		s.ran(grant, 1+int(n%16/15)*2)
	}
	end := brokertest.Now()
	s.waitFor("the events are older than keep", func() bool { return brokertest.Now() > end+1 })
	return (end + 1).String()
}

func (s *archiveStory) awaitDropped(size uint64) {
	for _, name := range s.names {
		at := s.at(name, "dave")
		s.waitFor(fmt.Sprintf("%s drops %d events", name, size), func() bool {
			shown, err := at.Archived(s.t.Context())
			return err == nil && shown.First == size
		})
	}
}

func (s *archiveStory) want(who *cliUser, code int, command string, shows ...string) string {
	s.t.Helper()
	out := who.mustRun(code, strings.Fields(command)...)
	for _, words := range shows {
		if !regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(words), "…", ".*")).MatchString(out) {
			s.t.Errorf("pim-ssh %s does not show %q:\n%s", command, words, out)
		}
	}
	return out
}

// follow runs the commands under a heading of the guide, and checks that pim-ssh prints what the guide shows.
func (s *archiveStory) follow(heading string) {
	s.t.Helper()
	_, text, _ := strings.Cut(s.guide, "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	commands := regexp.MustCompile("```sh\n# as (\\w+)\n(.+)\n```\n(?:\n```text\n([^`]+)```)?").FindAllStringSubmatch(text, -1)
	if len(commands) == 0 || len(commands) != strings.Count(text, "```sh\n") {
		s.t.Fatalf("under %q, want sh blocks that each have a line \"# as USER\" and one command", heading)
	}
	for _, m := range commands {
		if words, isOurs := strings.CutPrefix(m[2], "pim-ssh "); isOurs {
			code := 0
			if strings.Contains(words, "--without-archive") || strings.HasPrefix(words, "audit grants") { // no host reports here
				code = 8
			}
			s.want(map[string]*cliUser{"dave": s.dave, "frank": s.frank}[m[1]], code, words,
				regexp.MustCompile(`\S.*`).FindAllString(m[3], -1)...)
		} else if out, err := exec.Command("sh", "-c", m[2]).CombinedOutput(); err != nil && filepath.IsAbs(s.place) {
			s.t.Errorf("the guide's command %q failed: %v\n%s", m[2], err, out)
		}
	}
}

// answers runs pim-ssh commands as the auditor, and returns the exit code and output of each.
func (s *archiveStory) answers(commands ...string) map[string]string {
	all := map[string]string{}
	for _, command := range commands {
		out, talk, code := s.frank.run(strings.Fields(command)...)
		all[command] = fmt.Sprintf("exit %d\n%s", code, out)
		if out == "" && !strings.HasPrefix(command, "audit play") {
			s.t.Errorf("pim-ssh %s prints nothing: %s", command, talk)
		}
		if strings.HasPrefix(command, "audit play") {
			all[command] += talk
		}
	}
	return all
}

// wantSame runs the commands in before again, and checks that their output has not changed. Only the list of all events
// may have grown.
func (s *archiveStory) wantSame(before map[string]string) {
	s.t.Helper()
	for command, want := range before {
		if got := s.answers(command)[command]; got != want && !(command == "audit list -o json" && strings.HasPrefix(got, want)) {
			s.t.Errorf("pim-ssh %s:\n%s", command, cmp.Diff(want, got))
		}
	}
}

// archiveTwice archives and drops two periods, and checks that queries give the same results afterwards. It creates
// three grants: old is in the first period, another spans both periods, and young is still on the brokers.
func (s *archiveStory) archiveTwice() (old, young, since string) {
	s.want(s.dave, 0, "audit archive --drop", "no events are old enough")
	s.want(s.frank, 3, "audit archive", "you are not an operator")
	asked := s.newRequest("alice")
	s.file(asked)
	old = string(broker.StemOf(asked.Hash()).Grant())
	long := s.grant("alice")
	s.ran(old, 3)
	s.file(s.returnOf("alice", asked))
	first := s.fillTo(260, long)
	s.want(s.dave, 0, "audit archive --before 2026-01", "no events are old enough")
	s.follow("Turn it on")
	s.want(s.dave, 0, "audit archive --drop --before 2026-01", "from 0 onwards, which are too recent to drop")
	before := s.answers("audit grants -o json", "audit export --until "+first, "audit show "+old)
	s.follow("Let brokers drop events")
	s.awaitDropped(256)
	s.wantSame(before)

	second := s.fillTo(520, long)
	s.file(s.deployment.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "alice"), Grant: long, How: statement.Return}, "alice"))
	since = s.fillTo(0, "")
	young = s.grant("erin")
	s.ran(young, 2)
	until := " --until " + s.fillTo(0, "")
	before = s.answers("audit list -o json", "audit list --person alice"+until, "audit grants -o json", "audit grants --no-index",
		"audit grants -o json --host web1 --since "+first+" --until "+second, "audit export --format csv --since "+first+until,
		"audit export --format ocsf --host web1"+until, "audit show -o json "+old, "audit show "+long, "audit show "+young,
		"audit play --list "+old, "audit play --list "+long, "audit play --list "+young)
	s.want(s.dave, 0, "--no-input audit archive --drop -o json", `"events":512,…"periods":2,"added":256,"dropped":512`)
	s.awaitDropped(512)
	s.wantSame(before)
	s.follow("Read it")
	s.want(s.frank, 0, "audit verify -o json", `"events":512,…"archive":true`, `"record":"b3","sound":true,…"grants":3,`)
	s.want(s.dave, 0, "audit archive --drop -o json", `"added":0,"dropped":512`)
	s.want(s.frank, 0, "alerts --all", "dave archived the first")
	return old, young, since
}

func TestArchiveGuideCommandsWorkAsDocumented(t *testing.T) {
	s := newArchiveStory(t, t.TempDir())
	old, young, since := s.archiveTwice()

	s.want(s.frank, 8, "audit evidence --out old "+old)
	s.want(s.frank, 8, "audit evidence verify old --deployment "+s.deployment.Chain.Deployment().String(), old[:9])
	s.want(s.frank, 8, "audit report --out report.html")
	if page, err := os.ReadFile(s.frank.file("report.html")); err != nil || !strings.Contains(string(page), old[:9]) {
		t.Errorf("the report lacks %s: %v", old, err)
	}
	if page := s.localPage("record?person=alice&since=1d"); !strings.Contains(page, old[:9]) {
		t.Errorf("the local page lacks %s:\n%s", old, page)
	}
	s.waitFor("b2's record loses the dropped bundles, some seconds after its log", func() bool {
		left, err := filepath.Glob(filepath.Join(s.brokers["b2"].dir, "record/tile/entries/00[01]*"))
		return err == nil && len(left) == 0
	})
	copied := " --dir " + filepath.Join(s.brokers["b2"].dir, "record")
	s.want(s.frank, 8, "audit verify"+copied, "record: verified: ")
	s.want(s.frank, 8, "audit grants"+copied, old[:9], young[:9])

	move := func(from, to string) { s.must(os.Rename(filepath.Join(s.place, from), filepath.Join(s.place, to))) }
	move("tile/entries/000.gz", "aside")
	s.want(s.frank, 1, "audit verify", "FAILED", "tile/entries/000.gz: it is missing")
	s.want(s.frank, 1, "audit grants", "FAILED: ", "only in the archive … tile/entries/000.gz: it is missing")
	s.want(s.frank, 1, "audit grants --archive "+s.place, "try: pim-ssh audit verify --archive "+s.place)
	s.want(s.dave, 3, "audit archive --drop --archive "+t.TempDir(), "where auditors will look")
	s.want(s.dave, 1, "audit archive --drop", "tile/entries/000.gz: it is missing", "ask an auditor")
	move("aside", "tile/entries/000.gz")
	move("period/000002.json", "aside")
	s.want(s.frank, 1, "audit verify", "period/000002.json: it is missing")
	s.want(s.frank, 1, "audit verify"+copied, "period/000002.json: it is missing")
	move("aside", "period/000002.json")

	manifest, err := os.ReadFile(filepath.Join(s.place, "period/000001.json"))
	s.must(err)
	move("period/000001.json", "aside")
	write(t, s.place, "period/000001.json", regexp.MustCompile(`"until": "\d+`).ReplaceAllString(string(manifest), `"until": "2001`))
	s.want(s.frank, 1, "audit export --since 1d", "period/000001.json in the archive was altered")
	move("aside", "period/000001.json")

	away := " --archive " + filepath.Join(s.place, "unmounted")
	s.want(s.frank, 0, "audit export --person erin --host web1 --since "+since+away, "/bin/echo")
	s.want(s.frank, 8, "audit show "+young+away, "verified from event 512 on")
	s.want(s.frank, 8, "audit show -o json "+young, `"from":512}`)
	for _, command := range []string{"audit list", "audit export --format csv", "audit show " + old, "audit play --list " + old, "audit report"} {
		if out, talk, code := s.frank.run(strings.Fields(command + away)...); code != 1 || out != "" || !strings.Contains(talk, "only in the archive") {
			t.Errorf("pim-ssh %s without the archive: exit %d\n%s%s", command, code, out, talk)
		}
	}

	s.must(os.RemoveAll(s.place))
	s.must(os.Mkdir(s.place, 0o700))
	s.fillTo(770, young)
	s.want(s.dave, 1, "audit archive --drop", "period/000001.json: it is missing", "--declare-lost")
	s.follow("When something is lost")
	s.want(s.dave, 0, "audit archive --drop -o json", `"periods":2,"added":0,"dropped":768`)
	s.awaitDropped(768)
	s.want(s.frank, 1, "audit verify", "period/000001.json: brokers dropped the events 0 to 511…lost", "b1: verified from event 512 onwards")
	s.want(s.frank, 1, "audit grants", "they are lost")
	s.want(s.frank, 1, "audit play --list "+old, "they are lost")
	if page := s.localPage("record-grant?id=" + young); !strings.Contains(page, "/bin/echo") {
		t.Errorf("the local page lacks a grant from after the loss:\n%s", page)
	}
}

// start starts pim-ssh in the background, and returns it with its standard output. It is killed when the test ends.
func (s *archiveStory) start(who *cliUser, words ...string) (*exec.Cmd, *bufio.Reader) {
	cmd := exec.CommandContext(s.t.Context(), who.cli, words...)
	cmd.Env = []string{"HOME=" + who.dir, "XDG_CONFIG_HOME=" + who.dir + "/config", "XDG_STATE_HOME=" + who.dir + "/state",
		"XDG_RUNTIME_DIR=" + who.dir}
	out, err := cmd.StdoutPipe()
	s.must(err)
	s.must(cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() }) // ignore the error, because the command was killed
	return cmd, bufio.NewReader(out)
}

func (s *archiveStory) localPage(path string) string {
	_, out := s.start(s.frank, "web", "--no-browser", "-o", "json")
	line, err := out.ReadBytes('\n')
	s.must(err)
	var shown map[string]string
	s.must(json.Unmarshal(line, &shown))
	response, err := http.Get(shown["address"] + path)
	s.must(err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	s.must(err)
	return string(page)
}

func TestExistingArchiveIsRefusedAfterBrokersAreRestoredFromOlderBackup(t *testing.T) {
	s := newArchiveStory(t, t.TempDir())
	secret, public := s.dave.ageKey()
	s.want(s.dave, 0, "cluster backup backup --to "+public)
	s.fillTo(260, s.grant("alice"))
	killed, _ := s.start(s.dave, "audit", "archive")
	s.waitFor("its first folder", func() bool { _, err := os.Stat(filepath.Join(s.place, "tile")); return err == nil })
	s.must(killed.Process.Kill())
	var runs sync.WaitGroup
	for range 2 {
		runs.Go(func() {
			if out, talk, code := s.dave.run("audit", "archive"); code != 0 || !strings.Contains(out, "256 events in 1 period") {
				t.Errorf("one of two runs at once: exit %d\n%s%s", code, out, talk)
			}
		})
	}
	runs.Wait()
	s.want(s.frank, 0, "audit verify", "verified: 256 events in 1 period")

	s.want(s.dave, 0, "cluster restore backup --identity "+secret+" --why fire-in-the-machine-room --despite no-newer-backup-is-left --yes --out epoch")
	s.restoreAll(s.dave.file("epoch"), s.names...)
	s.want(s.dave, 7, "audit archive --drop", "contains a different audit log from the brokers'", "set a new, empty archive location")
	s.want(s.frank, 1, "audit verify", "period/000001.json: this period is not in the audit log", "b1: verified: ")
}
