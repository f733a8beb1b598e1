package report

import (
	"slices"

	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/storage"
)

// reportedPrivileges is the saved content of the last report about privileges that exist without a grant. The Since map
// gives, for each privilege, the earliest time at which it is known to have existed.
type reportedPrivileges struct {
	Reported []string                  `json:"told"` // the reported privileges, without their times
	At       statement.Time            `json:"at"`   // when the privileges were last reported; 0 if they never were
	Since    map[string]statement.Time `json:"since"`
}

func loadStanding(s *storage.AgentDir) (last reportedPrivileges) {
	err := s.ReadJSON(&last, storage.StandingPrivilegesFile)
	if err != nil || last.Since == nil {
		return reportedPrivileges{Since: map[string]statement.Time{}} // with an empty state, all privileges are reported again
	}
	return last
}

// reportStanding reports the standing privileges that a scan found, if they changed or the last report is a day old.
func (w *leftoverWatcher) reportStanding(found privileges.Scan) {
	now := w.Clock.Now()
	var texts, items []string
	since := map[string]statement.Time{}
	for _, item := range append(w.Accepted(), found.Standing...) {
		text := item.String()
		texts = append(texts, text)
		since[text] = w.standing.Since[text]
		if since[text] == 0 {
			since[text] = now
		}
		if item.Since.IsZero() {
			item.Since = since[text].Std()
			item.Seen = true
		}
		items = append(items, item.Item())
	}
	var unknown []string
	addUnknown := func(subject, why string) {
		texts = append(texts, why)
		unknown = append(unknown, hostprivileges.Privilege{Kind: hostprivileges.KindUnknown, Subject: subject, Detail: why}.Item())
	}
	if why := found.Snapshot.Stopped(); why != "" {
		addUnknown("files", why)
	}
	for _, why := range found.Failed {
		addUnknown("inventory", why)
	}

	if slices.Equal(texts, w.standing.Reported) && w.standing.At != 0 && now < w.standing.At.Add(statement.Day) &&
		now >= w.standing.At {
		return
	}

	if len(unknown)+len(items) > statement.MaxItems {
		items = hostprivileges.WorstFirst(items)
	}
	items = append(unknown, items...) // first, so that they are never cut
	w.out.Put(statement.Report{What: statement.HostPrivileges, Service: "pim-hostd", At: now,
		Items: limitItems(items)})
	w.out.Flush()
	w.Log.Info("reported the standing privileges", "items", len(items))

	w.standing = reportedPrivileges{Reported: texts, At: now, Since: since}
	if err := w.AgentDir.PutJSON(w.standing, storage.StandingPrivilegesFile); err != nil {
		w.Log.Error("cannot save the reported standing privileges; they are reported again after a restart", "error", err)
	}
}
