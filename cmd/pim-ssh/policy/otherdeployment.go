package policy

import (
	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// useOwnFile is the hint for a policy.yaml of another deployment, which must be neither published nor replaced.
const useOwnFile = "run this command in the directory that has this deployment's policy.yaml"

// sharesBroker reports whether two policies list a broker with the same identity key. It ignores names, because
// unrelated deployments can both have a b1.
func sharesBroker(a, b *policy.Document) bool {
	for _, one := range a.Brokers {
		for _, other := range b.Brokers {
			if one.Identity == other.Identity {
				return true
			}
		}
	}
	return false
}

// checkNotOfOtherProfile refuses a revision that replaces all brokers with those of another deployment that this
// computer has joined. Hosts and users would lose contact with their own brokers. Unknown brokers are allowed, because
// a restore onto new machines needs them.
func checkNotOfOtherProfile(env *cli.Env, chain policy.Chain, next *policy.Document) error {
	if chain.Ref().Revision == 0 || sharesBroker(chain.Current(), next) {
		return nil
	}
	for _, profile := range env.Profiles() {
		// Profiles has just read this directory, so StateDir cannot fail.
		dir, _ := (&cli.Env{Getenv: env.Getenv, UID: env.UID, Profile: profile}).StateDir()
		other, err := client.Open(client.Config{Dir: dir})
		if err == nil && other.Chain().Deployment() != chain.Deployment() && sharesBroker(other.Policy(), next) {
			return broker.Refusef(broker.Conflict, useOwnFile+", or use --profile "+profile,
				"this policy file lists the brokers of profile %s, but you are using profile %s", profile, env.ProfileName())
		}
	}
	return nil
}
