package forger

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"encoding/json/v2"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// View holds the forged audit log and recordings that a Front serves to an auditor.
type View struct {
	Events []event.Event
	Chunks map[statement.RecordingID][]recording.Piece // each recording's chunks, in the order to serve them
	Listed []api.Recording                             // if nil, the real broker's list is served
}

// Front is a proxy in front of a real broker, with that broker's keys. It serves an audit log and recordings of the
// test's choice, and forwards every other call.
type Front struct {
	LogKey     ssh.Signer
	Deployment statement.Hash

	mu       sync.Mutex // guards the fields below
	size     uint64
	auditLog logtree.Source
	chunks   map[statement.RecordingID][]recording.Piece
	listed   []api.Recording
}

// Serve runs the proxy on a listener until the test ends. Call Show first, to set the audit log that it serves.
func (f *Front) Serve(t testing.TB, l net.Listener, identity crypto.Signer, dialBroker func(context.Context) (net.Conn, error)) {
	t.Helper()
	own, err := api.SelfSigned(rand.Reader, identity)
	must(t, err)
	pin, err := statement.KeyOfPublic(identity.Public())
	must(t, err)

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: "broker"})
	proxy.Transport = &http.Transport{DisableKeepAlives: true, TLSClientConfig: api.ClientTLS(api.ProtocolHTTP, []statement.Key{pin}, nil),
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dialBroker(ctx) }}

	mux := http.NewServeMux()
	mux.Handle("/", proxy)
	mux.HandleFunc("GET /v1/checkpoint", f.serveLogFile)
	mux.HandleFunc("GET /v1/tile/", f.serveLogFile)
	mux.HandleFunc("GET /v1/events-for", f.serveSearch)
	mux.Handle("GET /v1/recordings", f.listRecordings(proxy))
	mux.HandleFunc("GET /v1/pieces/{recording...}", f.serveChunks)

	server := &http.Server{Handler: mux, ErrorLog: log.New(io.Discard, "", 0)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(tls.NewListener(l, api.ServerTLS(own, func() []statement.Key { return nil })))
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-done
	})
}

// Show renumbers the view's events, builds and signs an audit log from them, and serves the view from now on.
func (f *Front) Show(t testing.TB, v View) {
	t.Helper()
	var leaves [][]byte
	for i, e := range v.Events {
		event.Stamp(e, uint64(i), e.Head().At)
		leaf, err := event.Encode(e)
		must(t, err)
		leaves = append(leaves, leaf)
	}

	dir := fstest.MapFS{}
	head, files, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(dir), leaves)
	must(t, err)
	checkpoint, err := logtree.Sign(logtree.Checkpoint{Deployment: f.Deployment, LogHead: head}, f.LogKey)
	must(t, err)
	for _, file := range append(files, tiles.File{Path: logtree.PathCheckpoint, Data: checkpoint}) {
		dir[file.Path] = &fstest.MapFile{Data: file.Data}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.size = head.Size
	f.auditLog = tiles.FromFS(dir)
	f.chunks = v.Chunks
	f.listed = v.Listed
}

func (f *Front) serveLogFile(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	data, err := f.auditLog(strings.TrimPrefix(r.URL.Path, "/v1/"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	_, _ = w.Write(data)
}

// serveSearch answers every search with the indexes of all events, and leaves the filtering to the client.
func (f *Front) serveSearch(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var answer api.Indexes
	for i, _ := strconv.ParseUint(r.FormValue("from"), 10, 64); i < f.size; i++ {
		answer.Indexes = append(answer.Indexes, i)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.MarshalWrite(w, answer)
}

func (f *Front) listRecordings(broker http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		listed := f.listed
		f.mu.Unlock()
		if listed == nil {
			broker.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.MarshalWrite(w, api.Recordings{Recordings: listed})
	}
}

// serveChunks serves a recording's chunks. It numbers them 1, 2, 3 and so on in the order that the test gave, ignoring the
// numbers in the chunks' own headers.
func (f *Front) serveChunks(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	of, _ := api.ParseRecording(r.PathValue("recording")) // an invalid name has no chunks
	var answer api.ChunkPage
	for i, chunk := range f.chunks[of.ID] {
		answer.Pieces = append(answer.Pieces,
			api.StoredChunk{Key: api.ChunkKey{Number: uint64(i + 1), Sum: chunk.Proof.Hash()}, Received: of.Began, Piece: chunk})
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.MarshalWrite(w, answer)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
