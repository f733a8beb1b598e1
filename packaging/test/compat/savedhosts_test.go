//go:build root && slow

package compat

import (
	"strings"
	"testing"

	"pim-ssh/broker/client/hoststore"
)

func TestClientImportsHostCacheOfEveryReleaseOffline(t *testing.T) {
	forEach(t, releases, func(t *testing.T, r release) {
		old := r.build(t)
		today := currentBuild(t)
		l := &usedDeployment{deployment: newDeployment(t, old), release: r}
		for _, name := range brokerNames {
			l.awaitAnswer(old, name)
		}
		l.enrol(old, "db1", "db")
		l.enrol(old, "db2", "db")
		dave := l.users["dave"]
		keysOf := func(b build, host string) string {
			out, _, _ := dave.run(b, "known-hosts", host)
			return out
		}
		waitFor(t, "dave has saved both hosts", func() bool {
			dave.run(old, "host", "list")
			return keysOf(old, "db2") != ""
		})
		remove := []string{"host", "remove", "db2", "--why", "it was stolen"}
		if strings.Contains(dave.mustRun(old, 0, "host", "remove", "--help"), "--yes") {
			remove = append(remove, "--yes")
		}
		dave.mustRun(old, 0, remove...)
		waitFor(t, "dave has saved the removal", func() bool {
			dave.run(old, "host", "list")
			return keysOf(old, "db2") == ""
		})
		for _, name := range brokerNames {
			l.brokers[name].kill()
		}

		want := keysOf(old, "db1")
		builds := []build{today}
		if r == previous { // with a rollback
			builds = append(builds, old, today)
		}
		for _, b := range builds {
			if db1, db2 := keysOf(b, "db1"), keysOf(b, "db2"); want == "" || db1 != want || db2 != "" {
				t.Errorf("%s has %q for db1, want %q, and %q for the removed db2", b.version, db1, want, db2)
			}
		}
		store := hoststore.Open(dave.file("state/pim-ssh"), nil)
		defer store.Close()
		if db2 := hoststore.Hosts.Get(store, "db2"); db2 == nil || db2.Removal == nil || db2.Labels["tier"] != "db" {
			t.Errorf("the removal of db2 is lost: %v", store.Err)
		}
	})
}
