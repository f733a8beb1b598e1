package server

import (
	"io"
	"net/http"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// statements answers POST /v1/statements, which submits one signed message. Only the refusal of an authentic message
// becomes an event in the audit log, and never that of a malformed or badly signed one.
//
// A follower forwards the message to the leader.
func (s *Server) statements(w http.ResponseWriter, r *http.Request) (any, error) {
	body, err := readUpTo(r.Body, api.MaxStatementBody+1)
	if err != nil {
		return nil, err
	}

	isBatch := looksLikeBatch(body)
	if isBatch {
		closeBatch, err := s.openBatch(r)
		if err != nil {
			return nil, err
		}
		defer closeBatch()
	}

	source := s.source(r)
	slots := s.submissionSlots
	if len(body) > api.MaxStatementBody {
		slots = s.large
	}
	release, err := s.takeSlot(r.Context(), slots, source)
	if err != nil {
		return nil, err
	}
	release = sync.OnceFunc(release)
	defer release()
	if slots == s.large {
		if body, err = readRest(w, r, body); err != nil {
			return nil, err
		}
	}

	proof, err := statement.ParseProof(body)
	if err != nil {
		return nil, s.refuseMalformed(err)
	}
	command, err := fsm.CommandFor(proof, s.now())
	if err != nil {
		s.malformed.Add(1)
		return nil, err
	}
	if command.Kind == fsm.BeginEpoch {
		return nil, broker.Refusef(broker.Denied, "run this on each broker: pim-brokerd restore FILE",
			"a restore cannot be sent to a running broker")
	}

	if isBatch {
		// Free the concurrency slot that all signed messages share. Batches of reports have their own limit, which
		// openBatch enforces.
		release()
	} else if command.Kind == fsm.ReportHost {
		// Swap the general concurrency slot for one that is only for host reports. After a revocation, all hosts send a
		// report at the same time, and users must not have to wait behind them.
		release()
		releaseReport, err := s.takeSlot(r.Context(), s.reporting, source)
		if err != nil {
			return nil, err
		}
		defer releaseReport()
	}

	if passed, err := s.forward(w, r, body); passed || err != nil {
		return nil, err
	}

	leave, err := s.batches.enter(r.Context(), command.Kind, isBatch, len(body))
	if err != nil {
		return nil, err
	}
	defer leave()
	outcome, err := s.propose(r.Context(), &submission{Command: command, source: source})
	if err != nil {
		return nil, s.explainClocks(err)
	}

	answer := api.Answer{Index: outcome.Index, Request: outcome.Request}
	if outcome.Grant != "" {
		answer.Grant = &outcome.Grant
	}
	byHolder := command.Kind == fsm.FileRequest || command.Kind == fsm.IssueCertificate
	if byHolder && outcome.isNew {
		answer.Granted = s.granted(r.Context(), outcome.Outcome)
	}
	return answer, nil
}

// refuseMalformed counts a message that cannot be parsed or is badly signed, and returns its refusal.
func (s *Server) refuseMalformed(cause error) error {
	s.malformed.Add(1)
	return broker.Refusef(broker.Invalid, "use pim-ssh to create and sign the message", "%w", cause)
}

// explainClocks adds the broker's time to a refusal that a wrong clock may have caused.
func (s *Server) explainClocks(err error) error {
	switch broker.ReasonOf(err).Code {
	case "statement-future":
		return broker.Refusef(broker.Denied, api.HintClocks, "%w: the broker's clock shows %s", err, s.now())
	case "statement-stale":
		return broker.Refusef(broker.Expired, "run the command again; if that fails too, check the clocks of this machine and of the broker",
			"%w by the broker's clock", err)
	}
	return err
}

// readRest reads the rest of a large request body. It sets a short deadline, because only a few large requests are
// handled at once, and a slow sender would hold up the others.
func readRest(w http.ResponseWriter, r *http.Request, first []byte) ([]byte, error) {
	if err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(headerTimeout)); err != nil {
		return nil, err
	}
	rest, err := readUpTo(r.Body, api.MaxPolicyBody)
	return append(first, rest...), err
}

func readUpTo(body io.Reader, most int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(body, most))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "cannot read the request body: %w", err)
	}
	return data, nil
}
