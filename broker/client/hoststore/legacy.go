package hoststore

import (
	"encoding/json/v2"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unicode"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// legacyFile is the file in which releases up to 0.4.0 saved hosts. Each host is a line of the form "NAME,ADDRESS,…
// PROOF". Release 0.4.0 added index lines, which start with "~", and a final line with a hash, which starts with "~~".
const legacyFile = "hosts"

// importLegacy reads the files of releases up to 0.4.0. Like those releases, it skips what it cannot parse. The files
// stay, so that break-glass still works after a downgrade.
func (s *Store) importLegacy() {
	hosts := s.legacyLines(legacyFile)
	if changes := s.legacyLines("hosts-changes"); changes["~~"] == hosts["~~"] {
		maps.Copy(hosts, changes)
	}
	if len(hosts) == 0 {
		return
	}

	state := State{KnewFleet: hosts["~~"] == "", ChangedAt: time.Now()}
	for key, values := range hosts {
		names := strings.Split(key, ",")
		pattern := strings.TrimPrefix(key, "~pool:")
		indexed := hosts["~host:"+names[0]]
		switch {
		case strings.HasPrefix(pattern, "~"), values == "-\n": // skip index lines and deleted hosts
		case values == "\n":
			state.Pools = append(state.Pools, policy.NamePattern(pattern))
		// Import this line only if it agrees with the old file's index, or the index has no entry for the host. A line
		// with other addresses is left over from an earlier machine with the same name.
		case indexed == "" || strings.HasPrefix(indexed, key+"\t"):
			s.importHost(names, values)
		}
	}

	state.Listed, _ = strconv.ParseUint(strings.TrimSpace(s.legacyText("hosts-listed")), 10, 64)
	state.PoolsListed, _ = statement.ParseTime(strings.TrimSpace(s.legacyText("pools-listed")))
	_ = json.Unmarshal([]byte(s.legacyText("hosts-progress")), &state.Progress)
	// Discard the saved audit log position, so that all host changes are fetched again. Release 0.4.0 could advance
	// that position past a host removal that it had not applied.
	state.Progress = Progress{IsLarge: state.Progress.IsLarge}
	s.importTable(LeftPool, "pools-left")
	s.importTable(FormerHosts, "hosts-former")

	prunedUntil, removals, _ := strings.Cut(s.legacyText("hosts-removed"), "\n")
	state.PrunedUntil, _ = statement.ParseTime(prunedUntil)
	for line := range strings.Lines(removals) {
		fields := strings.Split(line, "\t") // the fields are identity, name, token time, expiry and signed removal
		if len(fields) != 5 {
			continue
		}
		proof, _ := statement.ParseProof([]byte(fields[4])) // the machine stays removed even if its signed removal is damaged
		Removals.Put(s, statement.Key(fields[0]), &proof)
		name := statement.HostName(fields[1])
		if token, _ := statement.ParseTime(fields[2]); token > RemovedTokens.Get(s, name) {
			RemovedTokens.Put(s, name, token)
		}
	}

	s.SetState(state)
}

func (s *Store) importHost(names []string, proofs string) {
	host := Host{Names: names, IsImported: true}
	for line := range strings.Lines(proofs) {
		proof, _ := statement.ParseProof([]byte(line))
		switch body := summary.Body[statement.Enrolment](proof); body.Kind {
		case statement.KindEnrolment:
			token := summary.Body[statement.HostToken](body.Token)
			host.Enrolment = proof
			host.Pool = token.Pool
			host.Labels = token.Labels
			host.Keys = body.HostKeys
		case statement.KindReport:
			host.Report = &proof
			host.Keys = summary.Body[statement.Report](proof).HostKeys
		case statement.KindRemoval:
			host.Removal = &proof
			host.Removed = true
		}
	}
	s.ReplaceHost(host.Name(), &host)
}

func (s *Store) importTable[V any](table Table[statement.HostName, V], file string) {
	var values map[statement.HostName]V
	if json.Unmarshal([]byte(s.legacyText(file)), &values) != nil {
		return
	}
	for name, value := range values {
		table.Put(s, name, value)
	}
}

// legacyLines parses a file of "KEY VALUE" lines that an earlier release wrote. Each value keeps its trailing newline.
// If a key appears on several lines, the values are concatenated.
func (s *Store) legacyLines(file string) lines {
	all := lines{}
	for line := range strings.Lines(s.legacyText(file)) {
		key, value, _ := strings.Cut(line, " ")
		if !strings.ContainsFunc(key, unicode.IsControl) {
			all[key] += value
		}
	}
	return all
}

func (s *Store) legacyText(file string) string {
	data, err := os.ReadFile(filepath.Join(s.dir, file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Err = err
	}
	return strings.ToValidUTF8(string(data), "")
}
