package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// bootstrapCommand starts a deployment on this broker. If the policy lists several brokers, run it on each with the
// same file.
func bootstrapCommand(flags *flag.FlagSet) program.Action {
	dir := dirFlag(flags)
	start := startFlag(flags)
	return func(_ context.Context, files []string) error {
		if err := checkStart(*start, *dir); err != nil {
			return err
		}

		proofs, chain, err := readChainFile(files[0])
		if err != nil {
			return err
		}
		c, err := keyPlaces(*dir, configFile)
		if err != nil {
			return err
		}
		if err := bootstrap(c, proofs, chain); err != nil {
			return err
		}

		next, err := startOrHint(*start)
		if err != nil {
			return err
		}
		fmt.Fprintf(stdout, "deployment %s, policy revision %d; %s\n", chain.Deployment(), chain.Ref().Revision, next)
		if all := chain.Current().Brokers; len(all) > 1 {
			fmt.Fprintf(stdout,
				"the policy lists %d brokers: run the same command with the same file on each; at least %d must be running\n",
				len(all), len(all)/2+1)
		}
		return nil
	}
}

// bootstrap creates the broker's data from a verified signed policy, after checking that the policy lists this broker's
// keys.
func bootstrap(c config, proofs []statement.Proof, chain policy.Chain) error {
	name, err := readName(c.Dir)
	if err != nil {
		return err
	}
	listed, known := chain.Current().Brokers[name]
	if !known {
		return fmt.Errorf("broker %s is not in the policy; add the lines that pim-brokerd init printed, and sign the "+
			"policy again", name)
	}
	if err := checkKeys(c, listed); err != nil {
		return explainKeyError(name, err)
	}

	err = storage.Bootstrap(storage.Options{Name: name, Dir: c.Dir, Now: clock, Log: os.Stderr}, proofs)
	if errors.Is(err, storage.ErrUsed) {
		return fmt.Errorf("%w: this broker already has a deployment; start it with: systemctl start pim-brokerd", err)
	}
	if err != nil {
		return err
	}
	return endInvitation(c.Dir)
}

// otherKeyError is returned when the policy lists another key for this broker.
type otherKeyError struct{ which, place string }

// Error includes the key's location, because broker.yaml may have changed it from the default.
func (o otherKeyError) Error() string {
	return fmt.Sprintf("the %s key in the policy does not match %s", o.which, o.place)
}

// explainKeyError adds the broker's name to an error and, where the policy lists other keys, what to do.
func explainKeyError(name statement.BrokerName, err error) error {
	if errors.As(err, new(otherKeyError)) {
		return fmt.Errorf("broker %s: %w; add the lines that pim-brokerd init prints to the policy, and sign it again", name, err)
	}
	return fmt.Errorf("broker %s: %w", name, err)
}

// checkKeys compares this broker's keys with those in the policy.
func checkKeys(c config, listed policy.Broker) error {
	held, err := readPublicKeys(c)
	switch {
	case err != nil:
		return err
	case held.Identity != listed.Identity || held.Seal != listed.Seal:
		return otherKeyError{identityFile, filepath.Join(c.Dir, identityFile)}
	case held.CA != listed.CA:
		return otherKeyError{caFile, c.CA}
	case held.Log != listed.Log:
		return otherKeyError{logFile, c.Log}
	}
	return nil
}

// openPublic opens a private key in a file or an ssh-agent, to check that it is available, and returns its public key.
func openPublic(place string) (statement.Key, error) {
	held, err := signer.Open(place)
	if err != nil {
		return "", err
	}
	return statement.KeyOf(held.PublicKey())
}

func readChainFile(path string) ([]statement.Proof, policy.Chain, error) {
	data, err := bounded.ReadSigned(path)
	if err != nil {
		return nil, policy.Chain{}, err
	}
	proofs, chain, err := readChain(data)
	if err != nil {
		return nil, chain, fmt.Errorf("%s: %w", path, err)
	}
	return proofs, chain, nil
}

// readChain parses and verifies a signed policy file, which has one revision per line, oldest first.
func readChain(data []byte) ([]statement.Proof, policy.Chain, error) {
	var proofs []statement.Proof
	for number, line := range bytes.Split(bytes.TrimSpace(text.Decode(data)), []byte("\n")) {
		proof, err := statement.ParseProof(line)
		if err != nil {
			return nil, policy.Chain{}, fmt.Errorf("line %d: %w", number+1, err)
		}
		proofs = append(proofs, proof)
	}
	chain, err := policy.Verify(proofs)
	return proofs, chain, err
}
