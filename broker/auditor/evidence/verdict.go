package evidence

import (
	"fmt"
	"slices"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// Verdict says what an intact folder proves and what it cannot. Its JSON is a released format. Its sentences are for
// humans and may change. They quote text from users and hosts, so escape them.
type Verdict struct {
	// False if verification found something wrong. Data that is merely missing does not make it false.
	Sound      bool                   `json:"sound"`
	Verdict    verdict.Verdict        `json:"verdict"`
	Deployment statement.Hash         `json:"deployment"`
	Policy     statement.PolicyRef    `json:"policy"` // the newest revision in the folder
	Auditor    statement.Person       `json:"auditor"`
	Copied     statement.Time         `json:"copied"`
	Question   Question               `json:"question"`
	Brokers    []statement.BrokerName `json:"brokers"` // the brokers whose checkpoints cover every event
	Record     statement.LogHead      `json:"record"`  // the audit log's size and root, from the first broker's checkpoint
	Events     int                    `json:"events"`
	Accesses   []AccessVerdict        `json:"accesses"`
	Limits     []string               `json:"cannot_prove"`
	Unverified []string               `json:"unverified"` // files that are not part of the evidence
	Missing    []verdict.Reason       `json:"-"`          // the reasons in Verdict that concern no particular grant
}

// AccessVerdict is what a folder proves about one grant or break-glass session.
type AccessVerdict struct {
	ID       string               `json:"id"`
	Sound    bool                 `json:"sound"`
	Verdict  verdict.Verdict      `json:"verdict"`
	Holds    []string             `json:"holds"`
	Findings []accesscheck.Remark `json:"findings"`
}

// Verdict verifies the recordings, without decrypting them, and returns the verdict on the whole folder.
func (f *Folder) Verdict() Verdict {
	v := Verdict{Sound: true, Verdict: verdict.Of(), Deployment: f.chain.Deployment(), Policy: f.chain.Ref(), Auditor: f.manifest.Person,
		Copied: f.contents.Copied, Question: f.contents.Question, Record: f.checkpoints[0].LogHead, Events: len(f.events),
		Limits: f.limits(), Unverified: append([]string{fileReadme}, slices.Sorted(slices.Values(f.files.ignored))...)}
	for _, c := range f.checkpoints {
		v.Brokers = append(v.Brokers, c.Broker)
	}

	for _, a := range f.Accesses {
		one := a.verdict()
		v.Accesses = append(v.Accesses, one)
		v.Sound = v.Sound && one.Sound
		v.Verdict = v.Verdict.And(one.Verdict)
	}

	v.Missing = f.Missing()
	v.Verdict = v.Verdict.And(verdict.Of(v.Missing...))
	return v
}

// fewCheckpoints is the reason code for a folder that lacks checkpoints from a majority of brokers. A minority of
// brokers could have forged the folder's audit log.
const fewCheckpoints verdict.Code = "few-checkpoints"

// Missing returns the reasons for an incomplete verdict that concern no particular grant.
func (f *Folder) Missing() []verdict.Reason {
	all := slices.Clone(f.contents.Missing)
	for i := range all {
		all[i].State = verdict.Incomplete
	}
	if brokers := len(f.chain.Current().Brokers); 2*len(f.checkpoints) <= brokers {
		all = append(all, verdict.Reason{State: verdict.Incomplete, Code: fewCheckpoints, Text: fmt.Sprintf(
			"the folder has the checkpoints of only %d of %d brokers, so the others may have logged different events",
			len(f.checkpoints), brokers)})
	}
	return all
}

func (a *Access) verdict() AccessVerdict {
	v := AccessVerdict{ID: a.ID, Holds: slices.Clone(a.holds), Findings: slices.Clone(a.Remarks)}
	for _, rec := range a.Recordings {
		result, _ := a.Read(rec, a.Stores(rec), nil, func(s accesscheck.Step) error {
			if s.Remark != nil {
				remark := *s.Remark
				remark.Text = fmt.Sprintf("the recording of %s on %s: %s", rec.Session, rec.Host, remark.Text)
				v.Findings = append(v.Findings, remark)
			}
			return nil
		})
		if result.ValidChunks > 0 {
			v.Holds = append(v.Holds, fmt.Sprintf("%s signed an encrypted recording of %s from %s to %s; chunks in "+
				"this folder: %d", rec.Host,
				rec.Session, rec.Began, result.Until, result.ValidChunks))
		}
	}

	v.Sound = !slices.ContainsFunc(v.Findings, func(r accesscheck.Remark) bool { return r.Kind.IsFault() })
	v.Verdict = a.Verdict()
	return v
}

func (f *Folder) limits() []string {
	auditor := f.manifest.Person
	all := []string{fmt.Sprintf("That it is complete. %s chose the grants and events, and could have left out the "+
		"end of a grant, a review or a whole grant. The time of the copy and the times at which policy revisions took "+
		"effect are also unverified. They determine whether a missing recording counts as expired.", auditor)}
	if !f.contents.AllReports {
		all = append(all, fmt.Sprintf("That it contains every report from the hosts. Reports about other users are "+
			"left out, so only %s could check their sequence numbers for gaps. A folder written with --all-reports "+
			"proves that there are none.", auditor))
	}
	if slices.ContainsFunc(f.contents.Accesses, func(a listedAccess) bool { return len(a.LoggedUnder) > 0 }) {
		all = append(all, fmt.Sprintf("That every host is genuine. One was enrolled or removed with a key that has since "+
			"left the policy, and only %s could check that the audit log had it before then.", auditor))
	}

	all = append(all,
		"That the brokers signed no other audit log. If all brokers collude, they can hide events and change the "+
			"times and endings that only they report. They cannot forge what users, stewards or hosts signed. After "+
			"a restore from a backup, the audit log lacks the events that came after that backup.",
		fmt.Sprintf("That policy revision %d is the newest, or the only one with that number. Ask a steward whether "+
			"its hash is %s. A user who keeps a key that a later revision removed can still sign under an earlier revision.",
			f.chain.Ref().Revision, f.chain.Ref().Hash),
		"That the hosts saw everything. A user with root on a host has the host's key, and from then on can stop or "+
			"falsify its reports and recordings.")
	return append(all, f.doubts...)
}
