package enforce

import (
	"context"
	"os"
	"slices"
)

// Findings returns all ways past the plan on this host, as sshd's and sudo's own parsers see it. It changes nothing. A
// file that cannot be read is a finding too. The caller must hold Lock, or it may see half-finished changes.
func Findings(ctx context.Context, p Plan) []*Problem {
	text, err := os.ReadFile(passwdFile)
	if err != nil {
		return unread(passwdFile, err)
	}
	passwd := string(text)
	p = p.withAliases(passwd).withoutTakenAccount(passwd)
	var refused []*Problem
	if Enforcing() {
		p, refused = p.withoutRefusedExemptions()
	}
	servers, lent, found := p.readSSHDConfigs(ctx)
	p.CAFileShared = lent
	found = slices.Concat(refused, found, verifySudoers(), verifySudoSources(), verifyPAM(), p.verifyWritten(),
		verifyGrantFiles(), p.verifySchedulers(passwd), verifyOwners(),
		p.verifySSHDAnswers(ctx, servers, passwd), p.verifySudoRules(ctx), p.verifyBreakglass(ctx, servers, passwd))
	for _, finding := range found {
		finding.Accepted = p.Accepts(finding.Kind, finding.ID, finding.Where)
	}
	return found
}

// Accepts reports whether host.yaml accepts a finding, and may.
func (p Plan) Accepts(kind Kind, id, where string) bool {
	return MayAccept(kind, id, where) && slices.Contains(p.Accept, id+" "+where)
}

// remaining returns the findings after an enforcement that nobody accepted. They are an error for the first
// enforcement, which somebody watches. Later ones run from the agent, and only wrong files of ours are errors.
func remaining(ctx context.Context, p Plan, first bool) (left []*Problem, err error) {
	left = slices.DeleteFunc(Findings(ctx, p), func(finding *Problem) bool { return finding.Accepted })
	for _, finding := range left {
		if first || finding.Kind == Written || finding.Kind == Mended {
			return left, finding
		}
	}
	return left, nil
}

// Advice returns findings that are no way past the plan but should be repaired: sudo Defaults that turn an allowed
// command into another, secrets that others can read, and accounts that linger.
func Advice(ctx context.Context, p Plan) []*Problem {
	found := append(verifySecrets(), p.verifyLinger()...)
	all, err := allSudoers(ctx)
	if err != nil {
		return found // Findings reports the error
	}
	return append(verifyDefaults(all), found...)
}

const passwdFile = "/etc/passwd"
