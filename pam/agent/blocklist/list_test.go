package blocklist

import (
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/system"
)

// host is a List with its own directories. In its policy, dave is a steward and an operator, carol is a steward, and
// frank is an operator.
type host struct {
	*List
	*brokertest.Deployment
	t         *testing.T
	enforcing bool
	ahead     time.Duration // how far the boot clock has been advanced
	bob       statement.Key
}

func newHost(t *testing.T) *host {
	h := &host{t: t, enforcing: true, Deployment: brokertest.New(t, func(doc *policy.Document) {
		doc.Stewards.People = []statement.Person{"carol", "dave"}
		doc.Operators = []statement.Person{"dave", "frank"}
	})}
	h.bob = h.keyOf("bob")
	boot := func() time.Duration {
		var now unix.Timespec
		h.must(unix.ClockGettime(unix.CLOCK_BOOTTIME, &now))
		return time.Duration(now.Nano()) + h.ahead
	}
	h.start(Config{StateDir: t.TempDir(), RunDir: t.TempDir(), CountFile: filepath.Join(t.TempDir(), "count"),
		Hierarchies: []system.Hierarchy{system.Hierarchy(t.TempDir())}, IsEnforcing: func() bool { return h.enforcing },
		Clock: clock.Clock{Boot: boot}, Log: slog.New(slog.DiscardHandler)})
	return h
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) start(c Config) {
	h.List = Open(c)
	h.sync()
}

func (h *host) reboot() {
	c := h.config
	c.RunDir = h.t.TempDir()
	h.start(c)
}

func (h *host) sync() { h.List.Sync(h.Chain.Current()) }

func (h *host) keyOf(p statement.Person) statement.Key { return h.Chain.Current().People[p].Keys[0] }

func (h *host) revise(edit func(*policy.Document)) {
	h.AdoptPolicy(h.SignPolicy(h.NextPolicy(edit), "carol"))
}

// sign signs a block of bob's first key, or an unblock if lift is true. The message is dated ahead seconds from now.
func (h *host) sign(by statement.Person, lift bool, ahead statement.Seconds) statement.Proof {
	return h.signOf(by, "bob", h.bob, lift, ahead)
}

func (h *host) signOf(by, of statement.Person, key statement.Key, lift bool, ahead statement.Seconds) statement.Proof {
	head := h.Head(statement.KindBlock, by)
	head.Created = head.Created.Add(ahead)
	head.NotAfter = head.NotAfter.Add(ahead)
	return h.Sign(statement.Block{Head: head, Of: of, Keys: []statement.Key{key}, Lift: lift, Why: "INC-51"}, by)
}

// take gives the list a signed message about bob's key, and reports whether both files list that key afterwards.
func (h *host) take(p statement.Proof) bool {
	_ = h.List.Take(h.Chain, h.bob, p) // ignore the error, because the test checks the files
	h.sync()
	return h.listsBob()
}

func (h *host) listsBob() bool {
	h.t.Helper()
	has := func(dir string) bool {
		return strings.Contains(string(readRegular(filepath.Join(dir, listName))), string(h.bob)+" ")
	}
	if has(h.config.RunDir) != has(h.config.StateDir) {
		h.t.Fatal("the two lists differ")
	}
	return has(h.config.RunDir)
}

func (h *host) wantFindings(ids ...string) {
	h.t.Helper()
	var got []string
	for _, f := range h.Findings() {
		got = append(got, string(f.ID))
	}
	if !slices.Equal(got, ids) {
		h.t.Errorf("findings %v, want %v", h.Findings(), ids)
	}
}

// replaceKey returns a policy edit that gives a user a new key.
func (h *host) replaceKey(p statement.Person) func(*policy.Document) {
	return func(doc *policy.Document) {
		key, err := statement.KeyOf(brokertest.Key(h.t).PublicKey())
		h.must(err)
		doc.People[p] = policy.PersonEntry{Keys: []statement.Key{key}, Account: statement.Account(p)}
	}
}

func (h *host) makeBobsKeyACustodians() {
	h.revise(func(doc *policy.Document) {
		h.replaceKey("bob")(doc)
		doc.V = 4
		doc.Breakglass = h.Custodians(3600)
		doc.Breakglass.Custodians["c1"] = h.bob
	})
}

