package policyfile

import (
	"os"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestInvalidRecordingRecipientIsRefusedWithoutEchoingIt(t *testing.T) {
	good, err := os.ReadFile("testdata/good/every_field.yaml")
	if err != nil {
		t.Fatal(err)
	}
	identity, err := signtest.NewAgeIdentity()
	if err != nil {
		t.Fatal(err)
	}
	listed := string(withEveryField(t).Recordings.Recipients[0])
	for written, want := range map[string]string{
		identity.String():            "is a secret key",
		listed[:len(listed)-1] + "q": "a complete age public key", // a typing mistake
	} {
		_, err := Read("policy.yaml", []byte(strings.Replace(string(good), listed, written, 1)))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), written) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPolicyDiffDescribesRecordingChanges(t *testing.T) {
	for want, change := range map[string]func(*policy.Document){
		"brokers keep recordings for 30d, was 400d: older recordings will be deleted": func(d *policy.Document) {
			d.Recordings.Keep = 30 * statement.Day
		},
		"anyone who has the key age1new can read all new recordings, including any secrets in them": func(d *policy.Document) {
			d.Recordings.Recipients = append(d.Recordings.Recipients, "age1new")
		},
		"pipeline is still recorded, but now also works where hosts cannot record": func(d *policy.Document) {
			changeRole(d, "pipeline", func(r *policy.Role) { r.Record = policy.RecordOn })
		},
		"pipeline is no longer recorded": func(d *policy.Document) {
			changeRole(d, "pipeline", func(r *policy.Role) { r.Record = policy.RecordNone })
		},
	} {
		before := withEveryField(t)
		after := withEveryField(t)
		change(&after)
		if got := Difference(&before, &after); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
