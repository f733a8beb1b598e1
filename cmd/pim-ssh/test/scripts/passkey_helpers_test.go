package scripts

import (
	"context"
	"os"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

// passkey implements "passkey USER [approve|deny ID]". It sets $PASSKEY_USER to the user's public passkey. With more
// arguments, it also signs that decision with the passkey, as the mobile approval server does.
func (s *script) passkey(ts *testscript.TestScript, _ bool, args []string) {
	ctx := context.Background()
	person := statement.Person(args[0])
	ts.Setenv("PASSKEY_"+args[0], string(brokertest.Passkey(person).Key()))
	if len(args) == 1 {
		return
	}
	tap := func(d client.Draft) (t client.Tap) {
		t.AuthenticatorData, t.ClientData, t.Signature = brokertest.Passkey(person).Get(d.Challenge())
		return t
	}
	chain, err := os.ReadFile(filepath.Join(s.work, "dev", "chain"))
	ts.Check(err)
	c, err := client.Join(client.Config{Dir: filepath.Join(s.work, "page"), Person: person}, chain)
	ts.Check(err)
	defer c.Close()
	ts.Check(c.Update(ctx))
	d, err := c.DraftSession(600)
	ts.Check(err)
	ts.Check(c.StartSession(d, tap(d)))
	r, err := c.Find(ctx, args[2])
	ts.Check(err)
	d, err = c.DraftDecision(r, statement.Decision{Verdict: statement.Verdict(args[1])})
	ts.Check(err)
	_, err = c.File(ctx, d, tap(d))
	ts.Check(err)
}
