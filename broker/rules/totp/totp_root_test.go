//go:build root

package totp

import (
	"encoding/hex"
	mathrand "math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
)

// TestCodesMatchOathtool compares codes of a thousand random seeds, at random times, with those of Debian's oathtool.
func TestCodesMatchOathtool(t *testing.T) {
	random := mathrand.New(mathrand.NewPCG(6238, 4226))
	runs := 1000
	if !soak.On {
		runs = 50
	}
	for i := range runs {
		s := seed(t)
		at := statement.Time(1 + random.Int64N(1<<32))
		out, err := exec.Command("oathtool", "--totp", "--now", at.Std().UTC().Format("2006-01-02 15:04:05 UTC"),
			hex.EncodeToString(s.Secret)).Output()
		if err != nil {
			t.Fatalf("oathtool (make deps installs it): %v", err)
		}
		code := strings.TrimSpace(string(out))
		if own, err := s.Code(StepAt(at)); err != nil || own != code {
			t.Fatalf("%d: at %s oathtool says %s, we %s, %v", i, at, code, own, err)
		}
		if step, right := s.Check(code, at); !right || step+1 < StepAt(at) || step > StepAt(at)+1 {
			t.Fatalf("%d: oathtool's code %s at %s: step %d, %t", i, code, at, step, right)
		}
	}
}
