package scripts

import (
	"os"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/statement/signtest"
)

// ageKey implements "agekey VARIABLE FILE". It generates an age key pair, writes the private key to FILE, and sets
// VARIABLE to the public key.
func ageKey(ts *testscript.TestScript, _ bool, args []string) {
	key, err := signtest.NewAgeIdentity()
	ts.Check(err)
	ts.Setenv(args[0], key.Recipient().String())
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), []byte("# created by a test\n"+key.String()+"\n"), 0o600))
}
