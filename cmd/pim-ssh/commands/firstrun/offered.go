package firstrun

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// offered is the path of a file that lists each first policy that `pim-ssh init` has signed and sent from this
// computer, one per line.
//
// The broker may accept a policy, but its answer may get lost. The next run of init then finds an existing deployment,
// and uses this file to confirm that this user created it. The file is removed once the user has joined.
type offered string

func offeredIn(stateDir string) offered { return offered(filepath.Join(stateDir, "first-policies")) }

func (o offered) read() ([]statement.Proof, error) {
	data, err := os.ReadFile(string(o))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	proofs, err := client.ParseChainFile(data)
	if err != nil {
		return nil, cli.Invalid("remove the file, and run this command again", "%s is damaged: %v", o, err)
	}
	return proofs, nil
}

func (o offered) add(proof statement.Proof) error {
	proofs, err := o.read()
	if err != nil {
		return err
	}
	data, err := client.FormatChainFile(append(proofs, proof))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(string(o)), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(string(o), data, 0o600)
}

// find searches the policies that this user has sent for the one that the broker has accepted. It returns nil if
// there is none.
func (o offered) find(b *api.InvitedBroker) (*statement.Proof, error) {
	proofs, err := o.read()
	for _, proof := range proofs {
		if b.BelongsTo(proof.Hash()) {
			return &proof, nil
		}
	}
	return nil, err
}

func (o offered) remove() error { return atomicfile.Remove(string(o)) }
