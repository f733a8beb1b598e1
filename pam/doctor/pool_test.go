package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

func TestDoctorReportsOldTokenExpiringImageOrUnsafeFilesOnAPoolHost(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	now := statement.TimeOf(time.Now())
	for _, c := range []struct {
		pool Pool
		mode os.FileMode
		id   finding.ID
		want bool
	}{
		{Pool{TokenCommand: "true", TokenCreated: now.Add(-statement.Day / 2)}, 0o600, finding.PoolTokenOld, false},
		{Pool{TokenCommand: "true", TokenCreated: now.Add(-2 * statement.Day)}, 0o600, finding.PoolTokenOld, true},
		{Pool{Key: file, TokenCreated: now.Add(-2 * statement.Day)}, 0o600, finding.PoolTokenOld, false},
		{Pool{ImageExpires: now.Add(15 * statement.Day)}, 0o600, finding.PoolImageExpiresSoon, false},
		{Pool{ImageExpires: now.Add(13 * statement.Day)}, 0o600, finding.PoolImageExpiresSoon, true},
		{Pool{ImageExpires: now.Add(-statement.Day)}, 0o600, finding.PoolImageExpiresSoon, false},
		{Pool{Key: file}, 0o600, finding.ReadableByOthers, false},
		{Pool{Key: file}, 0o640, finding.ReadableByOthers, true},
		{Pool{Key: file}, 0o602, finding.FileMode, true},
		{Pool{TokenCommand: "sh '" + file + "'"}, 0o755, finding.FileMode, false},
		{Pool{TokenCommand: "sh '" + file + "'"}, 0o757, finding.FileMode, true},
	} {
		if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, c.mode)); err != nil {
			t.Fatal(err)
		}
		found := checkPool(t.Context(), HostState{Pool: c.pool, Now: time.Now})
		if got := slices.ContainsFunc(found, func(f Finding) bool {
			return (f.Where == "pool" && f.ID == c.id) || (f.Where == file && (f.ID == c.id || (f.ID == finding.FileOwner && c.want)))
		}); got != c.want {
			t.Errorf("%+v: %v", c, found)
		}
	}
}

func TestDoctorReportsThatAPoolHostFailedToRenewItsEnrolment(t *testing.T) {
	for oldAddress, fails := range map[string]finding.Parts{"": "", "10.1.0.7": "logins"} {
		pool := Pool{RenewalError: "no broker answers", OldAddress: oldAddress}
		found := finished(checkPool(t.Context(), HostState{Pool: pool, Now: time.Now}))
		if len(found) != 1 || found[0].ID != finding.PoolRenewalFailed || found[0].Fails != fails {
			t.Errorf("%+v: %+v", pool, found)
		}
	}
}
