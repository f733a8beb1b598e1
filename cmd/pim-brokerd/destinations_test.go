//go:build slow

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/api"
)

func TestBrokerWithMismatchedNotificationDestinationsIsReported(t *testing.T) {
	chat := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer chat.Close()
	same := fmt.Sprintf("notify: [{name: chat, url: 'generic+%s/sesame'}]\n", chat.URL)
	r := newTestCluster(t)
	r.configure(same)
	dave := r.joinedUser("dave")
	odd := r.follower()
	restartWith := func(settings string) {
		b := r.brokers[odd]
		r.kill(odd)
		write(t, filepath.Dir(b.config), filepath.Base(b.config), fmt.Sprintf("dir: %s\nlisten: %s\n%s", b.dir, b.address, settings))
		r.start(odd)
		r.must(r.waitUntilAnswers(odd))
	}
	wantNamed := func(problem string, words ...string) int {
		t.Helper()
		out, talk, code := dave.run(words...)
		said := strings.Join(strings.Fields(out+talk), " ")
		if !strings.Contains(said, string(odd)+": "+problem) || strings.Count(said, problem) != 1 || strings.Contains(said, "sesame") {
			t.Errorf("%v: want %q of %s alone, and no secret:\n%s", words, problem, odd, said)
		}
		return code
	}
	const lacks = "lacks the destination chat"
	const differs = "has a different URL or filter for the destination chat"
	for _, c := range []struct{ settings, problem string }{
		{"notify: [{name: chat, url_credential: sesame}]\n", "cannot use the destination chat"},
		{strings.Replace(same, "sesame", "old-sesame", 1), differs},
		{strings.Replace(same, "}", ", severity: critical}", 1), differs},
		{"", lacks},
	} {
		restartWith(c.settings)
		wantNamed(c.problem, "cluster", "status")
		wantNamed(c.problem, "doctor")
		if r.leader() != odd && wantNamed(c.problem, "alerts", "notify", "test") != 0 {
			t.Errorf("the test fails although the leader delivers, because %s %s", odd, c.problem)
		}
	}

	r.remove(odd)
	r.waitForMembership(odd, api.MembershipRemoved)
	dave.mustRun(0, "alerts", "notify", "test")
	r.kill(odd)
	runProgram(t, 0, "quarantine", "--dir", r.brokers[odd].dir)
	disk := r.join(odd)
	r.start(odd)
	r.waitFor("the new broker to answer", func() bool {
		shown, err := r.as("dave").Cluster(t.Context())
		return err == nil && !slices.ContainsFunc(shown.Brokers, func(b api.BrokerView) bool { return !b.Reachable })
	})
	wantNamed(lacks, "cluster", "add", string(odd), "--disk", string(disk))

	r.waitForMembership(odd, api.MembershipVoter)
	restartWith(same)
	dave.mustRun(0, "alerts", "notify", "test")
}
