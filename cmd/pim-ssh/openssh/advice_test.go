package openssh

import (
	"strings"
	"testing"
)

func TestExpiredPolicyAdviceNamesOnlyOneContact(t *testing.T) {
	if advice := whomToAsk("ask a steward: pim-ssh policy renew"); strings.Count(advice, "ask ") != 1 {
		t.Error(advice)
	}
}
