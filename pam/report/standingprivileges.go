package report

import (
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/spool"
)

// standingList is the last report about privileges that exist without a grant, and since when each is known. The list
// is reported again when it changes, and once a day.
type standingList struct {
	last reportedPrivileges
}

type reportedPrivileges struct {
	Reported []string                  `json:"told"` // items, without times
	At       statement.Time            `json:"at"`   // 0: never
	Since    map[string]statement.Time `json:"since"`
}

func loadStanding(c ResidueConfig) (l standingList) {
	data, err := c.Spool.Read(spool.StandingPrivilegesFile)
	if err == nil {
		err = statement.DecodeStrict(data, &l.last)
	}
	if err != nil || l.last.Since == nil {
		l.last = reportedPrivileges{Since: map[string]statement.Time{}} // everything is reported again
	}
	return l
}

// report reports the standing privileges that a look found, if they changed or the last report is a day old.
func (l *standingList) report(c ResidueConfig, found privileges.Look) {
	now := c.Clock.Now()
	var texts, items []string
	since := map[string]statement.Time{}
	for _, item := range append(c.Accepted(), found.Standing...) {
		text := item.Text()
		texts = append(texts, text)
		if since[text] = l.last.Since[text]; since[text] == 0 {
			since[text] = now
		}
		items = append(items, withDates(item, since[text]))
	}
	for _, why := range found.Failed {
		texts, items = append(texts, why), append(items, "unknown: inventory: "+privileges.Printable(why))
	}
	if slices.Equal(texts, l.last.Reported) && l.last.At != 0 && now < l.last.At.Add(statement.Day) &&
		now >= l.last.At {
		return
	}
	c.Reports.Put(statement.Report{What: statement.HostPrivileges, Service: "pim-hostd", At: now,
		Items: LimitItems(items)})
	c.Reports.WriteQueued()
	c.Log.Info("told what is privileged here without a grant", "items", len(items))
	l.last = reportedPrivileges{Reported: texts, At: now, Since: since}
	c.Spool.Lock()
	defer c.Spool.Unlock()
	if err := c.Spool.PutJSON(l.last, spool.StandingPrivilegesFile); err != nil {
		c.Log.Error("told again after a restart", "error", err)
	}
}

// withDates adds since when the item exists (the last change of its file, or else the first look that found it) and
// when it was last used. If the text is too long, the part before the dates is cut.
func withDates(item privileges.StandingPrivilege, seen statement.Time) string {
	dates := "; seen since " + seen.Std().UTC().Format(time.DateOnly)
	if !item.Since.IsZero() {
		dates = "; since " + item.Since.UTC().Format(time.DateOnly)
	}
	if !item.Used.IsZero() {
		dates += "; used " + item.Used.UTC().Format(time.DateOnly)
	}
	return text.Shorten(item.Text(), statement.MaxItem-len(dates)) + dates
}
