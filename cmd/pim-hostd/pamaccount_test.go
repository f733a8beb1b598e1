//go:build root

package main

import (
	"errors"
	"testing"

	"pim-ssh/pam/doctor"
)

func TestDoctorChecksAccountsThroughRealPAMStack(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	if accountPhase("sshd", "root") == nil {
		t.Error("an account passes although PAM has no configuration")
	}
	for module, passes := range map[string]bool{"pam_permit.so": true, "pam_deny.so": false} {
		stack := "account required " + module + "\n"
		h.write("/etc/pam.d/sshd", stack)
		if err := accountPhase("sshd", "root"); (err == nil) != passes {
			t.Errorf("the service with %s: %v", module, err)
		}
		err := tryStack(stack, "root", "192.0.2.1")
		if (err == nil) != passes || errors.Is(err, doctor.ErrPAMRefuses) == passes {
			t.Errorf("a stack with %s: %v", module, err)
		}
	}
}
