package doctor

import (
	"testing"
	"time"

	"pim-ssh/pam/plan"
)

func BenchmarkFingerprint(b *testing.B) {
	s := ChangeDetector{Platform: plan.Debian()}
	for b.Loop() {
		s.Fingerprint()
	}
}

func TestFingerprintChangesOnlyWithTheHost(t *testing.T) {
	// The tests of other packages start and stop sshds on this machine: wait for a moment in which none does.
	for end := time.Now().Add(time.Minute); ; {
		s := ChangeDetector{Platform: plan.Debian()}
		first, again := s.Fingerprint(), s.Fingerprint()
		if again == first {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the fingerprint never stays the same:\n%s\n%s", first, again)
		}
	}
}
