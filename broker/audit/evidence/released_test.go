package evidence

import (
	"testing"
	"testing/fstest"
)

// Each release may word the README differently, so a verifier must never compare it with its own.
func TestAFolderWithAnEarlierReleasesReadmeVerifies(t *testing.T) {
	s := newStory(t)
	files := s.folder()
	files[fileReadme] = &fstest.MapFile{Data: []byte("This folder is evidence from pim-ssh. This text is only for reading.\n")}
	s.signAgain(files, "frank", s.Chain.Ref())
	if f, err := Open(files, s.Chain.Deployment()); err != nil || !f.Verdict().Sound {
		t.Errorf("the folder does not verify: %v", err)
	}
}
