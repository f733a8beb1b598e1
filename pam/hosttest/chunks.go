package hosttest

import (
	"io"
	"net/http"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/recording"
)

// serveChunk accepts a recording chunk that the host on this connection has signed.
func (b *ScriptedBroker) serveChunk(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	piece, err := recording.ParsePiece(data)
	if err != nil {
		b.t.Errorf("the host uploaded a malformed chunk: %v", err)
		return
	}
	header, signer, err := piece.Verify()
	if host, _ := api.PeerKey(*r.TLS); err != nil || signer != host {
		b.t.Errorf("%s uploaded a chunk that %s signed: %v", host, signer, err)
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refuseChunk != nil {
		if kind := b.refuseChunk(header); kind != "" {
			w.WriteHeader(kind.HTTPStatus())
			_, _ = w.Write(Encode(b.t, api.Problem{Kind: string(kind), Message: "no"}))
			return
		}
	}
	b.chunks = append(b.chunks, piece)
	_, _ = w.Write([]byte("{}"))
}

// RefuseChunks makes the broker refuse each chunk for which refuse returns an error kind. Pass nil to accept all chunks
// again.
func (b *ScriptedBroker) RefuseChunks(refuse func(recording.Header) broker.Kind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuseChunk = refuse
}

// Chunks returns the chunks that the broker accepted, in order of arrival and including duplicates.
func (b *ScriptedBroker) Chunks() []recording.Piece {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.chunks)
}
