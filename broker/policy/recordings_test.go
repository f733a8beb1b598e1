package policy

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

const recipient Recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

func TestInvalidRecordingSettingsAreRefused(t *testing.T) {
	for want, edit := range map[string]func(*Document){
		"":                                    func(d *Document) { d.Recordings.Keep = MaxKeep },
		"nobody could decrypt the recordings": func(d *Document) { d.Recordings = nil },
		"must be true or required":            func(d *Document) { changeRole(d, "root", func(r *Role) { r.Record = "yes" }) },
		"ordinary logins":                     func(d *Document) { changeRole(d, "db-admin", func(r *Role) { r.Record = RecordRequired }) },
		"must list 1 to 16 keys":              func(d *Document) { d.Recordings.Recipients = nil },
		"must be age public keys":             func(d *Document) { d.Recordings.Recipients = []Recipient{recipient[1:]} },
		"must be between 1d and 3660d":        func(d *Document) { d.Recordings.Keep = MinKeep - 1 },
	} {
		doc := withEveryField()
		edit(&doc)
		if err := doc.Check(); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	doc := example()
	doc.Recordings = (&Recordings{Recipients: []Recipient{recipient}, Keep: statement.Day})
	if doc.MinVersion() != 5 {
		t.Errorf("recordings is written in version %d", doc.MinVersion())
	}
}
