package client

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (c *poolClient) check(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// honestFleet is a fake broker that answers host searches as package hostsearch does, and a client that has fetched db1
// and db2 from it.
type honestFleet struct {
	*poolClient
	db1 ssh.Signer

	mu                   sync.Mutex
	all                  api.Hosts
	changed              []statement.HostName // the hosts that event 100 changed
	revisions            []statement.Proof
	searches, wholeLists int
}

func forFleetSizes(t *testing.T, test func(*testing.T, *honestFleet)) {
	for _, size := range []int{api.SmallFleet, api.SmallFleet + 1} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			p := brokertest.NewWithPools(t, nil)
			b := startBrokerOf(t, p.Deployment)
			f := &honestFleet{poolClient: newPoolClient(t, p), db1: brokertest.Key(t), revisions: p.Chain.Proofs()}
			f.config.Broker = b.address
			f.config.Person = "alice"
			f.config.Signer = p.Keys["alice"]
			f.all.Hosts = []api.HostView{{Name: "db1", Enrolment: p.Enrolment("db1", "db", f.db1)},
				{Name: "db2", Enrolment: p.Enrolment("db2", "db", brokertest.Key(t))}}
			b.routes.HandleFunc("GET 127.0.0.1/v1/", func(w http.ResponseWriter, r *http.Request) { b.answer(w, f.answer(r, size)) })
			f.find(api.HostFilter{})
			test(t, f)
		})
	}
}

func (f *honestFleet) answer(r *http.Request, size int) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch r.URL.Path {
	case "/v1/policy":
		return api.Policies{Policies: f.revisions}
	case "/v1/hosts":
		f.wholeLists++
		return f.all
	}
	f.searches++
	search, _ := api.ParseHostSearch(r.URL.Query().Get("q"))
	answer := api.HostMatches{Enrolled: size, Position: api.LogPosition{Index: uint64(100 + len(f.changed))}}
	if size <= api.SmallFleet {
		answer.Version = f.all.Version()
	} else if search.Since == 100 {
		answer.Changed = f.changed
	}
	matches := search.Filter.Matcher()
	for _, host := range f.all.Hosts {
		if matches(host.Name, nil, nil) {
			answer.Hosts = append(answer.Hosts, host)
		}
	}
	if matches("db1", nil, nil) {
		answer.Removed = f.all.Removed
	}
	return answer
}

func (f *honestFleet) find(filter api.HostFilter) {
	f.T.Helper()
	_, err := f.FindHosts(f.T.Context(), filter)
	f.check(err)
}

// replaceDB1 removes db1 and enrols db3 under a new revision, which the client may be unable to follow yet.
func (f *honestFleet) replaceDB1(canFollow bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.AdoptPolicy(f.SignPolicy(f.NextPolicy(nil), "dave"))
	if canFollow {
		f.revisions = f.Deployment.Chain.Proofs()
	}
	f.all.Hosts = append(f.all.Hosts[1:], api.HostView{Name: "db3", Enrolment: f.Enrolment("db3", "db", brokertest.Key(f.T))})
	f.all.Removed = []statement.Proof{f.removalOf("db1", f.db1, 0)}
	f.changed = []statement.HostName{"db1", "db3"}
}

func (c *poolClient) wantKnown(want string) {
	c.T.Helper()
	known, err := c.KnownHosts("")
	if got := fmt.Sprint(slices.Sorted(maps.Keys(known))); err != nil || got != "["+want+"]" {
		c.T.Fatalf("knows %s, want %s: %v\n%s", got, want, err, c.warnings)
	}
}

func TestHostChangeThatCannotBeVerifiedYetIsFetchedAgain(t *testing.T) {
	forFleetSizes(t, func(t *testing.T, f *honestFleet) {
		f.replaceDB1(false)
		f.find(api.HostsNamed("db2"))
		f.wantKnown("db1 db2")
		f.check(f.Adopt(f.Deployment.Chain.Proofs()))
		f.find(api.HostsNamed("db2"))
		f.wantKnown("db2 db3")
		before := f.searches
		f.find(api.HostsNamed("db2"))
		if f.searches != before+1 {
			t.Error("it is still fetched after it verified")
		}
	})
}

func TestClientUpdatesPolicyBeforeRejectingHost(t *testing.T) {
	forFleetSizes(t, func(t *testing.T, f *honestFleet) {
		f.replaceDB1(true)
		f.find(api.HostsNamed("db3"))
		f.wantKnown("db2 db3")
		if f.warnings != "" {
			t.Error(f.warnings)
		}
	})
}

func TestUnrelatedRevisionDoesNotRefetchOrChangeSavedHosts(t *testing.T) {
	forFleetSizes(t, func(t *testing.T, f *honestFleet) {
		seenAt := HostsSeenAt(f.config.Dir)
		f.revise(func(*policy.Document) {})
		f.find(api.HostsNamed("db1"))
		if f.wholeLists != 1 || f.searches != 2 || !HostsSeenAt(f.config.Dir).Equal(seenAt) {
			t.Errorf("%d lists and %d searches; the hosts changed at %s", f.wholeLists, f.searches, HostsSeenAt(f.config.Dir))
		}
	})
}

