// Package pool enrols this machine in a pool with nobody typing, and keeps its token new.
//
// It runs in `pim-hostd enrol --pool`, beside the agent, because the command that fetches a provider's token needs a
// network. It reaches brokers through the uplink. The first revisions of the policy come from a file of the machine;
// of brokers it takes only later ones that stewards signed. Read enrol.go first.
package pool
