//go:build lab && slow

package lab

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// dave, the only steward, is lost three times, and each time two custodians sign a policy in his place. He returns
// twice before its delay is over, and once after it.
func TestCustodiansCanReplaceLostStewardAfterDelay(t *testing.T) {
	parallel(t)
	lostStewards(t, 0)
}

// lostStewards tests the custodians' recovery of a policy whose stewards are unavailable. people is the number of extra
// users to add to the policy.
func lostStewards(t *testing.T, people int) {
	s := upWithShortGrace(t, "--unrecorded")
	var hired strings.Builder
	for i := range people {
		key, err := statement.KeyOf(newKey(t).PublicKey())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&hired, "  hired%04d: {keys: [%q]}\n", i, key)
	}
	text := strings.Replace(string(s.Get(t, "desk", "/home/dave/policy.yaml")), "\npeople:\n",
		"\npeople:\n"+hired.String(), 1)
	s.stewardSignsTheSameFile(t, text)
	s.stewardSignsAnotherFile(t, text)
	s.stewardComesTooLate(t, text)
	s.wantRecovered(t, time.Now())
}

// rescue has two custodians sign text as the revision that follows the signed policy file chain, and publishes it. It
// checks that users are warned, and returns the path of the new file.
func (s fullLab) rescue(t *testing.T, text, chain string, revision int) string {
	t.Helper()
	file := fmt.Sprint("/tmp/rescue", revision)
	s.Put(t, "desk", "/tmp/rescue.yaml", 0o644, []byte(text))
	s.Exec(t, "desk", "pim-ssh", "policy", "sign", "/tmp/rescue.yaml", "--chain", chain, "--custodian", "c1",
		"--key", "/root/custodians/c1", "--out", file).Want(t, 0)
	s.custodians(t, file+".partial", "c3")
	s.pim(t, "alice", "policy", "propose", file).Want(t, 0)
	warning := fmt.Sprintf("POLICY: custodians c1,c3 signed revision %d instead of the stewards", revision)
	for _, command := range [][]string{{"inbox"}, {"status"}, {"host", "list"}} {
		if output := s.pim(t, "bob", command...).Want(t, 0).Err; !strings.Contains(output, warning) {
			t.Errorf("bob's pim-ssh %s says\n%s", strings.Join(command, " "), output)
		}
	}
	return file
}

// wantFollowed checks that the hosts adopt a revision, and that it is in effect at once for the given users.
func (s fullLab) wantFollowed(t *testing.T, revision int, people ...string) {
	t.Helper()
	for _, host := range []string{"db1", "web1"} {
		s.awaitPolicy(t, host, fmt.Sprint("revision=", revision))
	}
	for _, user := range people {
		got := s.pim(t, user, "inbox").Want(t, 0).Err
		if !strings.Contains(got, fmt.Sprintf("policy revision %d is now in effect", revision)) ||
			strings.Contains(got, "POLICY") {
			t.Errorf("%s's pim-ssh inbox says\n%s", user, got)
		}
	}
}

// stewardSignsTheSameFile checks that the custodians' revision takes effect without the hour's delay once a steward
// signs it too. bob has seen the announcement, but gwen and the disconnected web1 have not.
func (s fullLab) stewardSignsTheSameFile(t *testing.T, text string) {
	s.Cut(t, "web1")
	file := s.rescue(t, text, "/srv/chain", 2)
	s.awaitJournal(t, "b1", "pim-brokerd", "ALARM: custodians signed a policy revision instead of the stewards")
	s.pim(t, "dave", "policy", "sign", file, "--yes", "--out", "/tmp/accepted").Want(t, 0)
	s.pim(t, "dave", "policy", "propose", "/tmp/accepted").Want(t, 0)
	s.Heal(t, "web1")
	s.wantFollowed(t, 2, "bob", "gwen")
}

// stewardSignsAnotherFile checks that a steward's own revision overrides the custodians'. dave starts from the policy
// that the brokers show, as if he had lost policy.yaml.
func (s fullLab) stewardSignsAnotherFile(t *testing.T, text string) {
	s.rescue(t, strings.Replace(text, "people: [dave]", "people: [mallory]", 1), "/tmp/accepted", 3)
	s.As(t, "dave", "sh", "-c", "pim-ssh policy show -o yaml >shown.yaml").Want(t, 0)
	s.pim(t, "dave", "policy", "sign", "shown.yaml", "--out", "/tmp/own").Want(t, 0)
	s.pim(t, "dave", "policy", "propose", "/tmp/own").Want(t, 0)
	s.wantFollowed(t, 3, "bob", "gwen")
}

