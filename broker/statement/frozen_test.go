package statement

import "testing"

// These texts are signed, and programs of earlier releases parse them.
func TestTextsThatOlderReleasesParseInSignedMessagesAreUnchanged(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{WhyAhead, "; earlier reports follow"},
		{WhyCaughtUp, "no earlier report waits any more"},
		{BackupEnd{Events: 7, Epoch: 2}.Despite(""), "the backup ends after 7 events, in epoch 2; later events are lost"},
		{SkewText, "this clock is %+d s from the clock of the last broker that answered"},
		{ItemCustodian, "custodian: "},
		{ItemTTY, "tty: "},
		{ItemRecording, "recording: "},
		{ItemMissing, "missing: "},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
