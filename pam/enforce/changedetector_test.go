package enforce

import (
	"net"
	"testing"
	"time"
)

func BenchmarkFingerprint(b *testing.B) {
	var s ChangeDetector
	for b.Loop() {
		s.Fingerprint()
	}
}

func TestFingerprintChangesOnlyWithTheHost(t *testing.T) {
	// The tests of other packages start and stop sshds on this machine: wait for a moment in which none does.
	for end := time.Now().Add(time.Minute); ; {
		var s ChangeDetector
		first, again := s.Fingerprint(), s.Fingerprint()
		if again == first {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the fingerprint never stays the same:\n%s\n%s", first, again)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sockets, err := listening()
	if got := heldBy(sockets, "/proc/self"); err != nil || len(got) != 1 || got[0].String() != l.Addr().String() {
		t.Errorf("this process listens at %v, %v; want %v", got, err, l.Addr())
	}
}
