package clitest

import (
	"crypto"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
)

// RunSSHAgent starts a real ssh-agent with its socket in dir, and loads the keys into it. The caller must call stop.
func RunSSHAgent[K crypto.Signer](dir string, keys ...K) (socket string, stop func(), err error) {
	socket = filepath.Join(dir, "agent")
	cmd := exec.Command("ssh-agent", "-D", "-a", socket)
	if err := cmd.Start(); err != nil {
		return "", nil, err
	}
	stop = func() {
		cmd.Process.Kill()
		cmd.Wait()
	}
	connection, err := DialWhenReady(socket)
	if err != nil {
		stop()
		return "", nil, err
	}
	defer connection.Close()
	client := agent.NewClient(connection)
	for _, key := range keys {
		if err := client.Add(agent.AddedKey{PrivateKey: key}); err != nil {
			stop()
			return "", nil, err
		}
	}
	return socket, stop, nil
}

// DialWhenReady connects to a Unix socket. It retries for up to a minute, to give a new process time to listen.
func DialWhenReady(socket string) (connection net.Conn, err error) {
	err = wait.Retry(time.Minute, func() error {
		connection, err = net.Dial("unix", socket)
		return err
	})
	return connection, err
}

// CountingKey is a simulated security key that counts its signatures in Times. A real key needs one touch for each.
type CountingKey struct {
	signtest.SecurityKey
	Times *atomic.Int32
}

// Sign counts the signature and signs data.
func (k CountingKey) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	k.Times.Add(1)
	return k.SecurityKey.Sign(random, data)
}
