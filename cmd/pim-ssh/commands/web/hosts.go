package web

import (
	"context"
	"net/url"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

func (s *server) readHosts(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	f, err := s.fleet.get(ctx, c)
	if err != nil {
		return content{}, err
	}
	hostview.WarnOfProblems(c, f.seen)
	hostview.WarnOfBreakglass(c, hostview.BreakglassOrWarn(ctx, c))

	var facets []layout.Facet[hostRow]
	if c.Oversees() {
		states := map[bool]string{true: "ready", false: "not ready"}
		facets = []layout.Facet[hostRow]{
			{Name: "state", Label: "State", Of: func(h hostRow) string { return states[h.IsReady] }},
			{Name: "mode", Label: "Mode", Of: func(h hostRow) string { return strings.TrimPrefix(h.Mode, "-") }},
		}
	}
	if role := statement.RoleName(query.Get("role")); role != "" {
		selector := c.Policy().Roles[role].Hosts
		facets = append(facets, onlyFor("role", "Role", role, func(h hostRow) bool {
			return selector.Selects(h.Name, f.Verified[h.Name].Token.Labels)
		}))
	}

	list := layout.NewList("hosts", query, f.rows, func(h hostRow) string {
		return strings.Join([]string{string(h.Name), h.Labels, h.Version, h.Ready}, " ")
	}, facets...)
	return content{layout.Counted("Hosts", list.Total), "hosts", struct {
		layout.List[hostRow]
		At       statement.Time
		Oversees bool
	}{list, f.at, c.Oversees()}}, nil
}

type hostPage struct {
	hostview.Host
	Row           hostRow
	Facts, Folded []term.Field
	Roles         []statement.RoleName
	Related       related
	Oversees      bool
}

func (s *server) readHost(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	name, err := statement.ParseHostName(query.Get("name"))
	if err != nil {
		return content{}, cli.Usage("", "%v", err)
	}

	f, err := s.fleet.get(ctx, c)
	if err != nil {
		return content{}, err
	}
	h, err := hostview.FindIn(ctx, c, f.seen, name)
	if broker.KindOf(err) == broker.Missing && f.period() > 0 {
		c.Term.Warn("the list of hosts was read at %s; a host that enrolled later appears when it is read again", f.at)
	}
	if err != nil {
		return content{}, err
	}
	hostview.WarnOfHardLimits(c, h)
	hostview.WarnOfSignedOnly(c, h)

	doc := c.Policy()
	p := hostPage{Host: h, Row: newHostRow(h, c.Clock()), Oversees: c.Oversees()}
	facts := h.Facts(c.Clock())
	p.Facts = facts[1 : len(facts)-1]
	// The last of the facts is the host's keys, which go in a collapsed section. The first, which is left out above, is
	// the host's name.
	p.Folded = facts[len(facts)-1:]
	p.Roles = lists.Keep(lists.SortedKeys(doc.Roles), func(role statement.RoleName) bool {
		return doc.Roles[role].Hosts.Selects(name, h.Labels)
	})
	p.Related, err = s.readRelated(ctx, c, subject{"host", string(name),
		func(r requestview.Summary) bool { return coversHost(doc, r, name, h.Labels) },
		func(a alertRow) bool { return a.Host == name }})
	return content{string(name), "host", p}, err
}
