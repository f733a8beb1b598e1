package inprocess

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age/agessh"

	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// backup writes the log to dir as an encrypted backup. It returns the paths of the backup and of its age key.
func (b *auditLog) backup(dir string, head []byte) (file, identity string) {
	b.t.Helper()
	key, err := signtest.NewAgeIdentity()
	b.must(err)
	file = filepath.Join(dir, "backup")
	identity = filepath.Join(dir, "age.key")
	b.must(os.WriteFile(identity, []byte(key.String()+"\n"), 0o600))
	b.must(os.RemoveAll(file))
	out, err := os.Create(file)
	b.must(err)
	defer out.Close()
	w, err := backup.NewWriter(out, backup.BackupKind, backup.Head{Signed: head}, key.Recipient())
	b.must(err)
	for _, leaf := range b.leaves {
		b.must(w.Add(leaf))
	}
	b.must(w.Close())
	return file, identity
}

// checkpoint returns the broker's signed checkpoint for the log.
func (b *auditLog) checkpoint() []byte {
	b.t.Helper()
	tree := &tiles.Tree{}
	for _, leaf := range b.leaves {
		tree.Add(leaf)
	}
	head, _ := tree.Head(tree.Size())
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: b.chain.Deployment(), LogHead: head, State: b.state.Digest()},
		b.log)
	b.must(err)
	return text
}

// openRestore decrypts the file that cluster restore wrote, as a broker does, and returns its signed message and events.
func (s *deployment) openRestore(path string) (statement.Restore, []event.Event) {
	s.t.Helper()
	data, err := os.ReadFile(path)
	s.must(err)
	key, err := agessh.NewEd25519Identity(s.identity)
	s.must(err)
	head, all, err := backup.Open(bytes.NewReader(data), backup.RestoreKind, key)
	s.must(err)
	proof, err := statement.ParseProof(head.Signed)
	s.must(err)
	opened, err := statement.Open(proof)
	s.must(err)
	var events []event.Event
	for leaf, err := range all {
		s.must(err)
		event, err := event.Decode(leaf)
		s.must(err)
		events = append(events, event)
	}
	return opened.Body.(statement.Restore), events
}

// The leader's clock had run a year ahead, so brokers took no statement any more.
func TestRestoreUsesTheOperatorsClock(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	b := s.newAuditLog()
	command, err := fsm.CommandFor(s.revise(s.chain, func(doc *policy.Document) { doc.Expires++ }), s.now()+
		365*statement.Time(statement.Day))
	s.must(err)
	b.propose(command)
	dave := s.user("dave")
	file, identity := b.backup(dave.Dir, b.checkpoint())
	made := filepath.Join(dave.Dir, "made")
	out, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "a clock ran ahead",
		"--yes", "--out", made)
	if code != 0 || !strings.Contains(stderr, "a broker's clock was ahead") {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	body, events := s.openRestore(made)
	if now := s.now(); body.Created > now || body.Created < now-60 || int(body.Size) != len(events) ||
		len(events) != len(b.leaves) {
		t.Errorf("signed at %s, %d events of %d", body.Created, len(events), len(b.leaves))
	}
}

// The operator has a revision that was signed after the backup.
func TestRestoreUsesOperatorsPolicyIfNewerThanBackup(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	b := s.newAuditLog()
	first := s.chain
	next, err := first.Advance(s.revise(first, func(doc *policy.Document) {
		doc.Groups = map[policy.GroupName][]statement.Person{"approvers": doc.Groups["approvers"],
			"engineers": {"erin"}}
	}))
	s.must(err)
	dave := s.userWithChain(next, "dave")
	file, identity := b.backup(dave.Dir, b.checkpoint())
	made := filepath.Join(dave.Dir, "made")
	if out, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes", "--out",
		made); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	body, events := s.openRestore(made)
	if len(events) != len(b.leaves)+2 || int(body.Size) != len(events) || body.Policy != next.Ref() {
		t.Fatalf("%d events of %d, under revision %d", len(events), len(b.leaves), body.Policy.Revision)
	}
	adopted, isPolicy := events[len(b.leaves)].(*event.PolicyAdopted)
	revoked, isEnd := events[len(b.leaves)+1].(*event.GrantRevoked)
	if !isPolicy || adopted.Revision != 2 || !isEnd || revoked.Proof != nil {
		t.Errorf("%T, then %T", events[len(b.leaves)], events[len(b.leaves)+1])
	}
}

