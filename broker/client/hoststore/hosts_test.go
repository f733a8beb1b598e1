package hoststore

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-json-experiment/json"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func open(t testing.TB, dir string) *Store {
	t.Helper()
	s, err := Open(dir)
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// machine is one of the machines that have had a name. Some lines are longer than one read.
func machine(n, generation int) Host {
	id := fmt.Sprint(n, ".", generation)
	payload := id + strings.Repeat("x", n%7*n%5*readSize/4)
	return Host{Summary{Names: []string{fmt.Sprint("h", n), "[10.0." + id + "]:2222"}, Labels: map[string]string{"id": id}},
		[]statement.Key{statement.Key("key " + id)}, []statement.Proof{{Payload: []byte(payload), Signatures: [][]byte{{1}}}}}
}

func TestEveryHostIsFoundAfterAnyChanges(t *testing.T) {
	const names = 150
	dir, random, want := t.TempDir(), rand.New(rand.NewPCG(1, 2)), map[int][]Host{}
	for n := range names {
		want[n] = []Host{machine(n, 0)}
	}
	all := func() []Host { return slices.Concat(slices.Collect(maps.Values(want))...) }
	must(t, open(t, dir).Replace(all(), nil))
	merged := map[bool]int{}
	for generation := 1; generation < 60; generation++ {
		n := random.IntN(10) * 13
		before := want[n]
		if want[n] = nil; random.IntN(3) > 0 {
			want[n] = []Host{machine(n, generation)}
		}
		must(t, open(t, dir).Update(before, want[n], []policy.NamePattern{"app-*"}))
		s := open(t, dir)
		merged[s.changes.size == 0]++
		if named, _ := s.Named(machine(n, 0).Name()); len(named) != len(want[n]) {
			t.Fatalf("found %v by name", named)
		}
		for _, gone := range before {
			byAddress, _ := s.AnsweringTo(gone.Names[1])
			if byKey, _ := s.WithKeys(gone.Keys); len(byAddress)+len(byKey) > 0 {
				t.Fatalf("%v is still found", gone.Names)
			}
		}
		for _, h := range slices.Concat(want[n], want[random.IntN(names)], want[1], want[99]) {
			byName, _ := s.AnsweringTo("[" + strings.ToUpper(h.Names[0]) + ".]:7")
			byAddress, _ := s.AnsweringTo(h.Names[1])
			byKey, _ := s.WithKeys(h.Keys)
			proofs, _ := s.Proofs(byName...)
			diff := cmp.Diff([]Summary{h.Summary, h.Summary, h.Summary}, slices.Concat(byName, byAddress, byKey), cmpopts.EquateEmpty())
			if diff != "" || len(proofs) != 1 || proofs[0].Hash() != h.Proofs[0].Hash() {
				t.Fatalf("%s has %d proofs: %s", h.Name(), len(proofs), diff)
			}
		}
		if proofs, _ := s.AllProofs(); len(proofs) != len(all()) || len(Enrolled(dir, "")) != len(all()) {
			t.Fatalf("%d proofs for %d hosts", len(proofs), len(all()))
		}
	}
	if merged[true] == 0 || merged[false] == 0 {
		t.Errorf("changes were always or never merged: %v", merged)
	}
}

func TestChangesToAnotherFileAreIgnored(t *testing.T) {
	dir := t.TempDir()
	must(t, open(t, dir).Replace([]Host{machine(0, 0), machine(2, 0), machine(3, 0)}, nil))
	must(t, open(t, dir).Update([]Host{machine(0, 0)}, nil, nil))
	path := filepath.Join(dir, changesFile)
	changes, err := os.ReadFile(path)
	must(t, err)
	must(t, open(t, dir).Replace([]Host{machine(0, 1)}, nil))
	must(t, os.WriteFile(path, changes, 0o600)) // as after a crash
	if len(Enrolled(dir, "h0")) != 1 {
		t.Error("an old change removed the host")
	}
}

func TestAFileOfAnEarlierReleaseIsRead(t *testing.T) {
	dir := t.TempDir()
	proof, err := json.Marshal(brokertest.New(t, nil).Enrolment("db1", "db", brokertest.Key(t)))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, File), fmt.Appendf(nil, "web-* \ndb1,10.0.0.1 %s\n", proof), 0o600))
	s := open(t, dir)
	hosts, _ := s.AnsweringTo("10.0.0.1")
	proofs, _ := s.Proofs(hosts...)
	pools, _ := s.Pools()
	if !s.NeedsReplace() || len(proofs) != 1 || fmt.Sprint(pools) != "[web-*]" || Enrolled(dir, "")[0].Labels["tier"] != "db" {
		t.Errorf("got %v, %d proofs, and the pools %v", Enrolled(dir, ""), len(proofs), pools)
	}
}

// Whatever the file holds, it can be read, and a new host can be saved.
func FuzzHostsFile(f *testing.F) {
	f.Add("web-* \ndb1,a {}\n")
	f.Add("~host:db1 \n~host:x\n" + trailerKey + strings.Repeat("0", 64) + "\n")
	f.Fuzz(func(t *testing.T, text string) {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, File), []byte(text), 0o600))
		s := open(t, dir)
		_, err := s.AllProofs()
		must(t, err)
		must(t, s.Update(nil, []Host{machine(0, 0)}, nil))
		if !slices.ContainsFunc(Enrolled(dir, ""), func(h Summary) bool { return h.Name() == "h0" }) {
			t.Error("the new host is lost")
		}
	})
}
