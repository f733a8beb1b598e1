package archive

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/rules/event"
)

func TestArchiveFromNewerReleaseIsUnsupportedNotDamaged(t *testing.T) {
	m := newMonthsLog(t)
	m.leaves[0] = bytes.Replace(m.leaves[0], fmt.Appendf(nil, `"rules":%d`, event.Rules), []byte(`"rules":99`), 1)
	m.sign()
	a, err := m.fill(t.Context(), placeAt(t, t.TempDir()), m.ends[:1])
	must(t, err)

	err = a.Verify(t.Context(), Period{}, m.now, func(Period, verifylog.Verified) { t.Error("a period was verified") })
	if !errors.Is(err, event.ErrUnknownVersion) || errors.As(err, new(Damage)) {
		t.Errorf("got %T: %v", err, err)
	}
}
