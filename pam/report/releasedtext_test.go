//go:build root

package report

import (
	"testing"

	"pim-ssh/pam/storage"
)

// These texts are in signed reports, which may have been queued or logged by an earlier release.
func TestReportTextsMatchEarlierReleases(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{mergedPrefix, "%d sessions of this grant closed"},
		{storage.EndedByExpiry.PastTense(), "lapsed"},
		{storage.EndedByRevoke.PastTense(), "revoked"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
