package openssh

import (
	"context"
	"os"
	"os/exec"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// offerRenewal warns that the policy expires soon or has expired, and on a terminal offers a steward to renew it. A team
// that uses only ssh would otherwise learn of it by losing access. No failure here stops the login.
func (a *attempt) offerRenewal(ctx context.Context) {
	if !a.PolicyNeedsRenewal() || !logsIn(a.ssh.args) || a.allowQuestions(ctx) != nil {
		return
	}
	answered := a.updateBriefly(ctx) // somebody may have renewed it already
	a.WarnOfExpiry()

	// A renewal would discard a revision that waits for its delay.
	if !answered || !a.PolicyNeedsRenewal() || !a.Policy().Steward(a.Person()) || a.Announced() != nil {
		return
	}
	if agreed, _ := a.Term.Confirm(ctx, term.Card{}, "renew the policy now?"); !agreed {
		return
	}

	self, _ := os.Executable() // without it, Run fails
	renew := exec.CommandContext(ctx, self, "policy", "renew")
	renew.Env = append(os.Environ(), cli.ProfileVariable+"="+a.Profile)
	renew.Stderr = a.Stderr // stdout belongs to ssh
	if err := renew.Run(); err != nil {
		a.warn("the policy was not renewed; try: pim-ssh policy renew")
	}
	a.updateBriefly(ctx)
}
