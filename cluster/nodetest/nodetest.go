// Package nodetest starts the Raft node of a test deployment's broker b1, without an API. Most tests want package
// servertest, which adds the API. For several brokers, and for faults, use package clustertest.
package nodetest

import (
	"io"

	"pim-ssh/broker/brokertest"
	"pim-ssh/cluster"
	"pim-ssh/cluster/storage"
)

// Start bootstraps a node with the deployment's policy, and opens it. By default it has a temporary directory and the
// real clock. If the policy has no other broker, Start waits until the node leads. The caller must close the node.
func Start(d *brokertest.Deployment, config cluster.Config) *cluster.Node {
	t := d.T
	t.Helper()
	config.Name = "b1"
	config.Log = io.Discard
	if config.Dir == "" {
		config.Dir = t.TempDir()
	}
	if config.Now == nil {
		config.Now = brokertest.Now
	}

	disk := storage.Options{Name: config.Name, Dir: config.Dir, Now: config.Now, Log: config.Log}
	if err := storage.Bootstrap(disk, d.Chain.Proofs()); err != nil {
		t.Fatal(err)
	}
	node, err := cluster.Open(config)
	if err != nil {
		t.Fatal(err)
	}

	if len(d.Chain.Current().Brokers) == 1 {
		if err := node.Ready(t.Context()); err != nil {
			node.Close()
			t.Fatal(err)
		}
	}
	return node
}
