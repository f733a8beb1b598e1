package statement

import (
	"strings"
	"testing"
)

func TestRestoreJustifiesTheLossOfOnlyCheckpointsThatItsBackupLacks(t *testing.T) {
	end := BackupEnd{Events: 200, Epoch: 1}
	for sentence, c := range map[string]struct {
		despite     string
		epoch, size uint64
		want        bool
	}{
		"a checkpoint after the backup":           {end.Despite(""), 1, 201, true},
		"the backup's own checkpoint":             {end.Despite(""), 1, 200, false},
		"a long one of an epoch before":           {end.Despite(""), 0, 900, false},
		"a short one of an epoch that it gave up": {end.Despite(""), 2, 10, true},
		"one of the new epoch":                    {end.Despite(""), 3, 900, false},
		"an early one, with a reason":             {end.Despite("b1 was broken into"), 1, 10, true},
		"one of the new epoch, with a reason":     {end.Despite("b1 was broken into"), 3, 10, false},
		"an early one, with a reason of 0.2.0":    {"no newer backup", 1, 10, true},
		"a later one, when nothing is said":       {"", 1, 201, false},
	} {
		if got := (Restore{Epoch: 3, Despite: c.despite}).Excuses(c.epoch, c.size); got != c.want {
			t.Errorf("%s: excused is %v", sentence, got)
		}
	}
}

func TestRestoreMessageMeansTheSameInTheOldAndTheNewFormat(t *testing.T) {
	end := BackupEnd{Events: 200, Epoch: 1}
	for _, reason := range []string{"", "b1 was broken into"} {
		sentence := Restore{Epoch: 3, Despite: end.Despite(reason)}
		field := Restore{Epoch: 3, Despite: reason, Backup: end}
		if got, said := field.BackupEnd(); got != end || !said || !field.MayLackEvents() || !sentence.MayLackEvents() ||
			field.DespiteText() != sentence.DespiteText() || !field.HasFields() || sentence.HasFields() {
			t.Errorf("%+v differs from %+v", field, sentence)
		}
		for epoch := range uint64(5) {
			for _, size := range []uint64{1, 200, 201} {
				if field.Excuses(epoch, size) != sentence.Excuses(epoch, size) {
					t.Errorf("reason %q: the forms differ on %d events in epoch %d", reason, size, epoch)
				}
			}
		}
	}
	if !(Restore{Despite: "no newer backup"}).MayLackEvents() || !(Restore{Extra: `{"a":1}`}).HasFields() {
		t.Error("a reason alone, or an extra field, is overlooked")
	}
	if (Restore{Epoch: 3}).MayLackEvents() {
		t.Error("a restore that says nothing may lack events")
	}
}

func TestReasonTextOfARestoreCannotOverrideWhereItsBackupEnds(t *testing.T) {
	end := BackupEnd{Events: 200}
	if got, _ := (Restore{Despite: BackupEnd{Events: 7}.Despite(""), Backup: end}).BackupEnd(); got != end {
		t.Errorf("the backup ends at %+v", got)
	}
}

func FuzzBackupEnd(f *testing.F) {
	f.Add("", uint64(200), uint64(0))
	f.Add(BackupEnd{7, 7}.Despite(""), uint64(1), uint64(2))
	f.Add(strings.Repeat("x", MaxReason), uint64(1), uint64(2))
	f.Fuzz(func(t *testing.T, reason string, events, epoch uint64) {
		if end, said := (Restore{Despite: reason}).BackupEnd(); said && !strings.HasSuffix(reason, end.Despite("")) {
			t.Errorf("%q is read as %+v", reason, end)
		}
		want := BackupEnd{events, epoch}
		despite := want.Despite(reason)
		if got, _ := (Restore{Despite: despite}).BackupEnd(); got != want && despite != reason {
			t.Errorf("%q is read as %+v", despite, got)
		}
		if len(despite) > max(len(reason), MaxReason) {
			t.Errorf("%d bytes", len(despite))
		}
	})
}
