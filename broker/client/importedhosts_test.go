package client

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// Package client of 0.4.0 wrote testdata/0.4.0 in a large fleet. It saw db2 and app-1 removed, web-1 leave its pool, and
// db1 get new keys. lies.json has enrolments that it then refused, each with a part of its warning.
func TestHostFilesSavedByPreviousReleaseAreImported(t *testing.T) {
	for name, obstacle := range map[string]string{"saved": "unrelated", "in memory": hoststore.File + ".lock"} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			check(os.CopyFS(dir, os.DirFS("testdata/0.4.0")))
			check(os.Symlink("missing/file", filepath.Join(dir, obstacle)))
			var story struct {
				Now  time.Time
				Key  statement.Key // of db1
				Lies map[string]statement.Proof
			}
			data, err := os.ReadFile(filepath.Join(dir, "lies.json"))
			check(err)
			check(json.Unmarshal(data, &story))
			var warnings string
			c, err := Open(Config{Dir: dir, Now: func() time.Time { return story.Now },
				Warn: func(format string, args ...any) { warnings += fmt.Sprintf(format, args...) }})
			check(err)
			for want, enrolment := range story.Lies {
				warnings = ""
				_, err := c.verifyHosts(t.Context(), hostAnswer{Hosts: api.Hosts{Hosts: []api.HostView{{Enrolment: enrolment}}}})
				check(err)
				known, err := c.KnownHosts("")
				check(err)
				if len(known) != 51 || known["db1"].Keys[0] != story.Key || !strings.Contains(warnings, want) {
					t.Errorf("knows %d hosts, and warned %q, want %q", len(known), warnings, want)
				}
			}
			store := c.openHosts()
			defer store.Close()
			state := store.State()
			former := hoststore.FormerHosts.Get(store, "app-1")
			if state.Listed == 0 || !state.Progress.IsLarge || len(former.Keys) != 1 || !HasSeenHost(dir, "web-9") {
				t.Errorf("the state is %+v, and app-1 was %+v", state, former)
			}
		})
	}
}

// The token here would fail under its revision, which shows whether that revision is read.
func TestSavedHostIsVerifiedAgainOnlyIfImportedFromOlderRelease(t *testing.T) {
	d := brokertest.New(t, nil)
	c := join(t, d, "alice")
	for isImported, want := range map[bool]int{true: 0, false: 1} {
		saved := savedHosts{"db1": {Enrolment: enrolment(t, d, "mallory", "db1"), IsImported: isImported}}
		if got := len(c.loadHosts(saved)); got != want {
			t.Errorf("imported %t: loaded %d hosts", isImported, got)
		}
	}
}