// stewardComesTooLate checks that the custodians' revision, which replaces dave with carol, takes effect after a short
// delay. web1 is disconnected at the announcement, so its delay begins later.
func (s fullLab) stewardComesTooLate(t *testing.T, text string) {
	const delay = 30 * time.Second
	text = strings.Replace(text, "{needed: 2,", "{needed: 2, delay: 30s,", 1)
	s.Put(t, "desk", "/home/dave/policy.yaml", 0o644, []byte(text))
	s.pim(t, "dave", "policy", "sign", "policy.yaml", "--out", "/tmp/delay").Want(t, 0)
	s.custodians(t, "/tmp/delay.partial", "c1", "c2")
	s.pim(t, "dave", "policy", "propose", "/tmp/delay").Want(t, 0)
	s.wantFollowed(t, 4)

	s.Cut(t, "web1")
	file := s.rescue(t, strings.Replace(text, "people: [dave]", "people: [carol]", 1), "/tmp/delay", 5)
	s.awaitPolicy(t, "db1", "revision=5")
	s.pim(t, "erin", "status").Want(t, 0) // she was away, so her delay begins only now too
	s.Heal(t, "web1")
	s.awaitPolicy(t, "web1", "revision=5")
	for _, host := range []string{"db1", "web1"} {
		received := s.journalTime(t, host,
			`POLICY RECOVERY: a policy revision was signed by break-glass custodians instead of the stewards" revision=5`)
		if waited := s.journalTime(t, host, `now using a new policy revision" revision=5`).Sub(received); waited < delay-time.Second {
			t.Errorf("%s follows %s after the announcement", host, waited)
		}
	}

	s.pim(t, "carol", "policy", "sign", "/tmp/rescue.yaml", "--out", "/tmp/early").Want(t, 3)
	s.pim(t, "carol", "login", "--no-sso", file).Want(t, 0) // by hand, because she did not see the announcement
	s.pim(t, "carol", "policy", "sign", "/tmp/rescue.yaml", "--out", "/tmp/next").Want(t, 0)
	s.pim(t, "carol", "policy", "propose", "/tmp/next").Want(t, 0)
	s.wantFollowed(t, 6, "bob", "erin")
	got := s.pim(t, "gwen", "show", s.ask(t, "alice", "db-admin@db1", "5m")).Want(t, 3).Err
	if !strings.Contains(got, "cannot be verified until policy revision 5 takes effect on this computer") {
		t.Errorf("gwen, who is still waiting, gets\n%s", got)
	}
	late := s.pim(t, "dave", "policy", "sign", "policy.yaml", "--out", "/tmp/late").Want(t, 3).Err
	if !strings.Contains(late, "custodians c1,c3 signed a different revision 5, and the brokers use it") {
		t.Errorf("dave, who is back, gets\n%s", late)
	}
}

// custodians signs a revision as each of these custodians, whose keys root has on desk.
func (s fullLab) custodians(t testing.TB, file string, names ...string) {
	t.Helper()
	for _, name := range names {
		s.Exec(t, "desk", "pim-ssh", "policy", "sign", file, "--yes", "--custodian", name, "--key",
			"/root/custodians/"+name).Want(t, 0)
	}
}

func (s fullLab) awaitJournal(t testing.TB, machine, unit, words string) {
	t.Helper()
	wait.Within(t, machine+" says "+words, time.Minute, func() bool {
		return strings.Contains(s.Journal(t, machine, unit), words)
	})
}

// journalTime returns the time of the first line in the agent's journal that matches words.
func (s fullLab) journalTime(t testing.TB, machine, words string) time.Time {
	t.Helper()
	lines := s.Exec(t, machine, "journalctl", "-q", "-o", "short-unix", "-u", "pim-hostd", "-g", words).Want(t, 0).Out
	stamp, _, _ := strings.Cut(lines, " ")
	seconds, err := strconv.ParseFloat(stamp, 64)
	if err != nil {
		t.Fatalf("%s does not say %s: %v\n%s", machine, words, err, lines)
	}
	return time.UnixMilli(int64(seconds * 1000))
}

func (s fullLab) awaitPolicy(t testing.TB, machine, revision string) {
	t.Helper()
	s.awaitJournal(t, machine, "pim-hostd", `now using a new policy revision" `+revision)
}
