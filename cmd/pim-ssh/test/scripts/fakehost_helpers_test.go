package scripts

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// scriptHost is an enrolled host that has no agent. The script signs and sends reports on its behalf.
type scriptHost struct {
	head     statement.Head
	identity ssh.Signer
	chain    policy.Chain
	sent     uint64
}

// report numbers, dates and signs a report, and sends it to the broker.
func (h *scriptHost) report(r statement.Report) error {
	nonce := make([]byte, 16)
	rand.Read(nonce)
	h.sent++
	r.Head = h.head
	r.Sequence = h.sent
	r.At = statement.TimeOf(time.Now())
	r.Kind = statement.KindReport
	r.Nonce = hex.EncodeToString(nonce)
	r.Created = r.At
	r.NotAfter = r.At.Add(client.FilingLife)
	proof, err := statement.Sign(r, h.identity)
	if err != nil {
		return err
	}
	client, err := api.NewClient(api.Config{Policy: h.chain.Current()})
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Submit(context.Background(), proof)
	return err
}

// tokenFile is the format of the file that pim-ssh host token writes.
type tokenFile struct {
	Chain  []statement.Proof `json:"chain"`
	Token  statement.Proof   `json:"token"`
	Secret []byte            `json:"secret"`
}

// enrol implements "[!] enrol TOKENFILE HOSTKEY.pub [SUFFIX]". It enrols a host as pim-hostd does, and saves the host's
// new identity key in HOSTKEY.pub[.SUFFIX].identity. Use SUFFIX to enrol again with the same host key. With !, the broker
// must refuse the enrolment.
func (s *script) enrol(ts *testscript.TestScript, neg bool, args []string) {
	data, err := os.ReadFile(ts.MkAbs(args[0]))
	ts.Check(err)
	var file tokenFile
	ts.Check(statement.DecodeStrict(data, &file))
	chain, err := client.VerifyChain(file.Chain)
	ts.Check(err)
	opened, err := statement.Open(file.Token)
	ts.Check(err)
	token := opened.Body.(statement.HostToken)
	once, err := token.Key.SignerFromSeed(file.Secret)
	ts.Check(err)
	identity, err := newIdentityKey(filepath.Join(s.work, strings.Join(args[1:], ".")+".identity"))
	ts.Check(err)
	hostKey := publicKeyIn(ts, args[1])
	head := token.Head
	head.Kind = statement.KindEnrolment
	head.Person = ""
	head.Host = token.Name
	head.SignIn = statement.SignIn{}
	head.Created = statement.TimeOf(time.Now())
	head.NotAfter = head.Created.Add(client.FilingLife)
	identityKey, err := statement.KeyOf(identity.PublicKey())
	ts.Check(err)
	proof, err := statement.Sign(statement.Enrolment{
		Head: head, Token: file.Token, MachineID: statement.HashOf([]byte(token.Name)), Identity: identityKey,
		HostKeys: []statement.Key{hostKey},
	}, once, identity)
	ts.Check(err)
	client, err := api.NewClient(api.Config{Policy: chain.Current()})
	ts.Check(err)
	defer client.Close()
	_, err = client.Submit(context.Background(), proof)
	if neg && err != nil {
		return
	}
	ts.Check(err)
	if neg {
		ts.Fatalf("the broker accepted the enrolment, want a refusal")
	}
	s.hosts[token.Name] = &scriptHost{head: head, identity: identity, chain: chain}
}

// setTokenAddress implements "settokenaddress TOKENFILE ADDRESS...". It replaces the addresses in a token and signs it
// again as dave. As in release 0.2.0, the addresses are stored exactly as typed.
func (s *script) setTokenAddress(ts *testscript.TestScript, _ bool, args []string) {
	var file tokenFile
	ts.Check(statement.DecodeStrict([]byte(ts.ReadFile(args[0])), &file))
	var token statement.HostToken
	ts.Check(statement.DecodeStrict(file.Token.Payload, &token))
	dave, err := ssh.ParsePrivateKey([]byte(ts.ReadFile(filepath.Join(s.keys, "dave"))))
	ts.Check(err)
	token.Addresses = args[1:]
	file.Token, err = statement.Sign(token, dave)
	ts.Check(err)
	data, err := json.Marshal(file)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), data, 0o600))
}

