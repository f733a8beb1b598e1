package hoststore

import (
	"io"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/statement"
)

// indexInMemory makes a file without an index searchable by name and address. In such a file, a line without a proof is
// the pattern of a pool.
func indexInMemory(file sorted) (sorted, error) {
	text, err := io.ReadAll(io.NewSectionReader(file, 0, file.size))
	all := lines{}
	for line := range strings.Lines(string(text)) {
		switch names, proof, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " "); {
		case names == "" || names[0] == '~':
		case proof == "":
			all[poolKey+names] = []string{""}
		default:
			all[names] = append(all[names], proof)
			all.addSummary(Summary{Names: strings.Split(names, ",")})
		}
	}
	return sortedOf(all.encode()), err
}

// completeSummary reads from a host's proofs what indexInMemory leaves out.
func (s *Store) completeSummary(h *Summary) error {
	proofs, err := s.Proofs(*h)
	for _, proof := range proofs {
		var body statement.Enrolment
		var token statement.HostToken
		if json.Unmarshal(proof.Payload, &body) == nil && json.Unmarshal(body.Token.Payload, &token) == nil {
			h.Pool, h.Labels = token.Pool, token.Labels
		}
		h.Removed = body.Kind == statement.KindRemoval
	}
	return err
}
