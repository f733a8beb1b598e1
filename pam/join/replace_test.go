package join

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// cloneOf returns a copy of a host, as if its disk had been cloned after the agent had run and queued a report.
func (s *site) cloneOf(original machine) machine {
	clone := newMachine(s.t)
	clone.ID = original.ID
	s.must(os.CopyFS(clone.AgentDir.Path(), os.DirFS(original.AgentDir.Path())))
	keys, err := clone.HostKeys(s.t.Context())
	s.must(err)
	s.must(clone.AgentDir.PutJSON(map[string]any{"keys": keys}, storage.HostKeysFile))
	s.must(clone.AgentDir.PutTime(storage.EnrolledFile, brokertest.Now()))
	s.must(clone.AgentDir.Put([]byte("a report"), storage.ReportDir, "0000000000000001.json"))
	return clone
}

func (m machine) newHostKeys() {
	private, _ := brokertest.PrivateKey(m.t)
	key, err := storage.PublicKey(private)
	m.HostKeys = func(context.Context) ([]statement.Key, error) { return []statement.Key{key}, err }
}

func (m machine) files() map[string]string {
	files := map[string]string{}
	_ = filepath.WalkDir(m.AgentDir.Path(), func(path string, _ fs.DirEntry, _ error) error {
		data, _ := os.ReadFile(path) // a directory is stored as an empty file
		files[path] = string(data)
		return nil
	})
	return files
}

func (m machine) replace(line invite.Line, r Replacement) error {
	m.Replacement = &r
	defer func() { m.Replacement = nil }()
	in, err := m.Fetch(m.t.Context(), line)
	if err != nil {
		return err
	}
	return m.Replace(m.t.Context(), &in)
}

func (m machine) wantNotReplaced(line invite.Line, r Replacement, says string) {
	m.t.Helper()
	before := m.files()
	if err := m.replace(line, r); err == nil || !strings.Contains(fmt.Sprintf("%v %#[1]v", err), says) {
		m.t.Errorf("got %v, want %q", err, says)
	}
	if !maps.Equal(before, m.files()) {
		m.t.Errorf("the state directory has changed despite %q", says)
	}
}

func TestReenrollingACloneLeavesTheOriginalHostAlone(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"same machine-id", "new machine-id", "new deployment"} {
		t.Run(state, func(t *testing.T) {
			first := newSite(t)
			original := newMachine(t)
			first.must(original.join(t.Context(), first.add("db1")))
			s := first
			m := first.cloneOf(original)
			if state == "new deployment" {
				s = newSite(t)
			} else {
				m.newHostKeys()
			}
			if state == "new machine-id" {
				m.ID = statement.HashOf([]byte("new"))
			}
			line := s.add("db2")
			refusal, _ := errors.AsType[*broker.Error](m.join(t.Context(), line))
			if refusal == nil || !strings.Contains(refusal.Hint, "--replace") || strings.Contains(refusal.Hint, "remove") {
				t.Fatalf("without --replace: %#v", refusal)
			}
			r := Replacement{RunDir: t.TempDir()}
			for range 2 {
				err := m.replace(line, r)
				s.must(err)
				s.must(m.join(t.Context(), line))
			}
			if s.identityOf("db2") != m.identity() || first.identityOf("db1") != original.identity() {
				t.Error("the brokers do not have both hosts")
			}
			if kept, _ := filepath.Glob(m.AgentDir.Path("unsent-*", "*")); len(kept) != 1 {
				t.Errorf("the unsent reports are %q", kept)
			}
		})
	}
}

func TestFailedReplacementOfAnEnrolmentChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	original := newMachine(t)
	s.must(original.join(t.Context(), s.add("db1")))
	m := s.cloneOf(original)
	r := Replacement{RunDir: t.TempDir()}
	line := s.add("db2")
	m.wantNotReplaced(line, r, "has the SSH host keys of db1")
	m.newHostKeys()

	m.wantNotReplaced(s.add("db1"), r, "cannot enrol as db1")
	m.wantNotReplaced(s.newJoinCode(invite.Host), r, "")
	used := s.add("db3")
	s.must(newMachine(t).join(t.Context(), used))
	m.wantNotReplaced(used, r, "already used")
	expired := line
	expired.Expires = brokertest.Now() - 3600
	m.wantNotReplaced(expired, r, "expired")

	busy := Replacement{RunDir: t.TempDir()}
	s.must(os.MkdirAll(busy.RunDir+"/sessions/1.json", 0o700))
	m.wantNotReplaced(line, busy, "running under grants")
	m.wantNotReplaced(line, busy, "rm "+busy.RunDir+"/sessions/*")
	m.wantNotReplaced(line, Replacement{RunDir: r.RunDir, IsEnforcing: true}, "no break-glass custodian")

	s.answer("POST /v1/", func(w http.ResponseWriter, r *http.Request) { panic(http.ErrAbortHandler) })
	m.wantNotReplaced(line, r, "")
	s.lie.Store(nil)
	err := m.replace(line, r)
	s.must(err)
}

func TestCloneOfAPoolHostCanEnrolAgainUnderANewName(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	original := newMachine(t)
	line := s.poolJoinCode()
	original.joinPool(s, line, "one")
	m := s.cloneOf(original)
	r := Replacement{RunDir: t.TempDir(), Hostname: "two",
		Addresses: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(brokertest.PoolAddress)} }}
	m.wantNotReplaced(line, r, "has the SSH host keys of app-one")
	m.newHostKeys()
	r.Hostname = "one"
	m.wantNotReplaced(line, r, "another machine is enrolled as app-one")
	r.Hostname = "two"
	for range 2 {
		err := m.replace(line, r)
		s.must(err)
		m.joinPool(s, line, "two")
	}
	if s.identityOf("app-one") != original.identity() || s.identityOf("app-two") != m.identity() {
		t.Error("the brokers do not have both hosts")
	}
}

func TestPoolHostWithNewMachineIDReusesItsNameAfterRemoval(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	original := newMachine(t)
	line := s.poolJoinCode()
	original.joinPool(s, line, "one")
	m := s.cloneOf(original)
	m.ID = statement.HashOf([]byte("new"))
	r := Replacement{RunDir: t.TempDir(), Hostname: "one",
		Addresses: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(brokertest.PoolAddress)} }}
	m.wantNotReplaced(line, r, "pim-ssh host remove app-one")
	removal := statement.Removal{Head: s.Head(statement.KindRemoval, "dave"), Name: "app-one", Identity: m.identity(), Why: "new ID"}
	_, err := s.operator().Submit(t.Context(), s.Sign(removal, "dave"))
	s.must(err)
	m.newHostKeys()
	m.clock.Pass(10 * time.Second)
	s.must(m.replace(line, r))
	if s.identityOf("app-one") != m.identity() {
		t.Error("the brokers do not have the new identity")
	}
}
