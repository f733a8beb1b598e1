package server

import (
	"math"
	"net/http"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// blockedSubjects answers GET /v1/blocked-subjects.
func blockedSubjects(a personRead) (any, error) {
	if !a.seesAllHosts() {
		return nil, a.refuseAllHosts()
	}
	var answer api.BlockedSubjects
	for _, b := range a.state.BlockedSubjects() {
		answer.Subjects = append(answer.Subjects, api.BlockedSubject(b))
	}
	return answer, nil
}

// subjectsOf answers GET /v1/subjects/{person} from the latest events under that name. The state forgets people.
func (s *Server) subjectsOf(_ http.ResponseWriter, r *http.Request) (any, error) {
	var doc *policy.Document
	if err := s.openHistory(r, func(a personRead) error {
		if doc = a.state.Chain().Current(); !a.seesAllHosts() {
			return a.refuseAllHosts()
		}
		return nil
	}); err != nil {
		return nil, err
	}
	var answer api.SeenSubjects
	person := statement.Person(r.PathValue("person"))
	indexes := s.history.EventsOf(person, s.cluster.First(), math.MaxInt)
	for _, index := range slices.Backward(indexes[max(0, len(indexes)-historyPage):]) {
		e, err := s.history.Event(index)
		if err != nil {
			return nil, err
		}
		proof, _ := event.ProofOf(e)
		signer, _ := fsm.SignerOf(doc, proof)
		if signer.Person != person || signer.SignIn == nil {
			continue
		}
		seen := api.SeenSubject{Issuer: signer.SignIn.Issuer, Subject: signer.SignIn.Subject, At: e.Head().At}
		if !slices.ContainsFunc(answer.Subjects,
			func(later api.SeenSubject) bool { return later.Issuer == seen.Issuer && later.Subject == seen.Subject }) {
			answer.Subjects = append(answer.Subjects, seen)
		}
	}
	return answer, nil
}
