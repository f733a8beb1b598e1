package main

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"encoding/json/v2"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// networkProxy is a TCP proxy between users and one broker, with which a test simulates the network. It listens at the
// broker's public address, on loopback.
type networkProxy struct {
	connections atomic.Int32
	plan        atomic.Pointer[func(number int32, user net.Conn)]
}

// brokerBehindProxy returns a broker that waits for its first policy, the proxy in front of it, and its join code.
func brokerBehindProxy(t *testing.T) (*newBroker, *networkProxy, string) {
	b := installBroker(t, "b1")
	m := &networkProxy{}
	b.listens = freeAddress()
	write(t, filepath.Dir(b.config), "broker.yaml", fmt.Sprintf("listen: %q\ndir: %q\n", b.listens, b.dir))
	line := b.line()
	b.start()
	listener, err := net.Listen("tcp", b.address)
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	m.pass(b)
	go func() {
		for {
			user, err := listener.Accept()
			if err != nil {
				return
			}
			go func(number int32) {
				defer user.Close()
				(*m.plan.Load())(number, user)
			}(m.connections.Add(1))
		}
	}()
	return b, m, line
}

// handle sets the handler for new connections, and restarts their numbering at 1.
func (m *networkProxy) handle(plan func(number int32, user net.Conn)) {
	m.connections.Store(0)
	m.plan.Store(&plan)
}

func (m *networkProxy) pass(to *newBroker) {
	m.handle(func(_ int32, user net.Conn) { forward(user, user, to) })
}

// forward passes a user's bytes to a broker unchanged, and writes the broker's bytes to answers.
func forward(user net.Conn, answers io.Writer, to *newBroker) {
	conn, err := net.Dial("tcp", to.listens)
	if err != nil {
		return
	}
	defer conn.Close()
	go func() {
		io.Copy(conn, user)
		conn.Close()
	}()
	io.Copy(answers, conn)
}

// impostor is a fake broker that terminates TLS with its own key, and counts the passwords that it receives.
type impostor struct {
	config    *tls.Config
	key       statement.Key
	passwords atomic.Int32
}

func newImpostor(t *testing.T) *impostor {
	private, signer := brokertest.PrivateKey(t)
	certificate, err := api.SelfSigned(rand.Reader, private)
	check(t, err)
	return &impostor{config: api.ServerTLS(certificate, nil), key: signtest.Public(signer)}
}

func (i *impostor) answer(user net.Conn, status int, body any) {
	secure := tls.Server(user, i.config)
	request, err := http.ReadRequest(bufio.NewReader(secure))
	if err != nil {
		return
	}
	if request.Header.Get(api.HeaderPassword) != "" {
		i.passwords.Add(1)
	}
	data, _ := json.Marshal(body)
	fmt.Fprintf(secure, "HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s", status, len(data), data)
}

func TestThreat_TheNetworkCannotSwapANewBrokersKeys(t *testing.T) {
	b1, network, line := brokerBehindProxy(t)
	genuine := meet(t, parseJoinCode(t, line)).Setup
	mallory := newImpostor(t)
	dave := newUser(t)
	ownKey := genuine
	ownKey.Identity = mallory.key
	other, _ := startWaitingBroker(t, "b1")
	for what, plan := range map[string]func(int32, net.Conn){
		"repeats the broker's answer": func(_ int32, user net.Conn) { mallory.answer(user, http.StatusOK, genuine) },
		"names its own key":           func(_ int32, user net.Conn) { mallory.answer(user, http.StatusOK, ownKey) },
		"leads to another broker":     func(_ int32, user net.Conn) { forward(user, user, other) },
		"gives advice": func(_ int32, user net.Conn) {
			mallory.answer(user, http.StatusForbidden, api.Problem{Kind: string(broker.Denied), Message: "bait", Hint: "bait"})
		},
	} {
		network.handle(plan)
		if said := dave.init(broker.Denied.ExitCode(), line); !strings.Contains(said, "is not the broker that printed this join code") ||
			strings.Contains(said, "bait") {
			t.Errorf("an attacker who %s:\n%s", what, said)
		}
	}

	// It lets the first connection through, and takes over the one with the password.
	network.handle(func(number int32, user net.Conn) {
		if number == 1 {
			forward(user, user, b1)
		} else {
			mallory.answer(user, http.StatusOK, genuine)
		}
	})
	dave.init(broker.Unavailable.ExitCode(), line)
	if mallory.passwords.Load() > 0 {
		t.Error("the attacker has the password")
	}
	b1.mustStillWait()
	other.mustStillWait()
	dave.mustNotHaveJoined()

	network.pass(b1)
	dave.init(0, line)
}

