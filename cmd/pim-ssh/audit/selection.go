package audit

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Selection is the events of a time, or of one person. Each is proved to be under a broker's signed checkpoint. None is
// decided again: that needs the whole record.
type Selection struct {
	Since, Until statement.Time // Until is not included; zero: no limit
	Person       statement.Person

	Record tiles.Reader
	chain  policy.Chain
	// eventsOf is the brokers' index of Person. Without it, all events of the time are read.
	eventsOf func(from uint64) ([]uint64, error)
}

// Open finds the record: the longest of the brokers', or a copy in dir.
func (s *Selection) Open(ctx context.Context, env *cli.Env, dir string) (*cli.Connection, error) {
	c, all, err := openRecords(ctx, env, dir)
	if err == nil && dir == "" {
		err = AwaitNewest(ctx, c, all)
	}
	if err != nil {
		return nil, err
	}
	r := longest(all)
	if r.Err != nil {
		return nil, cli.Invalid("pim-ssh audit verify", "the record of %s: %v", r.Name, r.Err)
	}
	s.Record, s.chain = tiles.Reader{Source: r.Source, Head: r.Signed.LogHead}, c.Chain()
	if s.Person != "" && !wasListed(c.Chain(), s.Person) {
		return nil, cli.Missing("pim-ssh policy show", "no revision of the policy has a person %s", s.Person)
	}
	if s.Person == "" || dir != "" {
		return c, nil
	}
	brokers, err := c.API(ctx)
	s.eventsOf = func(from uint64) ([]uint64, error) { return brokers.EventsOf(ctx, s.Person, from) }
	return c, err
}

func wasListed(chain policy.Chain, person statement.Person) bool {
	for revision := chain.Ref().Revision; revision > 0; revision-- {
		if doc, _ := chain.At(revision); len(doc.People[person].Keys) > 0 || doc.Machines[person].Issuer != "" ||
			person.FromDirectory() && len(doc.Issuers) > 0 {
			return true
		}
	}
	return false
}

// Each calls take for each event in order, until it returns an error. No policy lists the people of a directory, so only
// the record can tell that such a name is mistyped.
func (s *Selection) Each(take func(event.Event, summary.Event) error) error {
	found := false
	err := s.each(func(e event.Event, row summary.Event) error {
		found = true
		return take(e, row)
	})
	if err != nil || found || !s.Person.FromDirectory() {
		return err
	}
	if s.Since != 0 || s.Until != 0 {
		always := *s
		always.Since, always.Until = 0, 0
		return always.Each(func(event.Event, summary.Event) error { return nil })
	}
	return cli.Missing("pim-ssh audit list", "the record has no event by or about %s", s.Person)
}

func (s *Selection) each(take func(event.Event, summary.Event) error) error {
	var adopted uint64 // the latest revision among the events that were read
	policyFor := func(named uint64) *policy.Document {
		if doc, known := s.chain.At(max(named, adopted)); known {
			return doc
		}
		return s.chain.Current()
	}
	filed := map[broker.RequestID]summary.Event{}
	var granted grantHosts
	return s.eachIndex(func(index uint64) error {
		e, err := s.event(index)
		if err != nil {
			return err
		}
		if revised, is := e.(*event.PolicyAdopted); is {
			adopted = revised.Revision
		}
		row := summary.Of(e).WithSignIn(summary.SignInOf(e, policyFor))
		if row.Kind == "RequestFiled" {
			filed[row.Request] = summary.Event{Person: row.Person, Role: row.Role, Hosts: row.Hosts, Labels: row.Labels}
		}
		if granted.observe(e); granted.isForeign(e, row.Request) {
			row = row.WithoutGrant()
		}
		row = row.WithRequest(filed[row.Request])
		if s.Person != "" && s.eventsOf == nil && !slices.Contains(row.People(), s.Person) {
			return nil
		}
		return take(e, row)
	})
}

func (s *Selection) eachIndex(take func(uint64) error) error {
	next, errFirst := s.firstAt(s.Since, 0)
	end, err := s.firstAt(s.Until, s.Record.Head.Size)
	var page []uint64
	for err = cmp.Or(errFirst, err); err == nil && next < end; next++ {
		if s.eventsOf != nil {
			if len(page) == 0 {
				page, err = s.eventsOf(next)
			}
			if len(page) == 0 || page[0] >= end {
				break
			}
			next, page = max(next, page[0]), page[1:]
		}
		err = take(next)
	}
	return err
}

// firstAt returns the index of the first event at or after a time, and without a time the index given.
func (s *Selection) firstAt(at statement.Time, without uint64) (index uint64, err error) {
	if at == 0 {
		return without, nil
	}
	index = uint64(sort.Search(int(s.Record.Head.Size), func(i int) bool {
		e, failed := s.event(uint64(i))
		err = cmp.Or(err, failed)
		return err != nil || e.Head().At >= at
	}))
	return index, err
}

func (s *Selection) event(index uint64) (event.Event, error) {
	leaf, err := s.Record.Leaf(index)
	if err != nil && broker.KindOf(err) == "" {
		err = cli.Invalid("pim-ssh audit verify", "the record is not sound: %v", err)
	}
	if err != nil {
		return nil, err
	}
	return event.DecodeUnchecked(leaf)
}

// selectionFlags are the flags that select events.
type selectionFlags struct{ since, until, person string }

func (f *selectionFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.since, "since", "", "only events from this `TIME` on: 2026-12-01 (UTC) or 7d")
	cmd.Flags().StringVar(&f.until, "until", "", "only events before this `TIME`")
	cmd.Flags().StringVar(&f.person, "person", "", "only events by or about this `PERSON`")
}

func (f selectionFlags) open(ctx context.Context, env *cli.Env, dir string) (*Selection, error) {
	since, errSince := parsePast(f.since, env.Clock())
	until, err := parsePast(f.until, env.Clock())
	if err = cmp.Or(errSince, err); err != nil {
		return nil, err
	}
	if until != 0 && until <= since {
		return nil, cli.Usage("give a later --until; events at exactly that time are left out", "--until is not after --since")
	}
	s := &Selection{Since: since, Until: until, Person: statement.Person(f.person)}
	_, err = s.Open(ctx, env, dir)
	return s, err
}

func parsePast(text string, now statement.Time) (statement.Time, error) {
	if text == "" {
		return 0, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly, "2006-01"} {
		if t, err := time.Parse(layout, text); err == nil {
			return max(1, statement.TimeOf(t)), nil
		}
	}
	if ago, err := cli.ParseDuration(text); err == nil {
		return now.Add(-ago), nil
	}
	return 0, cli.Usage("write it like 2026-12-01, 2026-12-01T08:00:00Z or 7d", "%q is not a time", text)
}
