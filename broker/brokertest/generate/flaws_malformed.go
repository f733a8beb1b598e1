package generate

import (
	"encoding/json/v2"
	"slices"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// malformed returns a Tamper function that applies a change which breaks the message's format, and then signs the
// message again.
//
// The model does not check formats, but must refuse the message too. So the model is not told about the new signature,
// and therefore treats it as invalid.
func malformed[B statement.Body](key Key, change func(*B)) func(statement.Proof) statement.Proof {
	return func(p statement.Proof) statement.Proof {
		var body B
		if json.Unmarshal(p.Payload, &body) != nil {
			return p // another flaw has already made the payload unreadable
		}
		change(&body)
		payload := encode(body)
		return statement.Proof{Payload: payload,
			Signatures: [][]byte{key.sign(body.Header().Kind, sshsig.HashSHA512, payload)}}
	}
}

func malformedRequest(name string, fits func(policy.Role, *Plan) bool, changes ...func(*statement.Request)) Flaw {
	return planFlaw("request: "+name, fits, func(d *Deployment, p *Plan) {
		p.Requester.Tamper = malformed(p.Requester.Key, Pick(d.Rand, changes...))
	})
}

func malformedDecision(name string, changes ...func(*statement.Decision)) Flaw {
	return approvalFlaw(name, always, func(d *Deployment, _ *Plan, a *Approval) {
		a.By.Tamper = malformed(a.By.Key, Pick(d.Rand, changes...))
	})
}

var malformedFlaws = []Flaw{
	malformedRequest("malformed scope", isForHosts,
		func(r *statement.Request) {
			r.Hosts = nil
			r.Labels = nil
		},
		func(r *statement.Request) { r.Hosts = slices.Concat(r.Hosts, []statement.HostName{"db2", "db1"}) },
		func(r *statement.Request) { r.Keys = append(r.Keys, Passkey("stranger").Public) }),
	malformedRequest("hosts beside labels", func(_ policy.Role, p *Plan) bool { return len(p.Request.Labels) > 0 },
		func(r *statement.Request) {
			r.Hosts = []statement.HostName{"db1"}
			r.Labels = map[string]string{"tier": "db"}
		}),
	malformedRequest("admin role with hosts or keys", func(_ policy.Role, p *Plan) bool {
		return p.Request.Admin != ""
	},
		func(r *statement.Request) {
			r.Admin = statement.Operator
			r.Hosts = []statement.HostName{"db1"}
		},
		func(r *statement.Request) {
			r.Admin = statement.Operator
			r.Keys = []statement.Key{PlainKey("ssh").Public}
		}),
	malformedRequest("times out of range", always,
		func(r *statement.Request) { r.At = r.Created - 1 },
		func(r *statement.Request) { r.NotAfter = r.Created - 1 },
		func(r *statement.Request) { r.Duration = 366*statement.Day + 1 },
		func(r *statement.Request) { r.Expires = r.Created.Add(366*statement.Day + 1) }),
	malformedRequest("text that hides something", always,
		func(r *statement.Request) { r.Reason = "                         " },
		func(r *statement.Request) { r.Reason += "\x1b[2K" },
		func(r *statement.Request) { r.Extends = "g-../../etc" }),
	malformedDecision("malformed",
		func(d *statement.Decision) { d.Verdict = "abstain" },
		func(d *statement.Decision) { d.Duration = -1 },
		func(d *statement.Decision) { d.Hosts = []statement.HostName{} },
		func(d *statement.Decision) { d.NotAfter = d.Created.Add(366*statement.Day + 1) }),
}