func TestThreat_ANewBrokerCannotSwapItsKeysOrThePolicy(t *testing.T) {
	b1, line := startWaitingBroker(t, "b1")
	dave := newUser(t)
	mallory := newUser(t)
	for _, file := range []string{caFile, logFile} {
		path := filepath.Join(b1.dir, file)
		check(t, os.Rename(path, path+".pinned"))
		_, err := makeKey(statement.Ed25519, path, "swapped")
		check(t, err)
		mustSay(t, dave.init(broker.Denied.ExitCode(), line), "is not the broker that printed this join code")
		check(t, os.Rename(path+".pinned", path))
	}

	// With the same keys, it drops dave's deployment for one in which mallory's key is called dave.
	dave.init(0, line)
	chain := dave.read(userChain)
	b1.kill()
	runProgram(t, 0, "quarantine", "--dir", b1.dir)
	check(t, os.RemoveAll(filepath.Join(b1.dir, auditLogDir)))
	second := b1.line()
	b1.start()
	mallory.init(0, second)
	mustSay(t, dave.init(broker.Conflict.ExitCode(), line), "already been used")
	if _, talk, code := dave.run("roles"); code == 0 || dave.read(userChain) != chain {
		t.Errorf("dave follows the other policy: exit %d\n%s", code, talk)
	}
}

// untilAccepted forwards a broker's bytes until the broker has accepted a policy. So the user loses exactly the answer
// to that request.
type untilAccepted struct {
	io.Writer
	broker *newBroker
}

func (u untilAccepted) Write(data []byte) (int, error) {
	if !isInvited(u.broker.dir) {
		return 0, io.ErrClosedPipe
	}
	return u.Writer.Write(data)
}

func TestInterruptedInitCommandResumesWhenRunAgain(t *testing.T) {
	b1, network, line := brokerBehindProxy(t)
	dave := newUser(t)
	check(t, os.MkdirAll(filepath.Dir(dave.file(userPolicy)), 0o700))
	write(t, dave.dir, userPolicy, "# an older file\n")

	network.handle(func(number int32, user net.Conn) { // the policy never arrives
		if number == 1 {
			forward(user, user, b1)
		}
	})
	mustSay(t, dave.init(broker.Unavailable.ExitCode(), line), "run this command again")
	b1.mustStillWait()
	keys := func() string { return dave.read(userRecovery) + dave.read(".ssh/id_ecdsa") }
	firstKeys, firstPolicy := keys(), dave.read(userPolicy)

	line = b1.line()
	network.handle(func(_ int32, user net.Conn) { forward(user, untilAccepted{user, b1}, b1) })
	dave.init(broker.Unavailable.ExitCode(), line)
	dave.mustNotHaveJoined()
	b1.kill()
	b1.start()

	network.pass(b1)
	write(t, dave.dir, ".ssh/config", "NoSuchKeyword yes\n") // the last step fails
	mustSay(t, dave.init(broker.Invalid.ExitCode(), line), "ssh cannot read")
	write(t, dave.dir, ".ssh/config", "")
	mustSay(t, dave.init(0, line), "Move the recovery key offline", "pim-ssh host add NAME")
	// The second run signed the policy again, at its own time, so the file may name another revision as its origin.
	samePolicy := policyfile.EqualExceptOrigin([]byte(dave.read(userPolicy)), []byte(firstPolicy))
	if keys() != firstKeys || !samePolicy || dave.read(userPolicy+".old") != "# an older file\n" {
		t.Error("a later run replaced a key or a policy.yaml")
	}
	mustSay(t, dave.mustRun(0, "account", "whoami"), "steward")
}
