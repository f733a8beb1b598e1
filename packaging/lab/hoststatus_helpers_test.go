//go:build lab && slow

package lab

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// listedHost is the output of `pim-ssh host show -o json`.
type listedHost struct {
	Fresh    bool     `json:"fresh"`
	Mode     string   `json:"mode"`
	Version  string   `json:"version"`
	Ready    *bool    `json:"ready"`
	Count    int      `json:"finding_count"`
	Findings []string `json:"findings"`
}

func (s *hostLab) shown(t testing.TB, user, host string) listedHost {
	t.Helper()
	var h listedHost
	r := s.As(t, user, "pim-ssh", "host", "show", host, "-o", "json").Want(t, 0)
	if err := json.Unmarshal([]byte(r.Out), &h); err != nil {
		t.Fatalf("cannot parse the output of host show: %v\n%s", err, r.Out)
	}
	return h
}

// hostStatus checks that a host reports its mode and doctor's findings whenever they change. Operators see all of that,
// and other users only whether the host is connected. It also checks doctor's own output in observe mode.
func (l fullLab) hostStatus(t *testing.T) {
	s := &hostLab{Lab: l.Lab}
	is := func(what string, holds func(listedHost) bool) {
		t.Helper()
		wait.Within(t, what, timeout, func() bool { return holds(s.shown(t, "dave", "db1")) })
	}
	is("ready and enforcing", func(h listedHost) bool {
		return h.Fresh && h.Mode == "enforcing" && h.Version != "" && h.Ready != nil && *h.Ready
	})
	listed := regexp.MustCompile(`(?m)^db1 .*fresh +enforcing .* ready *$`)
	if got := s.As(t, "dave", "pim-ssh", "host", "list").Want(t, 0).Out; !listed.MatchString(got) {
		t.Errorf("host list says\n%s", got)
	}
	if got := s.shown(t, "alice", "db1"); !got.Fresh || got.Mode != "" || got.Ready != nil {
		t.Errorf("alice sees %+v", got)
	}
	h := readBypasses(t)["pam-doas-without-account"]
	s.setUpBypass(t, "db1", h, "").Want(t, 0)
	is("a finding, by its id", func(got listedHost) bool {
		return got.Count == 1 && len(got.Findings) == 1 &&
			strings.HasPrefix(got.Findings[0], h.finds+": /etc/pam.d/doas")
	})
	if got := s.As(t, "dave", "pim-ssh", "host", "show", "db1").Want(t, 0); !strings.Contains(got.Out, "1 finding") ||
		!strings.Contains(got.Out, h.finds) || !strings.Contains(got.Err, "pim-hostd doctor") {
		t.Errorf("host show says\n%s%s", got.Out, got.Err)
	}
	s.removeBypass(t, "db1", h)
	s.root(t, "db1", `pim-hostd observe && echo "sudoers: files sss" >>/etc/nsswitch.conf`).Want(t, 0)
	is("observing, with what enforce would refuse", func(got listedHost) bool {
		return got.Mode == "observing" && !*got.Ready &&
			strings.Contains(strings.Join(got.Findings, "\n"), "enforce would refuse: ")
	})
	s.root(t, "db1", "sed -i '/^sudoers: files sss$/d' /etc/nsswitch.conf").Want(t, 0)
	is("observing and ready again", func(got listedHost) bool {
		return got.Mode == "observing" && got.Ready != nil && *got.Ready
	})
	doctor := s.root(t, "db1", "pim-hostd doctor").Want(t, 0).Out
	if !strings.HasPrefix(doctor, "db1: observing, ") || !strings.HasSuffix(doctor, "\nno problems found\n") {
		t.Errorf("it says\n%s", doctor)
	}
	s.root(t, "db1", "pim-hostd enforce").Want(t, 0)
}
