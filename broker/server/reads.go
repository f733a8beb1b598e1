package server

import (
	"io"
	"net/http"
	"slices"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// personRead is an authenticated user's API call, with the state from which to answer it.
type personRead struct {
	state *fsm.State
	doc   *policy.Document // the policy as it applies to this caller; see fsm.State.ChainFor
	now   statement.Time
	// person is the caller's name, for looking them up in the policy. To decide whether a request is the caller's own,
	// use signer instead, because different SSO identities can have the same name.
	person  statement.Person
	signer  fsm.Signer
	request *http.Request

	byPasskey bool // the mobile approval server is calling for the user; see passkeyRoutes
}

// read returns a handler that authenticates the user, and runs the callback under the state's lock.
func (s *Server) read(answer func(personRead) (any, error)) handler {
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		var body any
		err := s.readAsCaller(r, func(a personRead) (err error) {
			body, err = answer(a)
			return err
		})
		if finish, is := body.(afterUnlock); is && err == nil {
			return finish()
		}
		return body, err
	}
}

// readAsCaller authenticates the user who signed an API call, and runs the callback under the state's lock.
func (s *Server) readAsCaller(r *http.Request, look func(personRead) error) error {
	shown, err := s.openRead(r)
	if err != nil {
		return err
	}
	return s.readAs(r.Context(), &shown, func(a personRead) error {
		a.request = r
		return look(a)
	})
}

// afterUnlock is a function that a handler can return instead of a response. Server.read calls it after releasing the
// state's lock, so that slow work does not delay the state machine. The function must not use personRead.state, but may
// use the policy and an fsm.HostList that the handler obtained earlier.
type afterUnlock func() (any, error)

// packedAtOnce limits a response to about as many revisions as a client can verify in a few seconds, so that it can
// show progress.
const packedAtOnce = 250

// policy answers GET /v1/policy. Clients verify the revisions' signatures themselves.
func (s *Server) policy(w http.ResponseWriter, r *http.Request) (any, error) {
	after, _, err := number(r, "after")
	if err != nil {
		return nil, err
	}

	var chain policy.Chain
	var announced fsm.Announced
	var is, isHost bool
	key, _ := hostKey(r)
	if err := s.cluster.ReadLinearizable(r.Context(), func(state *fsm.State) {
		chain = state.Chain()
		announced, is = state.Announced()
		_, isHost = state.HostOf(key)
	}); err != nil {
		return nil, err
	}
	if api.IsPrivate(chain) && !isHost {
		if err := s.checkPolicyReader(r, chain); err != nil {
			return nil, err
		}
	}

	var unpack policy.Chain
	if r.Header.Get(api.HeaderPacked) == "" {
		unpack = chain
	} else {
		chain = chain.Until(after + packedAtOnce)
	}
	size := func(p statement.Proof) int { return len(unpack.Whole(p).Payload) }
	answer := api.Policies{Policies: firstPage(chain.Packed(after), size)}

	if is {
		answer.Announced = &announced.Proof
	}
	if len(announced.Stewards) > 0 {
		answer.AnnouncedFrom = announced.From
	}
	s.logFailure(r, s.writePolicies(w, answer, unpack))
	return nil, nil
}

// writePolicies streams api.Policies one revision at a time to limit memory use, because a caller may request all
// revisions and then read slowly.
func (s *Server) writePolicies(w http.ResponseWriter, answer api.Policies, unpack policy.Chain) error {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")

	before := `{"policies":[`
	for _, proof := range answer.Policies {
		encoded, err := s.encoded.policy(proof, unpack)
		if err != nil {
			return err
		}
		if _, err := io.WriteString(w, before); err != nil {
			return err
		}
		if _, err := w.Write(encoded); err != nil {
			return err
		}
		before = ","
	}
	if len(answer.Policies) > 0 {
		before = ""
	}

	end := "]}\n"
	if answer.Announced != nil {
		encoded, err := s.encoded.policy(*answer.Announced, unpack)
		if err != nil {
			return err
		}
		end = `],"announced":` + string(encoded)
		if answer.AnnouncedFrom != 0 {
			end += `,"announced_from":"` + answer.AnnouncedFrom.String() + `"`
		}
		end += "}\n"
	}
	_, err := w.Write([]byte(before + end))
	return err
}

