package policyedit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// pinsVersion is the policy version that added pins. Nobody checks whether hosts and brokers can read an older one.
const pinsVersion = 5

// firstRelease maps each version of the signed policy format to the first pim-ssh release that can read it. Messages
// name the release, because users would confuse the format version with the "version: 1" in policy.yaml.
var firstRelease = map[int]string{5: "0.3.0", 6: "0.4.0", 7: "0.5.0", 8: "0.7.0", 9: "0.8.0"}

// MaxNamesPerLine is the maximum number of names to print on one line.
const MaxNamesPerLine = 20

// obstacle is a reason why a policy version cannot be used yet.
type obstacle struct{ what, next string }

// checkReadable refuses a revision that raises the version of the policy format, unless all hosts and brokers can read
// it. A host that cannot read the policy would start no new grants, and the version can never be lowered again.
func (j joined) checkReadable(ctx context.Context, env *cli.Env, r Revision, allowed bool) error {
	version := r.doc.V
	if version < pinsVersion || r.doc.Revision == 1 || version == r.before.Current().V {
		return nil
	}

	release := firstRelease[version]
	obstacles, err := j.obstacles(ctx, version)
	if err != nil {
		obstacles = []obstacle{{"cannot check which hosts and brokers can read it: " + err.Error(),
			"sign as a steward who has joined the deployment, while the brokers are reachable"}}
		// The check could not run. Continue anyway if someone else has already signed the revision, because that signer
		// either passed the check or overrode it with --allow-unreadable.
		allowed = allowed || len(r.proof.Signatures) > 0
	}

	for _, o := range obstacles {
		env.Term.Warn("this policy requires pim-ssh %s: %s", release, o.what)
		env.Term.Info("  next: %s", o.next)
	}
	if len(obstacles) > 0 && !allowed {
		return cli.Denied("take the next steps above, or leave out the new features; to sign anyway, add --allow-unreadable",
			"revision %d requires pim-ssh %s or later, and an older host would start no new grants", r.doc.Revision, release)
	}
	env.Term.Info("from revision %d on, the policy permanently requires pim-ssh %s or later; users with an older "+
		"client must upgrade it", r.doc.Revision, release)
	return nil
}

// obstacles queries the brokers for reasons why some hosts or brokers cannot read a policy version.
func (j joined) obstacles(ctx context.Context, version int) ([]obstacle, error) {
	switch {
	case j.c == nil:
		return nil, errors.New("you have not joined the deployment on this computer")
	case !j.online:
		return nil, errors.New("no broker answered")
	case !j.c.Oversees():
		return nil, fmt.Errorf("%s is not a steward, operator or auditor", j.c.Person())
	}

	seen, err := hostview.List(ctx, j.c)
	if err != nil {
		return nil, err
	}
	brokers, err := j.c.API(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := brokers.Cluster(ctx)
	if err != nil {
		return append(hostObstacles(seen, version), obstacle{
			"the brokers did not report which rules they support: " + err.Error(),
			"ask an operator to check pim-ssh cluster status"}), nil
	}
	return append(brokerObstacles(cluster, policy.RulesFor(version)), hostObstacles(seen, version)...), nil
}

// brokerObstacles returns the reasons why the broker cluster is not ready for a given "rules" version, which is the
// feature level that all its brokers run at. Either some broker's software is too old, or an operator has not yet
// switched the cluster to that version.
//
// It is safe to skip unreachable brokers: after the switch, a broker that is too old cannot take part in the cluster.
func brokerObstacles(cluster api.Cluster, rules int) []obstacle {
	var old []string
	for _, b := range cluster.Brokers {
		if b.Reachable && b.Rules < rules {
			old = append(old, fmt.Sprintf("%s (%s)", b.Name, b.Version))
		}
	}

	var found []obstacle
	if len(old) > 0 {
		found = append(found, obstacle{text.Count(len(old), "broker") + " cannot read it: " + JoinNames(old),
			"upgrade pim-ssh-broker on those brokers"})
	}
	if cluster.Rules < rules {
		found = append(found, obstacle{"the cluster still runs in the mode of an older release",
			fmt.Sprintf("ask an operator to finish the upgrade with: pim-ssh cluster rules %d", rules)})
	}
	return found
}

func hostObstacles(seen []hostview.Host, version int) []obstacle {
	var old, silent []string
	for _, host := range seen {
		switch {
		case host.PolicyVersion == 0:
			silent = append(silent, string(host.Name))
		case host.PolicyVersion < version:
			old = append(old, fmt.Sprintf("%s (%s)", host.Name, host.Version))
		}
	}

	var found []obstacle
	if len(old) > 0 {
		found = append(found, obstacle{text.Count(len(old), "host") + " cannot read it: " + JoinNames(old),
			"upgrade pim-ssh-host on those hosts; pim-ssh host list shows each host's version"})
	}
	// Every supported release reads pins, so a silent host must not hold up the removal of an operator.
	if len(silent) > 0 && version > pinsVersion {
		found = append(found, obstacle{"cannot tell whether " + text.Count(len(silent), "host") +
			" can read it: " + JoinNames(silent), "reconnect those hosts (run pim-hostd doctor there); for a machine that no " +
			"longer exists, run: pim-ssh host remove HOST"})
	}
	return found
}

// JoinNames joins names with commas. After MaxNamesPerLine names, it only counts the rest.
func JoinNames(names []string) string {
	if len(names) <= MaxNamesPerLine {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:MaxNamesPerLine], ", "), len(names)-MaxNamesPerLine)
}
