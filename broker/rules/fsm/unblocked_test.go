package fsm

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestThreat_SSOSessionsFromBeforeUnblockStayInvalid(t *testing.T) {
	dep := newDirectory(t, nil)
	loggedIn := dep.now
	dead := []user{dep.join("zoe", "dba")}
	dep.now += 100
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false))
	dep.now += 100
	dead = append(dead, dep.join("zoe", "dba"), dep.logInAs("renamed@corp", "id-zoe", "desk", "dba"))
	other := dep.join("max", "dba")
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", true))
	dep.reload()
	dep.now++
	// A new token from the old browser session: https://github.com/eduvpn/vpn-user-portal/issues/99
	dead = append(dead, dep.userWith("zoe@corp", "thief", "nonce", brokertest.Claims{"aud": "pim-ssh", "sub": "id-zoe",
		"name": "zoe", "groups": []string{"dba"}, "auth_time": int64(loggedIn)}))
	// The user must be able to log in again: https://github.com/stacks-archive/gaia/issues/463
	dep.accept(dep.join("zoe", "dba").requests())
	dep.accept(other.requests())
	for _, session := range dead {
		dep.refuseWith("sign-in-before-unblock", session.requests())
	}

	before := dep.state.Digest()
	clear(dep.state.unblockedAt)
	if dep.state.Digest() == before {
		t.Error("the digest does not cover the unblock")
	}
}

func TestCIJobTokensFromBeforeUnblockStayInvalid(t *testing.T) {
	for _, subject := range []string{"", "repo:42"} {
		dep := newDirectory(t, nil)
		old := dep.startJob("job 1")
		dep.accept(dep.signSubjectBlock("dave", "deploy", subject, false))
		dep.accept(dep.signSubjectBlock("dave", "deploy", subject, true))
		dep.now++
		dep.refuseWith("subject-token-before-unblock", old.requests())
		dep.accept(dep.startJob("job 2").requests())
	}
}

func TestFormerPoolHostCanRejoinAfterItsPoolIsUnblocked(t *testing.T) {
	dep, cloud := newCloudPool(t)
	token := dep.sign(dep.draftCloudToken(cloud, nil), key("vm"))
	unused := dep.sign(dep.draftCloudToken(cloud, nil), key("vm"))
	dep.accept(dep.signEnrolmentWith("web-i-1", "vm", token), fromPool)
	dep.dropSilent("web-i-1")
	dep.accept(dep.signSubjectBlock("dave", "web-vm", "", false))
	dep.wantCode("subject-blocked", dep.signEnrolmentWith("web-i-1", "vm", token), fromPool)
	dep.accept(dep.signSubjectBlock("dave", "web-vm", "", true))
	dep.wantCode("subject-token-before-unblock", dep.signEnrolmentWith("web-i-1", "thief", unused), fromPool)
	dep.accept(dep.signEnrolmentWith("web-i-1", "vm", token), fromPool)
}

// A user who was disabled before the upgrade: https://github.com/apache/superset/pull/40695
func TestUnblockingAUserInvalidatesTheirOlderSSOSessions(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	dep.accept(dep.signRevision(addDirectory))
	dep.listKeys("k1")
	zoe := dep.join("zoe", "dba")
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false))
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", true))
	dep.accept(zoe.requests())
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false))
	dep.accept(dep.signRulesRaise("dave", 7))
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", true))
	dep.refuseWith("sign-in-before-unblock", zoe.requests())
}

func TestUnblockingUnderFastClockDoesNotLockUserOutAfterRestore(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	dep.now = dep.now.Add(statement.Day)
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false))
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", true))
	dep.now = dep.now.Add(60 - statement.Day)
	dep.accept(dep.signRestore("dave", func(*statement.Restore) {}))
	dep.now++
	dep.refuseWith("sign-in-before-unblock", zoe.requests())
	dep.accept(dep.join("zoe", "dba").requests())
}
