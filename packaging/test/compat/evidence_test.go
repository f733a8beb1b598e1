//go:build root && slow

package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// verifyEvidence writes an evidence folder, and checks that it proves grants from before and after the upgrade.
func (l *usedDeployment) verifyEvidence(b build) {
	l.t.Helper()
	l.wantEvidence(b, l.writeEvidence(b, "evidence"), "open", "revoked", "returned", "removed", "after the restore")
}

// evidence is an evidence folder in the auditor's home directory, with the ID of its deployment.
type evidence struct {
	folder, deployment string
	checkpoints        int // how many brokers have signed a checkpoint that covers all of its events
}

// writeEvidence has the auditor write an evidence folder about the last day.
func (l *usedDeployment) writeEvidence(b build, folder string) evidence {
	l.t.Helper()
	written := l.readJSON(b, "frank", "audit", "evidence", "--since", "1d", "--out", folder)[0].(map[string]any)
	return evidence{folder, written["deployment"].(string), len(written["brokers"].([]any))}
}

// writeReleasedEvidence writes an evidence folder with a released version, and retries until the folder has checkpoints
// from a majority of the brokers. Release 0.3.0 waits for only one broker to sign the newest events. This build waits for
// a majority, so its tests call writeEvidence and get no second try.
func (l *usedDeployment) writeReleasedEvidence(old build, folder string) (e evidence) {
	l.t.Helper()
	waitFor(l.t, "a majority of the brokers has signed the events in "+folder, func() bool {
		must(l.t, os.RemoveAll(l.users["frank"].file(folder)))
		e = l.writeEvidence(old, folder)
		return 2*e.checkpoints > len(brokerNames)
	})
	return e
}

// wantEvidence checks that an evidence folder proves the named grants.
func (l *usedDeployment) wantEvidence(b build, e evidence, grants ...string) {
	l.t.Helper()
	text, problems, _ := l.users["frank"].run(b, "audit", "evidence", "verify", e.folder, "--deployment", e.deployment)
	for _, what := range grants {
		_, told, _ := strings.Cut(text, "\ng-"+l.stems[what]+"\n")
		told, _, _ = strings.Cut(told, "\n\n")
		if !strings.Contains(told, "of the policy proves the grant") {
			l.t.Errorf("the evidence does not prove %s:\n%s%s", what, text, problems)
		}
	}
}

// verifyReleasedEvidence checks that this build gives an evidence folder the same verdict as the release that wrote it.
func (l *usedDeployment) verifyReleasedEvidence(old, today build, e evidence) {
	l.t.Helper()
	l.wantEvidence(today, e, "open", "revoked", "returned", "removed", "by label")
	verdict := func(b build) answers {
		judged := l.readJSON(b, "frank", "audit", "evidence", "verify", e.folder, "--deployment", e.deployment)
		// 0.4.0 wrongly expects reports from a host that was removed just before the grant.
		return answers{e.folder: withoutFinding(judged, "gone", l.stems["by label"])}
	}
	verdict(today).wantAll(l.t, verdict(old), "evidence of "+l.release.version)
}

// withoutFinding removes, at any depth, the findings and reasons that are about one host under one grant.
func withoutFinding(list []any, host, grant string) []any {
	var prune func(any)
	prune = func(value any) {
		object, _ := value.(map[string]any)
		for name, field := range object {
			if inner, isList := field.([]any); isList {
				object[name] = withoutFinding(inner, host, grant)
			}
			prune(field)
		}
	}
	return slices.DeleteFunc(list, func(entry any) bool {
		prune(entry)
		object, _ := entry.(map[string]any)
		text, _ := object["text"].(string)
		return strings.HasPrefix(text, host+" ") && strings.Contains(text, grant)
	})
}

// wantPreviousVerifies has the previous release verify a folder that this build wrote.
func (l *usedDeployment) wantPreviousVerifies(e evidence) {
	l.t.Helper()
	out, talk, code := l.users["frank"].run(previous.build(l.t), "audit", "evidence", "verify", e.folder, "--deployment", e.deployment)

	// A host can miss a grant of a few seconds while the brokers restart. Two minutes later, that counts as a fault.
	isIntact := code == 0 || (strings.Contains(talk, "incomplete: the folder is unchanged") &&
		strings.Count(out, "FAULT: ") == strings.Count(out, "FAULT: web1 has not reported since"))
	if !isIntact {
		l.t.Errorf("the released version on %s: exit %d\n%s%s", e.folder, code, out, talk)
	}
}

// wantNoFailedGrant checks the verdicts of audit grants. Grants that are still open are incomplete, but none has failed.
func (l *usedDeployment) wantNoFailedGrant(b build, when string) {
	l.t.Helper()
	verdicts := map[string]map[string]any{}
	for _, line := range l.readJSON(b, "frank", "audit", "grants", "--since", "1d") {
		grant := line.(map[string]any)
		verdict, _ := grant["verdict"].(map[string]any)
		if state := verdict["state"]; state != "verified" && state != "incomplete" {
			l.t.Errorf("%s: want the verdict verified or incomplete, got %v", when, grant)
		}
		verdicts[fmt.Sprint(grant["id"])] = verdict
	}
	for _, what := range []string{"open", "void", "revoked", "returned", "removed"} {
		if verdicts["g-"+l.stems[what]] == nil {
			l.t.Errorf("%s: audit grants lacks the grant %q", when, what)
		}
	}
	if verdict := verdicts["g-"+l.stems["revoked"]]; verdict["state"] != "verified" {
		l.t.Errorf("%s: the released host confirmed the revocation, so want the verdict verified, got %v", when, verdict)
	}
}
