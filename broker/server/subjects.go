package server

import (
	"net/http"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// blockedSubjects answers GET /v1/blocked-subjects.
func blockedSubjects(a personRead) (any, error) {
	if !a.seesBlocks() {
		return nil, a.refuseAllHosts()
	}
	var answer api.BlockedSubjects
	for _, b := range a.state.BlockedSubjects() {
		answer.Subjects = append(answer.Subjects, api.BlockedSubject(b))
	}
	return answer, nil
}

// subjectsOf answers GET /v1/subjects/{person} with the SSO subjects that have used this name. It searches the index of
// the audit log, because the state machine does not remember past SSO users.
func (s *Server) subjectsOf(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.openHistory(r, func(a personRead) error {
		if !a.seesBlocks() && !a.doc.Blocker(a.person) {
			return a.refuseAllHosts()
		}
		return nil
	}); err != nil {
		return nil, err
	}
	found, err := s.history.SubjectsOf(statement.Person(r.PathValue("person")))
	var answer api.SeenSubjects
	for _, one := range found {
		answer.Subjects = append(answer.Subjects, api.SeenSubject(one))
	}
	return answer, err
}
