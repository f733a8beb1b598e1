package requests

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// endVerifier checks a broker's claim that no session of a grant is left. It uses only routes that the grant's holder
// and approvers may read.
type endVerifier struct {
	grant broker.Grant
	until statement.Time                     // of the window, also on a host that missed a policy revision
	hosts map[statement.HostName]client.Host // that must confirm; zero, which verifies no report, if not enrolled
}

// newEndVerifier fixes the list of hosts that must confirm. Call it right after the end: a host that enrols later never
// hears of the grant.
func newEndVerifier(ctx context.Context, c *cli.Connection, id broker.GrantID) (*endVerifier, error) {
	r, err := c.Grant(ctx, string(id))
	if err != nil {
		return nil, err
	}
	enrolled, err := c.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	v := &endVerifier{grant: *r.Grant, until: r.Grant.Until, hosts: map[statement.HostName]client.Host{}}
	if first, err := hostverify.ProveGrant(hostverify.Trust{Chain: c.Chain()}, r.Dossier); err == nil {
		v.until = max(v.until, first.Body().Until)
	}
	for _, name := range c.GrantedHosts(v.grant) { // includes known hosts that the broker no longer lists
		host := enrolled[name]
		if len(v.grant.Hosts) > 0 && host.Token.AdmittedAt() > v.grant.Asked {
			host = client.Host{} // the grant was for an earlier machine of this name
		}
		v.hosts[name] = host
	}
	return v, nil
}

// verify returns the state of the end according to the hosts' signed reports and the local clock. The broker's claim can
// only add unconfirmed hosts, and prolong the window.
func (v *endVerifier) verify(ctx context.Context, c *cli.Connection, end api.EarlyEnd) (api.EarlyEnd, error) {
	proofs, err := hosts.ReadActivity(ctx, c, v.grant.ID)
	ended := v.endsIn(proofs)
	end.Until, end.EndedOn = max(end.Until, v.until), nil
	claimed := map[statement.HostName]bool{}
	for _, host := range end.Unconfirmed {
		claimed[host.Host] = true
	}
	for _, name := range slices.Sorted(maps.Keys(v.hosts)) {
		if report, isSigned := ended[name]; isSigned {
			end.EndedOn = append(end.EndedOn, report)
		} else if !claimed[name] {
			end.Unconfirmed = append(end.Unconfirmed, api.UnconfirmedHost{Host: name, Listing: string(fsm.HostEnrolled)})
		}
	}
	slices.SortStableFunc(end.Unconfirmed, func(a, b api.UnconfirmedHost) int { return cmp.Compare(a.Host, b.Host) })
	end.Confirmed, end.Hosts = len(end.EndedOn), len(end.EndedOn)+len(end.Unconfirmed)
	switch {
	case len(end.Unconfirmed) == 0:
		end.State = api.EndConfirmed
	case c.Clock() >= end.Until:
		end.State = api.EndExpired
	default:
		end.State = api.EndUnconfirmed
	}
	if requestview.IsSettled(end) {
		return end, nil // whatever could not be read is not needed
	}
	return end, err
}

// endsIn returns the reports of the grant's end that its hosts have signed.
func (v *endVerifier) endsIn(proofs []statement.Proof) map[statement.HostName]broker.EndedOn {
	ended := map[statement.HostName]broker.EndedOn{}
	for _, proof := range proofs {
		claim := summary.Body[statement.Report](proof)
		if claim.What != statement.GrantEnded && claim.What != statement.ReportsBatched {
			continue
		}
		signed, err := v.hosts[claim.Host].Report(&proof, claim.What)
		if err != nil {
			continue
		}
		for _, r := range signed.Each() {
			if r.What == statement.GrantEnded && r.Grant == string(v.grant.ID) {
				before := ended[claim.Host] // a host may report the end twice
				ended[claim.Host] = broker.EndedOn{Host: claim.Host, At: cmp.Or(before.At, r.At),
					Sessions: max(before.Sessions, r.Sessions), Processes: max(before.Processes, r.Processes)}
			}
		}
	}
	return ended
}

// note returns what is still unverified about a result of verify: brokers can hide a host that labels select.
func (v *endVerifier) note() string {
	if len(v.grant.Hosts) == 0 {
		return " (list of hosts unverified)"
	}
	return ""
}
