package api

import (
	"net/http"
	"testing"

	"pim-ssh/broker"
)

// Fifty large policies in a row make a bundle larger than any other answer may be. Audits and backups must read it.
func TestClientReadsAuditLogEventsThatExceedTheUsualResponseSizeLimit(t *testing.T) {
	bundle := make([]byte, maxAnswer+1)
	b := newFakeBroker(t, func(w http.ResponseWriter, _ *http.Request) { w.Write(bundle) })
	auditLog := newClient(t, Config{Policy: policyWith(b)}).Record(t.Context())
	if data, err := auditLog("tile/entries/000"); err != nil || len(data) != len(bundle) {
		t.Errorf("a bundle: %d bytes, %v", len(data), err)
	}
	if _, err := auditLog("tile/0/000"); broker.KindOf(err) != broker.Invalid {
		t.Errorf("a tile of hashes: %v", err)
	}
}