// After the backup the rules were raised, and a revision was signed that needs them.
func TestRestoreRaisesTheClusterVersionIfThePolicyNeedsIt(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	b := s.newAuditLogWithRules(event.OldestRules)
	next, err := s.chain.Advance(s.revise(s.chain, func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Console = policy.ConsoleRefuses
	}))
	s.must(err)
	dave := s.userWithChain(next, "dave")
	file, identity := b.backup(dave.Dir, b.checkpoint())
	made := filepath.Join(dave.Dir, "made")
	if out, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes", "--out",
		made); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	body, events := s.openRestore(made)
	log, _ := verifylog.NewReplayAfter(nil, s.now())
	for _, e := range events {
		leaf, err := event.Encode(e)
		s.must(err)
		_, err = log.Take(leaf)
		s.must(err)
	}
	if state := log.State(); state.Rules() != next.Current().V+1 || state.Chain().Ref() != next.Ref() {
		t.Errorf("rules %d, revision %d", state.Rules(), state.Chain().Ref().Revision)
	}
	if end, _ := body.BackupEnd(); int(end.Events) != len(b.leaves) {
		t.Errorf("the backup has %d events, and the restore says %q", len(b.leaves), body.Despite)
	}
}

func TestRestoreWarnsOfOldRules(t *testing.T) {
	for _, rules := range []int{7, event.Rules} {
		s := newDeployment(t, "127.0.0.1:1")
		b := s.newAuditLogWithRules(rules)
		dave := s.user("dave")
		file, identity := b.backup(dave.Dir, b.checkpoint())
		_, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes", "--json",
			"--out", filepath.Join(dave.Dir, "made"))
		if warns := strings.Contains(stderr, fmt.Sprint("pim-ssh cluster rules ", event.Rules)); code != 0 || warns != (rules < event.Rules) {
			t.Errorf("rules %d: exit %d: %s", rules, code, stderr)
		}
	}
}

// A host of 0.3.0 works under rules 7, and must be able to read the restore too.
func TestRestoreMessageUsesTheNewFormatOnlyIfAllHostsCanReadIt(t *testing.T) {
	for name, c := range map[string]struct {
		rules   int
		db1     string // its version; the other hosts have 0.4.0
		asField bool
	}{
		"rules 7":                      {7, "0.4.0", true},
		"rules 6":                      {6, "0.4.0", false},
		"an older host":                {7, "0.3.0", false},
		"a host of an unknown version": {7, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDeployment(t, "127.0.0.1:1")
			b := s.newAuditLogWithRules(c.rules)
			for _, host := range b.state.Hosts() {
				ready := statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "0.4.0"}
				if host.Name == "db1" {
					ready.Version = c.db1
				}
				if ready.Version != "" {
					b.file(*s.report(host.Name, s.machines[host.Name], ready))
				}
			}
			dave := s.user("dave")
			file, identity := b.backup(dave.Dir, b.checkpoint())
			made := filepath.Join(dave.Dir, "made")
			if out, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes", "--out",
				made); code != 0 {
				t.Fatalf("exit %d\n%s%s", code, out, stderr)
			}
			body, _ := s.openRestore(made)
			size := uint64(len(b.leaves))
			if body.HasFields() != c.asField || (body.Despite == "") != c.asField || body.Excuses(0, size) || !body.Excuses(0, size+1) {
				t.Errorf("the backup has %d events, and the restore says %+v and %q", size, body.Backup, body.Despite)
			}
		})
	}
}

// Brokers showed dave another record before than the one that they gave him for the backup.
func TestRestoreRefusesBackupThatContradictsSavedCheckpoint(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	b := s.newAuditLog()
	seen := b.fork(len(b.leaves))
	seen.file(s.plainRequest("erin"))
	dave := s.user("dave")
	saved := filepath.Join(dave.Env["XDG_STATE_HOME"], "pim-ssh", "checkpoints")
	s.must(os.MkdirAll(saved, 0o700))
	s.must(os.WriteFile(filepath.Join(saved, "b1"), seen.checkpoint(), 0o600))
	restore := func(to string, more ...string) (string, int) {
		file, identity := b.backup(dave.Dir, b.checkpoint())
		_, stderr, code := dave.Run(append([]string{"cluster", "restore", file, "--identity", identity, "--why", "fire",
			"--yes", "--out", filepath.Join(dave.Dir, to)}, more...)...)
		return stderr, code
	}
	if stderr, code := restore("older"); code != 0 || !strings.Contains(stderr, "(at least ") {
		t.Errorf("a backup that is only older: exit %d\n%s", code, stderr)
	}
	for len(b.leaves) < len(seen.leaves) {
		b.file(s.plainRequest("alice"))
	}
	if stderr, code := restore("other"); code != 7 || !strings.Contains(stderr, "differ from the backup's") {
		t.Errorf("another record: exit %d\n%s", code, stderr)
	}
	if stderr, code := restore("other", "--despite", "b1 was broken into"); code != 0 {
		t.Errorf("with --despite: exit %d\n%s", code, stderr)
	}
}