func TestThreat_HostAcceptsOnlyAuthorisedKeyBlocks(t *testing.T) {
	for sentence, c := range map[string]struct {
		block  func(h *host) statement.Proof
		counts bool
	}{
		"an operator's":   {func(h *host) statement.Proof { return h.sign("frank", false, 0) }, true},
		"a steward's":     {func(h *host) statement.Proof { return h.sign("carol", false, 0) }, true},
		"the owner's":     {func(h *host) statement.Proof { return h.sign("bob", false, 0) }, true},
		"somebody else's": {func(h *host) statement.Proof { return h.sign("mallory", false, 0) }, false},
		"somebody else's who calls the key her own": {func(h *host) statement.Proof {
			return h.signOf("mallory", "mallory", h.bob, false, 0)
		}, false},
		"one of another key": {func(h *host) statement.Proof {
			return h.signOf("frank", "bob", h.keyOf("erin"), false, 0)
		}, false},
		"one in an operator's name": {func(h *host) statement.Proof {
			h.Keys["frank"] = h.Keys["mallory"]
			return h.sign("frank", false, 0)
		}, false},
		"one of another deployment": {func(h *host) statement.Proof {
			head := h.Head(statement.KindBlock, "frank")
			head.Deployment = statement.HashOf(nil)
			return h.Sign(statement.Block{Head: head, Of: "bob", Keys: []statement.Key{h.bob}, Why: "x"}, "frank")
		}, false},
		"one from before the operator and the key left": {func(h *host) statement.Proof {
			defer h.revise(func(doc *policy.Document) {
				h.replaceKey("bob")(doc)
				doc.Operators = []statement.Person{"dave"}
			})
			return h.sign("frank", false, 0)
		}, true},
		"one by somebody who had just become an operator": {func(h *host) statement.Proof {
			defer h.revise(func(doc *policy.Document) { doc.Operators = []statement.Person{"erin"} })
			return h.sign("erin", false, 0)
		}, true},
		"one under a revision that has not arrived": {func(h *host) statement.Proof {
			defer func(old policy.Chain) { h.Chain = old }(h.Chain)
			h.revise(nil)
			return h.sign("frank", false, 0)
		}, true},
		"one of a key that is a custodian's now": {func(h *host) statement.Proof {
			defer h.makeBobsKeyACustodians()
			return h.sign("frank", false, 0)
		}, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newHost(t)
			block := c.block(h)
			if err := h.List.Take(h.Chain, h.bob, block); (err == nil) != c.counts || h.take(block) != c.counts {
				t.Errorf("listed: %v; error: %v", h.listsBob(), err)
			}
		})
	}
}

