package evidence

import (
	"encoding/pem"
	"fmt"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// signatureType is the PEM block type of the signatures that ssh-keygen -Y reads.
const signatureType = "SSH SIGNATURE"

func armour(signature []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: signatureType, Bytes: signature})
}

// looseFiles generates the files for checking signatures with ssh-keygen: each signed message, its signatures, and
// allowed_signers. The writer stores them, and the verifier generates them again to compare.
type looseFiles struct {
	chain   policy.Chain // includes the identity providers' keys
	put     func(name string, data []byte)
	signers map[string]bool // the lines of allowed_signers
}

func newLooseFiles(chain policy.Chain, put func(name string, data []byte)) *looseFiles {
	l := &looseFiles{chain: chain, put: put, signers: map[string]bool{}}
	for revision := uint64(1); revision <= chain.Ref().Revision; revision++ {
		p := chain.Proof(revision)
		l.putProof(policyName(revision), p)
		// Cannot fail, because the policy chain has already verified this revision.
		signers, _ := statement.OpenPayload(statement.KindPolicy, p)
		authority := chain.Until(max(revision-1, 1)).Current()
		for _, signer := range signers {
			if person, listed := authority.KeyOwner(signer.Key); listed {
				l.allow(string(person), signer.Key)
			} else if name, listed := authority.Breakglass.Custodian(signer.Key); listed {
				l.allow("custodian:"+string(name), signer.Key)
			}
		}
	}
	return l
}

func (l *looseFiles) putProof(name string, p statement.Proof) {
	l.put(name+".json", p.Payload)
	for i, signature := range p.Signatures {
		l.put(signatureFile(name, i+1), armour(signature))
	}
}

func (l *looseFiles) allow(principal string, key statement.Key) {
	l.signers[fmt.Sprintf("%s namespaces=\"*@pim-ssh\" %s\n", principal, key)] = true
}

// add generates the files for an event's message, if it has a validly signed one. A host's key is added to
// allowed_signers only from its enrolment.
func (l *looseFiles) add(e event.Event) {
	p, has := event.ProofOf(e)
	if !has {
		return
	}
	o, err := statement.Open(p)
	if err != nil {
		return
	}

	head := o.Body.Header()
	l.putProof(fmt.Sprintf("statements/%d.%s", e.Head().Index, head.Kind), p)
	if head.Kind == statement.KindEnrolment {
		for _, signer := range o.Signers {
			l.allow("host:"+string(head.Host), signer.Key)
		}
	} else if head.Person != "" {
		l.addSigner(o)
	}
}

func (l *looseFiles) addRemoval(n int, p statement.Proof) {
	l.putProof(removalName(n), p)
	if o, err := statement.Open(p); err == nil {
		l.addSigner(o)
	}
}

func (l *looseFiles) addSigner(o statement.Opened) {
	if _, err := identify(l.chain, o); err == nil {
		l.allow(string(o.Body.Header().Person), o.Signers[0].Key)
	}
}

// close adds the auditor's keys from the policy to allowed_signers, so that the manifest's signature can be checked
// too. It then writes that file.
func (l *looseFiles) close(manifest statement.Head) {
	for _, key := range l.chain.Current().People[manifest.Person].Keys {
		l.allow(string(manifest.Person), key)
	}
	l.put(fileSigners, []byte(strings.Join(lists.SortedKeys(l.signers), "")))
}

// identify checks that the user whom a message names signed it. It returns the policy as it applied to them.
func identify(c policy.Chain, o statement.Opened) (policy.Chain, error) {
	return hostverify.Trust{Chain: c}.VerifyPerson(o, nil)
}

// signedBy makes the manifest look like an ordinary signed message, so that the identify function can check who signed
// it.
func signedBy(head statement.Head, signers []statement.Signer) statement.Opened {
	return statement.Opened{Body: statement.Session{Head: head}, Signers: signers}
}