// showHistory shows the client a replaced machine, new keys, two removals and a host that left its pool. The returned
// function shows it the outdated enrolments again, and checks that the client rejects them.
func (l *lyingFleet) showHistory() (tryToUndo func()) {
	key := func() ssh.Signer { return brokertest.Key(l.T) }
	machine := key()
	newKey := key()
	stolen := key()
	pooled := key()
	gone := key()
	replaced := l.Enrolment("db1", "db", key())
	db1 := l.Enrolment("db1", "db", machine)
	db2 := l.Enrolment("db2", "db", stolen)
	app1 := l.Enrol(l.ByKey("app-1"), "app-1", pooled, 0)
	web1 := l.Enrol(l.ByInstance(l.Cloud, "1"), "web-1", gone, -3600)
	l.wantKey("web-1", gone, matchesOf(db1, db2, app1, web1))
	l.wantKey("db1", newKey, l.rekeyed("db1", db1, machine, newKey, 2))
	removals := matchesOf()
	removals.Removed = []statement.Proof{l.removalOf("db2", stolen, 0), l.removalOf("app-1", pooled, 0)}
	l.wantKey("web-1", nil, removals)
	return func() {
		l.T.Helper()
		l.wantKnown("db1") // the client needs the cached host for break-glass
		l.wantKey("db1", newKey, matchesOf(replaced))
		l.wantKey("db1", newKey, matchesOf(db1))
		l.wantKey("db2", nil, matchesOf(db2))
		l.wantKey("app-1", nil, matchesOf(app1))
		l.wantKey("web-1", nil, matchesOf(web1))
		l.show("db1", db1, db2, app1, web1)
	}
}

var damages = map[string]func(path string, data []byte) error{
	"deleted":   func(path string, _ []byte) error { return os.Remove(path) },
	"emptied":   func(path string, _ []byte) error { return os.Truncate(path, 0) },
	"cut short": func(path string, data []byte) error { return os.Truncate(path, int64(len(data)/2)) },
	"altered": func(path string, data []byte) error {
		return os.WriteFile(path, bytes.ReplaceAll(data, []byte("db2"), []byte("db7")), 0o600)
	},
}

func (c *poolClient) hostFiles() []string {
	paths, err := filepath.Glob(filepath.Join(c.config.Dir, "host*"))
	c.check(err)
	return paths
}

func TestBrokerCannotRollBackHostsIfOneCacheFileIsDamaged(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			l := startLyingFleet(t)
			tryToUndo := l.showHistory()
			for range 2 { // a repair adds files
				for _, path := range l.hostFiles() {
					data, err := os.ReadFile(path)
					l.check(err)
					l.check(damage(path, data))
					tryToUndo()
				}
			}
		})
	}
}

func TestBrokerCannotReviveRemovedHostIfBothCacheCopiesAreDamaged(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			l := startLyingFleet(t)
			stolen := brokertest.Key(t)
			db2 := l.Enrolment("db2", "db", stolen)
			l.showRemovals([]statement.Proof{l.removalOf("db2", stolen, 0)}, db2)
			for _, path := range l.hostFiles() {
				if data, _ := os.ReadFile(path); !strings.HasSuffix(path, ".lock") {
					l.check(damage(path, data))
				}
			}
			for _, filter := range []api.HostFilter{api.HostsNamed("db2"), {}, {}} {
				found, err := l.search(filter, matchesOf(db2))
				known, offline := l.KnownHosts("db2")
				if len(found.Hosts)+len(known) > 0 || err == nil || offline == nil {
					t.Fatalf("found %d hosts (%v), and %d offline (%v)", len(found.Hosts), err, len(known), offline)
				}
			}
		})
	}
}

func TestHostsAreKeptInMemoryUntilTheyCanBeSaved(t *testing.T) {
	l := startLyingFleet(t)
	l.wantKey("db1", nil, matchesOf())
	locks, _ := filepath.Glob(filepath.Join(l.config.Dir, "*lock"))
	for _, path := range locks {
		l.check(os.Remove(path))
		l.check(os.Mkdir(path, 0o700))
	}
	tryToUndo := l.showHistory()
	tryToUndo()
	for _, path := range locks {
		l.check(os.Remove(path))
	}
	l.wantKey("db9", nil, matchesOf())
	l.Client = newClient(l.config, l.chain)
	tryToUndo()
}

func TestBrokerCannotSwapAHostsKeyWhileClientsPolicyIsOutdated(t *testing.T) {
	l := startLyingFleet(t)
	machine := brokertest.Key(t)
	older := l.chain
	replaced := l.Enrolment("db1", "db", brokertest.Key(t))
	l.revise(func(*policy.Document) {})
	l.wantKey("db1", machine, matchesOf(l.Enrolment("db1", "db", machine)))
	l.Client = newClient(l.config, older) // as after joining again with an old file
	l.wantKey("db1", nil, matchesOf(replaced))
	l.show("", replaced)
	l.check(l.Adopt(l.Deployment.Chain.Proofs()))
	l.wantKey("db1", machine, matchesOf(replaced))
}
