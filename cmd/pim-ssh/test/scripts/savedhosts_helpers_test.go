package scripts

import (
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/client/hoststore"
)

// forgetRemovals implements "forgetremovals". It deletes the host removals that the current user has saved. This
// simulates a computer that was switched off for the whole time that the brokers listed them.
func forgetRemovals(ts *testscript.TestScript, _ bool, _ []string) {
	store := hoststore.Edit(filepath.Join(ts.Getenv("XDG_STATE_HOME"), "pim-ssh"), nil)
	defer store.Close()
	for identity := range hoststore.Removals.All(store) {
		hoststore.Removals.Delete(store, identity)
	}
	_, err := store.Save()
	ts.Check(err)
}
