package main

import (
	"path/filepath"

	"pim-ssh/broker/server"
	"pim-ssh/broker/server/chunks"
	"pim-ssh/cmd/internal/metrics"
)

// piecesDir holds the recordings, in a broker's directory.
const piecesDir = "pieces"

// openPieces returns nil if the recordings cannot be opened. The broker runs all the same: they give no access.
func (m *member) openPieces() *chunks.Store {
	store, err := chunks.Open(chunks.Config{Dir: filepath.Join(m.config.Dir, piecesDir), Limits: m.config.Recordings,
		Now: clock, Log: m.log})
	if err != nil {
		m.log.Error("this broker cannot store session recordings", "error", err, "hint",
			"repair that directory or move it away, then run: systemctl restart pim-brokerd")
	}
	return store
}

// scrapePieces adds the recordings' metrics and their limit's use, once the policy has had recordings.
func (m *member) scrapePieces(s metrics.Scrape, srv *server.Server, used map[string]float64) {
	if used["recordings"] = 0; m.Chain().KeepRecordings() == 0 {
		return
	}
	var usage chunks.Usage
	if m.pieces != nil {
		usage = m.pieces.Usage()
	}
	used["recordings"] = 1 - float64(usage.Room)/float64(max(1, usage.Used+usage.Room))
	s.Add("pim_broker_recordings_bytes", "Disk space used by recordings.", float64(usage.Used))
	s.Add("pim_broker_recordings_room_bytes", "Disk space still available for recordings.", float64(usage.Room))
	s.Add("pim_broker_pieces_stored_total", "Recording chunks stored.", float64(usage.Stored))
	s.Add("pim_broker_pieces_damaged_total", "Reads that found damage in a recording file.", float64(usage.Damaged))
	for name, behind := range srv.PiecesBehind() {
		s.Add("pim_broker_pieces_behind_bytes",
			"Bytes of another broker's chunk journal that are still to be copied, or -1 if that broker is not responding.",
			float64(behind), "broker", string(name))
	}
}
