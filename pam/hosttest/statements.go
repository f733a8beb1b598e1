package hosttest

import (
	"crypto"
	"encoding/json/v2"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// NextRevision returns the deployment's next revision, changed by edit and signed by dave.
func NextRevision(d *brokertest.Deployment, edit func(*policy.Document)) policy.Chain {
	doc := d.Chain.Next(*d.Chain.Current(), brokertest.Now()+90*24*3600)
	edit(&doc)
	chain, err := d.Chain.Advance(d.SignPolicy(doc, "dave"))
	if err != nil {
		d.T.Fatal(err)
	}
	return chain
}

// AddRoles adds two variants of db-admin: db-strict needs recent contact with a broker, and db-login has no sudo.
func AddRoles(doc *policy.Document) {
	strict := doc.Roles["db-admin"]
	strict.Offline = policy.Offline{Mode: policy.OfflineStrict}
	login := doc.Roles["db-admin"]
	login.Sudo = nil
	doc.Roles["db-strict"] = strict
	doc.Roles["db-login"] = login
}

// DBAdminGrant returns a function that builds the proof of a ten-minute db-admin grant, approved by bob.
func DBAdminGrant(p statement.Person, host statement.HostName) func(*brokertest.Deployment) broker.Dossier {
	return func(d *brokertest.Deployment) broker.Dossier {
		return d.Dossier(p, "db-admin", host, 600, d.Keys[p], "bob")
	}
}

// StrictGrant returns the proof of a ten-minute db-strict grant for alice.
func StrictGrant(d *brokertest.Deployment) broker.Dossier {
	return d.Dossier("alice", "db-strict", "db1", 600, d.Keys["alice"], "bob")
}

// SignRestore returns dave's signed message that the brokers were restored from an audit log of 200 events.
func SignRestore(d *brokertest.Deployment, edit func(*statement.Restore)) statement.Proof {
	body := statement.Restore{Head: d.Head(statement.KindRestore, "dave"), Epoch: 1, Size: 200,
		Root: NewAuditLog(d.T, 200, Unchanged).Head.Root, Why: "all disks burnt"}
	if edit != nil {
		edit(&body)
	}
	return d.Sign(body, body.Person)
}

// GrantAfterRestore returns alice's grant, requested and approved a moment after everything signed so far.
func GrantAfterRestore(deployment *brokertest.Deployment) broker.Dossier {
	d := broker.Dossier{Request: deployment.SignRequest("alice", "db-strict", "db1", 600, deployment.Keys["alice"],
		func(r *statement.Request) {
			r.Created += 2
			r.NotAfter += 2
		})}
	d.Decisions = []statement.Proof{deployment.Approve("bob", d.Request, func(d *statement.Decision) {
		d.Created += 2
		d.NotAfter += 2
	})}
	return d
}

// SignRemoval returns dave's signed message that removes the host db1 with the given identity key.
func SignRemoval(machine crypto.Signer, d *brokertest.Deployment, edit func(*statement.Removal)) statement.Proof {
	d.T.Helper()
	identity, err := storage.PublicKey(machine)
	if err != nil {
		d.T.Fatal(err)
	}
	body := statement.Removal{Head: d.Head(statement.KindRemoval, "dave"), Name: "db1", Identity: identity,
		Why: "INC-50 its disk was stolen"}
	if edit != nil {
		edit(&body)
	}
	return d.Sign(body, body.Person)
}

// Encode returns a value as JSON.
func Encode(t testing.TB, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