func TestThreat_HostAcceptsOnlyAuthorisedAndFreshKeyUnblocks(t *testing.T) {
	for sentence, c := range map[string]struct {
		lift   func(h *host) statement.Proof
		counts bool
	}{
		"a steward's":     {func(h *host) statement.Proof { return h.sign("dave", true, 10) }, true},
		"an operator's":   {func(h *host) statement.Proof { return h.sign("frank", true, 10) }, false},
		"one from before": {func(h *host) statement.Proof { return h.sign("dave", true, -10) }, false},
		"one that names another owner": {func(h *host) statement.Proof {
			return h.signOf("dave", "erin", h.bob, true, 10)
		}, false},
		"one that is replayed after a second block, with the first": {func(h *host) statement.Proof {
			lift := h.sign("dave", true, 10)
			if h.take(lift) || !h.take(h.sign("frank", false, 20)) {
				h.t.Fatal("the lift or the second block did not count")
			}
			h.reboot()
			h.take(h.sign("frank", false, 0))
			return lift
		}, false},
		"one from before the revision of a second block, whose signer's clock is slow": {func(h *host) statement.Proof {
			lift := h.sign("dave", true, 10)
			h.revise(nil)
			h.take(h.sign("frank", false, -10))
			return lift
		}, false},
		"one under a later revision, from a steward whose clock is slow": {func(h *host) statement.Proof {
			h.revise(nil)
			return h.sign("dave", true, -10)
		}, true},
		"a former steward's, under the old revision": {func(h *host) statement.Proof {
			defer h.revise(func(doc *policy.Document) { doc.Stewards.People = []statement.Person{"carol"} })
			return h.sign("dave", true, 10)
		}, false},
		"one by a steward's blocked key": {func(h *host) statement.Proof {
			h.must(h.List.Take(h.Chain, h.keyOf("dave"), h.signOf("frank", "dave", h.keyOf("dave"), false, 0)))
			return h.sign("dave", true, 10)
		}, false},
		"one after a former operator's block that names a revision far ahead": {func(h *host) statement.Proof {
			head := h.Head(statement.KindBlock, "frank")
			head.Policy.Revision += 1000
			h.must(h.List.Take(h.Chain, h.bob,
				h.Sign(statement.Block{Head: head, Of: "bob", Keys: []statement.Key{h.bob}, Why: "x"}, "frank")))
			h.revise(func(doc *policy.Document) { doc.Operators = []statement.Person{"dave"} })
			return h.sign("dave", true, 10)
		}, true},
		"one after a former operator's block that is dated in ten years": {func(h *host) statement.Proof {
			h.take(h.sign("frank", false, 3650*statement.Day))
			h.revise(func(doc *policy.Document) { doc.Operators = []statement.Person{"dave"} })
			return h.sign("dave", true, 10)
		}, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newHost(t)
			h.take(h.sign("frank", false, 0))
			if h.take(c.lift(h)) == c.counts {
				t.Errorf("listed: %v; %v", h.listsBob(), h.Findings())
			}
			if c.counts {
				h.wantFindings()
				return
			}
			h.wantFindings("block_not_lifted")
			h.take(h.sign("carol", false, 30))
			if h.take(h.sign("carol", true, 40)) {
				t.Error("the key stays blocked after what the finding says to type")
			}
			h.wantFindings()
		})
	}
}

func TestKeyBlockLostInBrokerRestoreStaysOnHostAndRaisesFinding(t *testing.T) {
	h := newHost(t)
	h.take(h.sign("frank", false, 0))
	h.Complete(true)
	h.Complete(false)
	h.wantFindings()
	h.Complete(true) // restored brokers name no key
	h.sync()
	if !h.listsBob() {
		t.Error("the block is gone")
	}
	h.wantFindings("block_forgotten")
	h.take(h.sign("dave", false, 10))
	h.wantFindings()
}

func TestKeyIsUnblockedWhenItBecomesCustodianKey(t *testing.T) {
	h := newHost(t)
	h.take(h.sign("frank", false, 0))
	h.makeBobsKeyACustodians()
	h.sync()
	if h.listsBob() {
		t.Error("a custodian's key is blocked")
	}
}

func TestDamagedBlockedKeyListIsRepairedAndReported(t *testing.T) {
	for sentence, damage := range map[string]func(path string) error{
		"removed":     os.Remove,
		"emptied":     func(path string) error { return os.Truncate(path, 0) },
		"cut":         func(path string) error { return os.Truncate(path, 40) },
		"a directory": func(path string) error { os.Remove(path); return os.MkdirAll(path+"/x", 0o700) },
		"a pipe":      func(path string) error { os.Remove(path); return unix.Mkfifo(path, 0o600) },
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newHost(t)
			block := h.sign("frank", false, 0)
			h.take(block)
			whole := h.Digest()
			for _, then := range []func(){h.sync, func() { h.start(h.config) }} {
				h.must(damage(filepath.Join(h.config.StateDir, listName)))
				then()
				if !h.listsBob() {
					t.Error("not repaired")
				}
				h.wantFindings("blocked_keys_repaired")
				h.ahead += repairShownFor
				h.wantFindings()
			}
			h.must(damage(filepath.Join(h.config.StateDir, listName)))
			h.reboot()
			h.reboot()
			h.ahead += repairShownFor
			h.wantFindings("blocked_keys_lost")
			if h.Digest() == whole {
				t.Error("a broker would not see that the key is lost")
			}
			h.Complete(true)
			if !h.take(block) || h.Digest() != whole {
				t.Error("not repaired by what a broker sends")
			}
			h.wantFindings()
		})
	}
}