// number reads a decimal query parameter without leading zeros or signs, and whether it was given.
func number(r *http.Request, name string) (uint64, bool, error) {
	query := r.URL.Query()
	if !query.Has(name) {
		return 0, false, nil
	}
	n, err := strconv.ParseUint(query.Get(name), 10, 64)
	if err != nil || strconv.FormatUint(n, 10) != query.Get(name) {
		return 0, false, broker.Refusef(broker.Invalid, "", "%s must be a decimal number without a sign or leading zeros", name)
	}
	return n, true, nil
}

func whoami(a personRead) (any, error) {
	entry, _ := a.doc.Entry(a.person)
	who := api.Whoami{
		Person: a.person, Account: entry.Account, Deployment: a.state.Chain().Deployment(),
		Policy:  a.state.Chain().Ref(),
		Steward: a.doc.Steward(a.person), Operator: a.doc.Operator(a.person), Auditor: a.doc.Auditor(a.person),
		Keys: entry.Keys, SignIn: a.signer.SignIn, AdminUntil: a.state.AdminWindows(a.signer, a.now),
	}

	sealed, locked := a.state.SealedSeed(a.person)
	if !a.signer.Listed() {
		sealed = nil
		locked = 0
	}
	who.Factor.Enrolled = len(sealed) > 0
	if who.Factor.Enrolled {
		who.SeedUnreadableBy = recipientsOf(a.doc).lacking(sealed)
	}
	if a.now < locked {
		who.Factor.LockedUntil = locked
	}

	for _, role := range lists.SortedKeys(a.doc.Roles) {
		if a.doc.Eligible(a.person, role) {
			who.Eligible = append(who.Eligible, role)
		}
	}
	return who, nil
}

func blockedKeys(a personRead) (any, error) {
	return api.BlockedKeys{Keys: slices.DeleteFunc(a.state.BlockedKeys(), func(b broker.BlockedKey) bool {
		return !a.signer.Owns(fsm.Signer{Person: b.Of}) && !a.seesBlocks()
	})}, nil
}

func roles(a personRead) (any, error) {
	answer := api.Roles{}
	var enrolled fsm.HostList
	if a.seesHosts() && a.request.URL.Query().Get("hosts") != "false" {
		enrolled = a.state.HostList()
	}

	for _, name := range lists.SortedKeys(a.doc.Roles) {
		role := a.doc.Roles[name]
		view := api.RoleView{
			Role: name, Accounts: role.Accounts, Sudo: role.Sudo, Longest: role.Longest, Default: role.Default,
			Eligible: a.doc.Eligible(a.person, name), EligibleUntil: fsm.EligibleUntil(a.doc, a.person, name),
			SudoFrom: role.SudoFrom, Groups: role.Groups, RootEquivalent: role.RootEquivalent, Fallback: role.Fallback,
			Factors: role.Factors, ReasonLeast: role.ReasonLeast, ApproverReason: role.ApproverReason, Ticket: role.Ticket,
			Emergency: role.Emergency, PlainKey: role.PlainKey, Hours: role.Hours, Networks: role.Networks,
			Hook: role.Hook != nil, Budget: a.budget(a.signer, name),
		}
		if parts := role.Quorum(); len(parts) > 1 {
			view.Parts = parts
		}
		if parts := role.Quorum(); len(parts) > 0 {
			view.Approvals = parts[0].Count
			view.Approvers = slices.DeleteFunc(a.doc.Approvers(name), func(p statement.Person) bool {
				return p == a.person
			})
		}
		answer.Roles = append(answer.Roles, view)
	}

	return afterUnlock(func() (any, error) {
		for i, view := range answer.Roles {
			reach := a.doc.Roles[view.Role].Hosts
			for host := range enrolled.All() {
				if reach.Selects(host.Name, host.Labels) {
					answer.Roles[i].Hosts = append(answer.Roles[i].Hosts, host.Name)
				}
			}
		}
		return answer, nil
	}), nil
}
