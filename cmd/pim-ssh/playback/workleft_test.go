package playback

import (
	"slices"
	"testing"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/verdict"
)

// The web page folds a long list of remarks away, but always shows the verdict's notes.
func TestWarningAboutProcessesLeftRunningDoesNotFailVerification(t *testing.T) {
	show, _ := newPageShow(Excerpt{})
	show.options.question.ID = "g-7k2mq"
	remark := accesscheck.Remark{Kind: accesscheck.WorkLeft, Host: "db1", Text: "db1 reports: a session ran docker"}
	if err := show.note(&accesscheck.Access{ID: "g-7k2mq"}, remark); err != nil {
		t.Fatal(err)
	}
	if v := show.finalVerdict(); v.State != verdict.Verified || v.Err != nil || !slices.Contains(v.Notes, "note: "+remark.Text) {
		t.Errorf("got %+v", v)
	}
}
