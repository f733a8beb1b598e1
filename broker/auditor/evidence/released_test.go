package evidence

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
)

// Each release may word the README differently, so a verifier must never compare it with its own.
func TestEvidenceFolderWithOlderReadmeStillVerifies(t *testing.T) {
	s := newStory(t)
	files := s.folder()
	files[fileReadme] = &fstest.MapFile{Data: []byte("This folder is evidence from pim-ssh. This text is only for reading.\n")}
	s.signAgain(files, "frank", s.Chain.Ref())
	if f, err := Open(files, s.Chain.Deployment()); err != nil || !f.Verdict().Sound {
		t.Errorf("the folder does not verify: %v", err)
	}
}

// Up to 0.4.0, a folder lacked the block or restore that had revoked a grant.
func TestOnlyOldEvidenceFormatMayOmitCauseOfRevocation(t *testing.T) {
	s := newStory(t)
	s.Events[atReturn] = &event.GrantRevoked{Header: s.Events[atReturn].Head(), Grant: s.grant.ID, Person: "dave",
		Why: broker.Reason{Text: "blocked"}}
	if dir, v := s.write(); v.Sound || formatOf(dir) != currentFormat {
		t.Errorf("a new folder has format %d:\n%s", formatOf(dir), textOf(v))
	}
	files := s.folder()
	s.signAgain(files, "frank", s.Chain.Ref()) // in the second format
	v := must(Open(files, s.Chain.Deployment())).Verdict()
	if !v.Sound || !strings.Contains(textOf(v), "(unverified) that it was revoked") {
		t.Errorf("an earlier folder:\n%s", textOf(v))
	}
}

// A restore names its rules, and is in the evidence of each grant that it revoked.
func TestEvidenceFromNewerReleaseIsUnsupportedNotDamaged(t *testing.T) {
	s := newStory(t)
	s.Add(&event.EpochBegun{Epoch: 1, Rules: event.Rules + 1, Person: "dave", Proof: s.Chain.Proofs()[0]})
	s.causes = s.Events[len(s.Events)-1:]
	_, err := s.writeTo(filepath.Join(t.TempDir(), "newer"), s.signer("frank")) // it verifies what it wrote
	if !errors.Is(err, event.ErrUnknownVersion) || errors.As(err, new(*Damage)) {
		t.Errorf("got %v", err)
	}
}