func TestKeyBlockTakesEffectEvenIfStateDirIsUnwritable(t *testing.T) {
	h := newHost(t)
	h.must(os.Remove(h.config.StateDir))
	h.must(h.List.Take(h.Chain, h.bob, h.sign("frank", false, 0)))
	h.sync()
	if !strings.Contains(string(readRegular(filepath.Join(h.config.RunDir, listName))), string(h.bob)) {
		t.Error("the list in /run lacks the key")
	}
	h.wantFindings("blocked_keys_unwritten")
	h.must(os.Mkdir(h.config.StateDir, 0o755))
	h.sync()
	if !h.listsBob() {
		t.Error("not written once the disk works")
	}
	h.wantFindings()
}

func TestGrantThatABlockedKeySignedIsRefused(t *testing.T) {
	h := newHost(t)
	h.take(h.sign("frank", false, 0))
	ask := func(p statement.Person) statement.Proof {
		return h.SignRequest(p, "db-admin", "db1", 600, h.Keys[p], nil)
	}
	request := ask("alice")
	carols := h.Approve("carol", request, nil)
	bobs := h.Approve("bob", request, nil)
	certificate := h.Sign(statement.Certificate{Head: h.Head(statement.KindCertificate, "bob"),
		Grant: string(broker.StemOf(request.Hash()).Grant()), Key: h.bob}, "bob")
	h.must(h.CheckSigners("", broker.SignersOf(broker.Dossier{Request: request, Decisions: []statement.Proof{carols}})))
	for _, d := range []broker.Dossier{{Request: ask("bob")},
		{Request: request, Decisions: []statement.Proof{carols, bobs}},
		{Request: request, Certificates: []statement.Proof{certificate}}} {
		if h.CheckSigners("", broker.SignersOf(d)) == nil {
			t.Errorf("a dossier with %d decisions passes", len(d.Decisions))
		}
	}
}

// The caller is a child of this test, which stands for the sshd of a login that logind does not track.
func TestSessionOpenedBeforeKeyBlockIsRefusedSudo(t *testing.T) {
	h := newHost(t)
	child := exec.Command("sleep", "600")
	h.must(child.Start())
	t.Cleanup(func() { child.Process.Kill(); child.Wait() })
	want := func(what string, account statement.Account, words string) {
		t.Helper()
		next, err := h.CheckCaller(h.Chain, account, 4711, child.Process.Pid)
		if (err == nil) != (words == "") || !strings.Contains(next, words) {
			t.Errorf("%s: %v; try: %s", what, err, next)
		}
	}
	h.ahead = -h.config.Clock.Boot() // the block comes before this process, and so before the login
	session := filepath.Join(string(h.config.Hierarchies[0]), "user.slice/user-4711.slice/session-3.scope")
	h.must(os.MkdirAll(session, 0o755))
	h.must(os.WriteFile(session+"/cgroup.procs", []byte("99\n"), 0o644))
	h.take(h.sign("frank", false, 0))
	want("an earlier session runs", "bob", "loginctl kill-user -s KILL 4711")
	want("another person", "alice", "")
	h.start(h.config)
	want("the agent has started again", "bob", "loginctl kill-user -s KILL 4711")
	h.must(os.Truncate(session+"/cgroup.procs", 0))
	want("that session is over", "bob", "")

	h.ahead = 0
	h.enforcing = false
	h.sync()
	h.enforcing = true
	h.sync()
	want("the login began while the host observed", "bob", "log in again")
	h.take(h.sign("dave", true, 10))
	want("the block is lifted", "bob", "")
	h.take(h.sign("frank", false, 20))
	want("the login began before the block", "bob", "log in again")
	h.reboot()
	want("after a reboot", "bob", "")
}

func FuzzParseList(f *testing.F) {
	key, err := statement.KeyOf(brokertest.Key(f).PublicKey())
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(string(key) + " bob 3 2026-12-25T10:00:00Z\nssh-rsa AAAA\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		blocked, _ := parseList(text)
		if again, damaged := parseList(formatList(blocked)); damaged || !maps.Equal(again, blocked) {
			t.Errorf("%v is read back as %v", blocked, again)
		}
	})
}
