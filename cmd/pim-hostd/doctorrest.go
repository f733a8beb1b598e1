package main

import (
	"context"
	"slices"
	"time"

	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/pool"
	"pim-ssh/pam/storage"
)

// restCheck runs doctor --rest for the agent.
type restCheck struct {
	boot      func() time.Duration
	startedAt time.Duration // boottime

	unaltered string // doctor.PackageState before the package's tool last found nothing wrong
	round     int    // the hour of that result; the tool runs again each hour, because a failing disk changes no timestamps
}

// run returns the findings that the agent does not have from its look after each change. It takes that look only while
// the host enforces.
func (c *restCheck) run(ctx context.Context) ([]finding.Finding, error) {
	args := []string{"--rest"}
	if enforce.Enforcing() {
		args = append(args, "--no-logins")
	}
	state := doctor.PackageState(platform)
	round := int((c.boot() - c.startedAt) / health.FullRoundEvery)
	if state == c.unaltered && round == c.round {
		return doctorInUnit("pim-hostd-doctor", append(args, "--no-package")...)(ctx)
	}
	found, err := doctorInUnit("pim-hostd-doctor", args...)(ctx)
	if err == nil && !slices.ContainsFunc(found, func(f finding.Finding) bool {
		return f.ID == finding.FileAltered || f.ID == finding.PackageUnknown
	}) {
		c.unaltered = state
		c.round = round
	}
	return found, err
}

// poolState returns what doctor checks of a pool's host.
func poolState(s pool.Settings) doctor.Pool {
	failure := pool.LastFailure(runDir)
	return doctor.Pool{Key: s.Key, TokenCommand: s.TokenCommand, RenewalError: failure.Why, OldAddress: failure.OldAddress,
		TokenCreated: storage.ReadPoolTokenTime(spoolDir, program.NewLog()), ImageExpires: s.ImageExpires()}
}