// reportRefusing implements "reportrefusing HOSTKEY.pub[.SUFFIX] CAUSE". For a minute, h3 reports that it refuses every
// grant. The first argument selects the identity key that enrol saved.
func (s *script) reportRefusing(ts *testscript.TestScript, _ bool, args []string) {
	s.sendState(ts, args[0], hoststate.State{Mode: statement.Enforcing,
		Findings: []hoststate.Finding{hoststate.RefusesEverything("test", args[1], "pim-hostd doctor")}})
}

// reportOldRelease implements "reportoldrelease HOSTKEY.pub [RELEASE POLICYVERSION]". For a minute, the host reports
// that it runs that release, by default 0.3.0. The first argument selects the identity key that enrol saved.
func (s *script) reportOldRelease(ts *testscript.TestScript, _ bool, args []string) {
	args = append(args, "0.3.0", "5")
	version, err := strconv.Atoi(args[2])
	ts.Check(err)
	s.sendState(ts, args[0], hoststate.State{Mode: statement.Enforcing, Version: args[1], PolicyVersion: version})
}

func (s *script) sendState(ts *testscript.TestScript, hostKey string, state hoststate.State) {
	identity, err := statement.ParsePrivateKey([]byte(ts.ReadFile(hostKey + ".identity")))
	ts.Check(err)
	anyHost := slices.Collect(maps.Values(s.hosts))[0] // they all know the same brokers
	brokers, err := api.NewClient(api.Config{Policy: anyHost.chain.Current(), Identity: identity})
	ts.Check(err)
	ctx, stop := context.WithCancel(context.Background())
	s.stops = append(s.stops, stop)
	feed := new(hoststate.Feed)
	_, err = brokers.WatchAsHost(ctx, nil, feed)
	ts.Check(err)
	go clitest.WaitFor(func() bool {
		feed.Publish(state)
		return ctx.Err() != nil
	})
}

// newHostKey implements "newhostkey HOST HOSTKEY.pub". The host reports that its sshd has a new host key.
func (s *script) newHostKey(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{What: statement.HostKeysChanged,
		Service: "pim-hostd", HostKeys: []statement.Key{publicKeyIn(ts, args[1])}}))
}

func publicKeyIn(ts *testscript.TestScript, path string) statement.Key {
	data, err := os.ReadFile(ts.MkAbs(path))
	ts.Check(err)
	public, _, _, _, err := ssh.ParseAuthorizedKey(data)
	ts.Check(err)
	key, err := statement.KeyOf(public)
	ts.Check(err)
	return key
}

// newIdentityKey generates a host's identity key and saves it at path.
func newIdentityKey(path string) (ssh.Signer, error) {
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f",
		path).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("ssh-keygen: %w: %s", err, out)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return ssh.ParsePrivateKey(data)
}

// leftBehind implements "leftbehind HOST REQUEST ITEM...". The host reports that the request's grant left these changes
// behind.
func (s *script) leftBehind(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{
		What: statement.ResidueFound, Grant: "g" + args[1][1:], Service: "pim-hostd", Items: args[2:],
	}))
}

// reportObserving implements "reportobserving HOST [VERSION]". The host reports that it is in observing mode.
func (s *script) reportObserving(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{
		What: statement.HostReady, Service: "pim-hostd", Mode: statement.Observing, Version: append(args, "devel")[1],
	}))
}

// reportEnforcing implements "reportenforcing HOST". The host reports that it is in enforcing mode and has no findings.
func (s *script) reportEnforcing(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{
		What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "devel",
	}))
}
