package cluster

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// custodian is a custodian whose key is available for signing.
type custodian struct {
	name   policy.CustodianName
	signer ssh.Signer
}

// custodians finds the custodians' keys with which to co-sign the restore. If the policy has custodians, brokers and
// hosts require as many of their signatures as for break-glass access.
//
// It takes the keys named on the command line first. It then searches the ssh-agent, which may have been forwarded by a
// remote custodian.
func (r *restoration) custodians(ctx context.Context) ([]custodian, error) {
	b := r.Policy().Breakglass
	if b == nil {
		if len(r.flags.custodians) > 0 {
			return nil, cli.Usage("the same command without --custodian", "the policy has no custodians")
		}
		return nil, nil
	}

	var found []custodian
	left := maps.Clone(b.Custodians)
	for _, typed := range r.flags.custodians {
		signer, err := r.Keys("").Find(ctx, typed, slices.Collect(maps.Values(left)))
		if err != nil {
			return nil, err
		}
		key, err := statement.KeyOf(signer.PublicKey())
		if err != nil {
			return nil, err
		}
		name, _ := b.Custodian(key)
		delete(left, name)
		found = append(found, custodian{name, signer})
	}

	held, _ := r.Keys("").InAgent() // without an ssh-agent there are simply no more keys
	for _, name := range lists.SortedKeys(left) {
		if signer, is := held[left[name]]; is && len(found) < b.Needed {
			delete(left, name)
			found = append(found, custodian{name, signer})
		}
	}

	if missing := b.Needed - len(found); missing > 0 {
		who := cli.SomeOf(missing, lists.SortedKeys(left))
		return nil, cli.Denied("--custodian KEYFILE for "+who+", or add their keys to the ssh-agent",
			"a restore requires the keys of %d custodians; found %d", b.Needed, len(found))
	}
	return found, nil
}

// countersign has the custodians sign what the operator has signed.
func (r *restoration) countersign(ctx context.Context, proof statement.Proof,
	custodians []custodian) (statement.Proof, error) {
	for _, one := range custodians {
		signed, err := client.SignPayload(ctx, statement.KindRestore, proof.Payload, one.signer)
		if err != nil {
			return proof, err
		}
		proof = proof.Add(signed.Signatures...)
	}
	return proof, nil
}

func custodianNames(custodians []custodian) []string {
	var names []string
	for _, one := range custodians {
		names = append(names, string(one.name))
	}
	return names
}
