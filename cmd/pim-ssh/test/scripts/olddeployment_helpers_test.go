package scripts

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cluster/storage"
)

// oldDeployment implements "olddeployment [FILE]". It replaces the running broker's deployment with one whose first
// revision has the oldest policy version that fits, as earlier releases signed it. FILE is that revision's policy.yaml,
// by default the broker's own. Nobody may have joined yet.
func (s *script) oldDeployment(ts *testscript.TestScript, _ bool, args []string) {
	s.bootstrapOld(ts, args)
	s.broker(ts, false, nil)
}

// bootstrapOld stops the broker, and bootstraps its disk again. It returns the first revision.
func (s *script) bootstrapOld(ts *testscript.TestScript, args []string) statement.Proof {
	s.broker(ts, false, []string{"stop"})
	dev := filepath.Join(s.work, "dev")
	stored, err := os.ReadDir(filepath.Join(dev, "broker"))
	ts.Check(err)
	for _, file := range stored {
		ts.Check(os.RemoveAll(filepath.Join(dev, "broker", file.Name())))
	}
	ts.Check(os.RemoveAll(filepath.Join(dev, "hosts")))

	path := append(args, filepath.Join(dev, "policy.yaml"))[0]
	s.useOldKeyTypes(ts, dev, path)
	file, err := policyfile.Parse(path, []byte(ts.ReadFile(path)))
	ts.Check(err)
	file.Document.V = file.Document.MinVersion()
	now := statement.TimeOf(time.Now())
	payload, err := policy.Draft(file.Next(policy.Chain{}, now.Add(file.Lifetime)))
	ts.Check(err)
	dave, err := ssh.ParsePrivateKey([]byte(ts.ReadFile(filepath.Join(s.keys, "dave"))))
	ts.Check(err)
	first, err := statement.SignPayload(statement.KindPolicy, payload, dave)
	ts.Check(err)
	chain, err := client.FormatChainFile([]statement.Proof{first})
	ts.Check(err)

	ts.Check(os.WriteFile(ts.Getenv("CHAIN"), chain, 0o600))
	ts.Check(ts.Exec(ts.Getenv("BROKERD"), "bootstrap", ts.Getenv("CHAIN"), "--dir", filepath.Join(dev, "broker")))
	return first
}

// useOldKeyTypes gives the broker and the trial's users Ed25519 keys, and puts those into a policy.yaml and the trial's own.
func (s *script) useOldKeyTypes(ts *testscript.TestScript, dev, path string) {
	own := filepath.Join(dev, "policy.yaml")
	doc, err := policyfile.Read(path, []byte(ts.ReadFile(path)))
	ts.Check(err)
	newKey := func(file string) string {
		ts.Check(os.RemoveAll(file))
		key, err := signer.Generate(rand.Reader, statement.Ed25519, file, "", "")
		ts.Check(err)
		return string(key)
	}

	b := doc.Brokers["dev"]
	ts.Check(os.WriteFile(filepath.Join(dev, "broker", "name"), []byte("dev\n"), 0o600))
	changes := []string{`, seal: "` + string(b.Seal) + `"`, "", `, "seal": "` + string(b.Seal) + `"`, "", ", seal: " + string(b.Seal), ""}
	for file, key := range map[string]statement.Key{"identity": b.Identity, "ca": b.CA, "log": b.Log} {
		changes = append(changes, string(key), newKey(filepath.Join(dev, "broker", file)))
	}
	for person, entry := range doc.People {
		file := filepath.Join(s.keys, string(person))
		key := newKey(file)
		ts.Check(os.WriteFile(file+".pub", []byte(key+" "+string(person)+"\n"), 0o600))
		changes = append(changes, string(entry.Keys[0]), key)
	}
	for _, file := range []string{own, path} {
		ts.Check(os.WriteFile(ts.MkAbs(file), []byte(strings.NewReplacer(changes...).Replace(ts.ReadFile(file))), 0o600))
	}
}

// oldRules implements "oldrules N". It is like olddeployment, but the deployment also starts with that rules version,
// which the release that founded it put into its first raft entry.
func (s *script) oldRules(ts *testscript.TestScript, _ bool, args []string) {
	command, err := fsm.CommandFor(s.bootstrapOld(ts, nil), statement.TimeOf(time.Now()))
	ts.Check(err)
	command.Founding = 1
	command.Rules, err = strconv.Atoi(args[0])
	ts.Check(err)
	entry, err := storage.EncodeEntry(command)
	ts.Check(err)

	store, err := storage.OpenRaft(filepath.Join(s.work, "dev", "broker"), nil)
	ts.Check(err)
	ts.Check(storage.CheckedLog{LogStore: store}.StoreLog(&raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: entry}))
	ts.Check(store.Close())
	s.broker(ts, false, nil)
}
