package hosts

import (
	"cmp"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/pam/pool/tokenfile"
)

const poolTokenHint = "pim-ssh host token web-7 --address 10.1.0.7 --pool-key FILE --chain FILE"

// runPoolToken implements host token --pool-key. It runs in a provisioning system, which has not joined a deployment,
// so it does not contact any broker.
func runPoolToken(env *cli.Env, flags tokenFlags) error {
	if flags.poolKey == "" || flags.chain == "" || len(flags.addresses) != 1 || len(flags.labels) > 0 || flags.from != "" {
		return cli.Usage(poolTokenHint, "a pool host requires --pool-key, --chain and exactly one --address; its "+
			"labels come from the pool")
	}
	body, err := flags.body()
	if err != nil {
		return err
	}

	r := tokenfile.Request{Address: body.Addresses[0], Now: env.Clock(), Random: env.Random}
	if r.Life, err = cli.ParseDuration(flags.expires); err != nil {
		return err
	}

	data, err := bounded.ReadSigned(flags.chain)
	if err == nil {
		r.Chain, err = client.ReadChain(data)
	}
	if err != nil {
		return cli.Invalid("ask a steward for the signed policy file", "cannot read the signed policy file %s: %v", flags.chain, err)
	}
	if err := tokenfile.CheckFresh(r.Chain, r.Now); err != nil {
		return cli.Invalid("pim-ssh policy chain --out "+flags.chain, "%s: %v", flags.chain, err)
	}

	var inPool bool
	r.Pool, inPool = r.Chain.Current().PoolOf(string(body.Name))
	if !inPool {
		return cli.Invalid("choose another name, or ask a steward for a newer signed policy file", "no pool in %s matches "+
			"the host name %s",
			flags.chain, body.Name)
	}

	key, err := readPoolKey(flags.poolKey)
	if err != nil {
		return err
	}
	file, err := r.ByKey(body.Name, key)
	if err != nil {
		return err
	}
	return saveToken(env, file, cmp.Or(flags.file, flags.name+".token"), r.Now.Add(r.Life))
}

func readPoolKey(path string) (key ssh.Signer, err error) {
	data, err := bounded.ReadFile(path)
	if err == nil {
		key, err = ssh.ParsePrivateKey(data)
	}
	if err != nil {
		return nil, cli.Invalid("use a private key that has no passphrase", "cannot read the key in %s: %v", path, err)
	}
	return key, nil
}
