//go:build root

package agent

import (
	"path/filepath"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest/mounttest"
)

func TestAgentStartsWhileFileSystemOfDockerBinaryHangs(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newMachine(t, brokertest.New(t, nil))
	dir := t.TempDir()
	m.clients = []string{filepath.Join(dir, "docker")}
	defer mounttest.Hang(t, dir)()
	m.startAgent()
}
