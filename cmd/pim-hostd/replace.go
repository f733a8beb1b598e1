package main

import (
	"context"
	"os"

	"pim-ssh/broker/invite"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/join"
)

// replaceEnrolment is the step that --replace adds before the others of join.
func replaceEnrolment(ctx context.Context, m *join.Machine, line invite.Line) error {
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	hostname, _ := os.Hostname() // a pool refuses an empty one
	r := join.Replacement{RunDir: runDir, IsEnforcing: enforce.Enforcing(), Hostname: hostname, Addresses: doctor.OwnAddresses}
	if config, _ := readConfig(configFile); config.Pool != nil { // joiningMachine has reported any error
		r.Address = config.Pool.Address
	}
	in, err := m.Replace(ctx, line, r)
	if err != nil {
		return err
	}
	return writeJoinConfig(configFile, in, m.KeyType, m.Uplink.Proxy)
}
