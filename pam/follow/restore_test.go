//go:build root

package follow

import (
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

func TestEventsAfterTheEndOfARestoredBackupCountAsLost(t *testing.T) {
	from := func(events, epoch uint64) statement.Restore {
		return statement.Restore{Epoch: 3, Size: events + 2, // a policy revision was added to the backup
			Despite: statement.BackupEnd{Events: events, Epoch: epoch}.Despite("")}
	}
	at := func(epoch, index uint64) storage.LogPosition { return storage.LogPosition{Epoch: epoch, Index: index} }
	for sentence, c := range map[string]struct {
		at      storage.LogPosition
		restore statement.Restore
		known   uint64
		want    bool
	}{
		"the backup's last event":                  {at(0, 199), from(200, 0), 0, false},
		"the first event after the backup":         {at(0, 200), from(200, 0), 0, true},
		"one that an earlier restore kept":         {at(0, 150), from(200, 2), 2, false},
		"one of an epoch after the backup":         {at(2, 150), from(200, 0), 2, true},
		"one from before a restore that it missed": {at(0, 150), from(200, 2), 0, true},
		"one of this epoch, before a new token":    {at(3, 900), from(200, 2), 0, false},
		"one within a restore of 0.2.0":            {at(0, 199), statement.Restore{Epoch: 1, Size: 200}, 0, false},
		"one after a restore of 0.2.0":             {at(0, 200), statement.Restore{Epoch: 1, Size: 200}, 0, true},
	} {
		if got := mayBeLost(c.at, c.restore, c.known); got != c.want {
			t.Errorf("%s: lost is %v", sentence, got)
		}
	}
}
