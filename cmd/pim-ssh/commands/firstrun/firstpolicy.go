package firstrun

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

//go:embed policy.yaml
var template string

// firstPolicy returns the text of the first policy.yaml.
func firstPolicy(b *api.InvitedBroker, admin statement.Person, key, recovery statement.Key) []byte {
	word := policyfile.Word[statement.Key]
	listed := b.Entry()
	log := word(listed.Log)
	if listed.Seal != "" {
		log += "\n    seal: " + string(listed.Seal)
	}
	return []byte(strings.NewReplacer("@admin@", policyfile.Word(admin), "@key@", word(key), "@recovery@", word(recovery),
		"@broker@", policyfile.Word(b.Name), "@address@", policyfile.Word(listed.Address),
		"@identity@", word(listed.Identity), "@ca@", word(listed.CA), "@log@", log).Replace(template))
}

// sign signs a policy.yaml as the first revision.
func sign(ctx context.Context, env *cli.Env, path string, text []byte, own keys.Own) (statement.Proof, error) {
	file, err := policyfile.Parse(path, text)
	if err != nil {
		return statement.Proof{}, err
	}
	payload, err := policy.Draft(file.Next(policy.Chain{}, env.Clock().Add(file.Lifetime)))
	if err != nil {
		return statement.Proof{}, err
	}
	signer, err := env.Keys("").Find(ctx, own.Name, []statement.Key{own.Key})
	if err != nil {
		return statement.Proof{}, err
	}
	return client.SignPayload(ctx, statement.KindPolicy, payload, signer)
}

// writePolicy writes policy.yaml. If the file exists with different content, it is first renamed to a backup.
func writePolicy(env *cli.Env, path string, text []byte) error {
	before, err := bounded.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case policyfile.EqualExceptOrigin(before, text):
	default:
		aside := path + ".old"
		for n := 2; !filecheck.IsMissing(aside); n++ {
			aside = fmt.Sprintf("%s.old%d", path, n)
		}
		if err := atomicfile.Rename(path, aside); err != nil {
			return err
		}
		env.Term.Warn("%s already existed, and is now %s", path, aside)
	}
	return cli.WriteFile(path, text, 0o644)
}