// `policy sign` refuses such a revision since. An operator who joined with an older one gets a hint how to replace it.
func TestRestoreRefusesAPolicyWithoutAVotingBroker(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	b := s.newAuditLog()
	first := s.chain
	listing := func(names ...statement.BrokerName) policy.Chain {
		next, err := first.Advance(s.revise(first, func(doc *policy.Document) {
			old := doc.Brokers["b1"]
			doc.Brokers = map[statement.BrokerName]policy.Broker{}
			for _, name := range names {
				doc.Brokers[name] = policy.Broker{Address: string(name) + ":1", Identity: s.public(clitest.NewKey(t)),
					CA: s.public(clitest.NewKey(t)), Log: old.Log}
				old.Log = s.public(clitest.NewKey(t))
			}
		}))
		s.must(err)
		return next
	}
	s.chain = listing("c1", "c2")
	dave := s.user("dave")
	file, identity := b.backup(dave.Dir, b.checkpoint())
	restore := []string{"cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes", "--out",
		filepath.Join(dave.Dir, "made")}
	state := filepath.Join(dave.Env["XDG_STATE_HOME"], "pim-ssh", "chain")
	_, stderr, code := dave.Run(restore...)
	if code != 3 || !strings.Contains(stderr, "revision 2: the policy would list no voting broker; the voters are [b1]") ||
		!strings.Contains(stderr, "pim-ssh policy sign FILE --chain CHAINFILE") ||
		!strings.Contains(stderr, "rm "+state) {
		t.Fatalf("exit %d\n%s", code, stderr)
	}
	s.must(os.Remove(state))
	s.chain = listing("b1", "c1")
	s.join(dave, "dave")
	if out, stderr, code := dave.Run(restore...); code != 0 {
		t.Errorf("exit %d\n%s%s", code, out, stderr)
	}
}

// Anybody who stores backups has the public key, and can encrypt anything with it.
func TestRestoreRefusesAForgedBackup(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	other := newDeployment(t, "127.0.0.1:1")
	dave := s.user("dave")
	for does, c := range map[string]struct {
		make func() (*auditLog, []byte)
		says string
	}{
		"leaves out the end of a grant": {func() (*auditLog, []byte) {
			b := s.newAuditLog()
			text := b.checkpoint()
			return b.fork(len(b.leaves) - 1), text
		}, "does not match these events"},
		"signs as a broker with a key of its own": {func() (*auditLog, []byte) {
			b := s.newAuditLog()
			b.deployment = &deployment{t: t, chain: s.chain, log: brokertest.Key(t)}
			return b, b.checkpoint()
		}, "not signed by any broker's log key"},
		"is another deployment's": {func() (*auditLog, []byte) {
			b := other.newAuditLog()
			return b, b.checkpoint()
		}, "another deployment"},
		"holds nothing": {func() (*auditLog, []byte) {
			return &auditLog{deployment: s, state: fsm.NewState()}, []byte("nothing")
		},
			"cannot verify the backup"},
	} {
		b, head := c.make()
		file, identity := b.backup(dave.Dir, head)
		out, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes",
			"--out",
			filepath.Join(dave.Dir, "made"))
		if code != 1 || !strings.Contains(stderr, c.says) {
			t.Errorf("one that %s: exit %d, want %q\n%s%s", does, code, c.says, out, stderr)
		}
		if _, err := os.Lstat(filepath.Join(dave.Dir, "made")); err == nil {
			t.Errorf("one that %s: a file was made", does)
		}
	}
}

// b2 is hostile and shows the longest record. The backup has that of b1 or b3.
func TestBackupSkipsBrokerWhoseAuditLogFailsVerification(t *testing.T) {
	three := startThreeBrokers(t)
	honest := three.newAuditLog()
	forged := honest.fork(len(honest.leaves) - 2)
	for range 3 {
		forged.file(three.plainRequest("erin"))
	}
	forged.leaves[len(forged.leaves)-1] = bytes.Replace(forged.leaves[len(forged.leaves)-1], []byte(`"person":"erin"`),
		[]byte(`"person":"alice"`), 1)
	for name, log := range map[string]*auditLog{"b1": honest, "b2": forged, "b3": honest} {
		log.publish(three.dirs[name], three.logs[name])
	}
	key, err := signtest.NewAgeIdentity()
	three.must(err)
	dave := three.user("dave")
	path := filepath.Join(dave.Dir, "backup")
	out, stderr, code := dave.Run("cluster", "backup", path, "--to", key.Recipient().String())
	if code != 0 || !strings.Contains(stderr, "cannot back up the audit log from b2") ||
		!strings.Contains(stderr, "signed by b1") {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	three.down["b1"] = true
	three.down["b3"] = true
	if out, stderr, code := dave.Run("cluster", "backup", path+"2", "--to", key.Recipient().String()); code != 1 ||
		!strings.Contains(stderr, "nothing was backed up") {
		t.Errorf("with b2 alone: exit %d\n%s%s", code, out, stderr)
	}
	if left, err := filepath.Glob(filepath.Join(dave.Dir, "*tmp*")); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}
