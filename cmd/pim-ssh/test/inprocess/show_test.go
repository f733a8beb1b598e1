package inprocess

import (
	"net/http"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// A broker that has forgotten the grant is no cause for a warning.
func TestShowCommandWarnsIfItCannotFetchTheReasonForARevocation(t *testing.T) {
	for status, warns := range map[int]bool{0: false, http.StatusServiceUnavailable: true} {
		o := startHostileBroker(t, realIdentity)
		request := o.request("alice", func(*statement.Request) {})
		o.filed = []statement.Proof{request}
		o.revocations = status
		o.showRequest = func(d broker.Dossier) any {
			d.Ended = &broker.Ended{How: broker.EndedByRevoke, At: o.now()}
			return o.view(d)
		}
		out, stderr, code := o.user("bob").Run("show", string(broker.StemOf(request.Hash()).Request()))
		if code != 0 || !strings.Contains(out, "revoked") || strings.Contains(stderr, "cannot fetch the reason for the revocation") != warns {
			t.Errorf("status %d: exit %d\n%s%s", status, code, out, stderr)
		}
	}
}
