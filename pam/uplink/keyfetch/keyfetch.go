// Package keyfetch fetches an identity provider's signing keys for the agent, in an unprivileged process that cannot
// open network connections itself.
//
// The agent supplies the URL, and a socket that the uplink and a broker tunnel to the provider. Either of them could
// answer in the provider's place, and only the TLS verification done here prevents that. The agent trusts the result,
// so the security of SSO grants depends on this package and on broker/api/issuer.
//
// The agent's end is pam/uplink/link/keyfetch.go.
package keyfetch

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/uplink/link"
)

// maxCall is the size limit in bytes of the agent's call, which holds a URL and its CAs.
const maxCall = 1 << 20

// Answer serves one call from the agent. A failed fetch is reported to the agent, not returned as an error.
func Answer(ctx context.Context, agent *net.UnixConn) error {
	keys, err := fetch(ctx, agent)
	var body []byte
	if err == nil {
		body, err = json.Marshal(keys)
	}
	if err != nil {
		message := text.Shorten(text.Printable(err.Error()), link.MaxText)
		return link.Write(agent, link.KindFailed, []byte(message))
	}
	return link.Write(agent, link.KindDone, body)
}

func fetch(ctx context.Context, agent *net.UnixConn) ([]idtoken.Key, error) {
	pipe, err := receivePipe(agent)
	if err != nil {
		return nil, fmt.Errorf("pim-keyfetch did not receive a pipe: %w", err)
	}
	defer pipe.Close()
	var from policy.KeySource
	kind, body, err := link.Read(agent, maxCall)
	if err != nil || kind != link.KindCall || statement.DecodeStrict(body, &from) != nil {
		return nil, errors.New("pim-keyfetch and pim-hostd have different versions; run: systemctl restart pim-hostd")
	}
	dialPipe := func(context.Context, string, string) (net.Conn, error) { return pipe, nil }
	set, err := issuer.Fetch(ctx, from, dialPipe)
	return set.Keys, err
}

// receivePipe reads the byte that carries the pipe's descriptor.
func receivePipe(agent *net.UnixConn) (net.Conn, error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, length, _, _, err := agent.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}

	messages, err := unix.ParseSocketControlMessage(control[:length])
	if err != nil || len(messages) != 1 {
		return nil, errors.Join(err, errors.New("the call has no file descriptor"))
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(descriptors[0]), "pipe")
	defer file.Close()
	return net.FileConn(file)
}
