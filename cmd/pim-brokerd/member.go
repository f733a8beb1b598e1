package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/server"
	"pim-ssh/broker/statement"
)

// version and commit are set by the Makefile (-ldflags "-X main.version=…").
var version, commit = "dev", ""

// Self returns this broker's own status, which it sends to other brokers when they ask.
func (m *member) Self() api.PeerStatus {
	node := m.node.Load()
	said := api.PeerStatus{Name: m.name, Disk: node.Disk(), Rules: event.Rules, Version: version, Now: clock()}
	said.Identity = m.secrets.identity.public
	said.Seal = m.secrets.identity.seal
	// Cannot fail: the broker would not have started with an unsupported key type.
	said.Log, _ = statement.KeyOf(m.secrets.log.PublicKey())
	status := node.Status()
	said.Events = status.Events
	said.DiskLow = status.Low
	if room, known := m.disk.Forecast(); known {
		said.DaysOfRoom = new(uint16(room.Days()))
	}
	said.First = node.First()
	said.NotDropped = node.WhyNotDropped()

	for name, refusal := range node.Refusals() {
		if said.RefusedBy == nil {
			said.RefusedBy = map[statement.BrokerName]string{}
		}
		said.RefusedBy[name] = refusal.Why
	}
	return said
}

// Seats returns the members of the raft cluster, as far as this broker knows them.
func (m *member) Seats() []server.Seat {
	var same []server.Seat
	for _, seat := range m.node.Load().Seats() {
		same = append(same, server.Seat(seat))
	}
	return same
}

// Chain is the policy as far as this broker knows it.
func (m *member) Chain() policy.Chain { return m.node.Load().Chain() }

const cloneCheckEvery = 10 * time.Second

// stopIfClone periodically connects to the address that the policy lists for this broker. It returns an error if a
// different process answers there with this broker's key. A clone is dangerous because the other brokers cannot tell it
// from the original, so both would vote as the same raft member.
func (m *member) stopIfClone(ctx context.Context) error {
	for {
		own := policy.Broker{Address: m.listed()[m.name].Address, Identity: m.secrets.identity.public}
		shown, err := api.Probe(ctx, nil, own)
		if err == nil && !bytes.Equal(shown, m.secrets.certificate.Certificate[0]) {
			return fmt.Errorf("another machine is running as broker %s at %s, so one of the two is a clone; switch the "+
				"clone off, and see /usr/share/doc/pim-ssh/packaging/doc/operate/broker-changes.md", m.name, own.Address)
		}
		if !backoff.Sleep(ctx, cloneCheckEvery) {
			return nil
		}
	}
}
