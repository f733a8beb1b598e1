package server

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

// Each host sends its live status (a hoststate.State) to the broker that it is connected to. That broker keeps the
// newest status in memory only. There is no need to save it, because the host sends its status again whenever it
// reconnects.

const (
	stateLife = time.Hour // how long the last state of a silent host is kept
	// statePause is the minimum interval between two state updates from one host, so that a host cannot keep a broker
	// busy.
	statePause = 50 * time.Millisecond
)

// hostStates has the newest state that each host sent to this broker: one entry for each enrolled host at most.
type hostStates struct {
	mu      sync.Mutex // guards the fields below
	by      map[statement.HostName]receivedState
	sweptAt time.Time
}

type receivedState struct {
	state hoststate.State
	at    time.Time
	since time.Time // when the stream that delivered this state was opened
}

// put stores a host's state, unless a newer stream from that host is also delivering states. After a network outage,
// data can still arrive on a stream that the host abandoned long ago.
func (h *hostStates) put(host statement.HostName, heard receivedState) {
	now := heard.at
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.by == nil {
		h.by = map[statement.HostName]receivedState{}
	}
	if now.Sub(h.sweptAt) > stateLife {
		maps.DeleteFunc(h.by, func(_ statement.HostName, old receivedState) bool { return now.Sub(old.at) > stateLife })
		h.sweptAt = now
	}
	if known := h.by[host]; !known.since.After(heard.since) || now.Sub(known.at) > api.SilentAfter {
		h.by[host] = heard
	}
}

// of returns the latest live status of each named host, with all its findings. If no hosts are named, it returns the
// status of every host, but then only counts minor findings instead of listing them.
func (h *hostStates) of(hosts []statement.HostName, now time.Time) []api.ReceivedState {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := len(hosts) == 0
	if all {
		hosts = slices.Collect(maps.Keys(h.by))
	}

	var found []api.ReceivedState
	for _, host := range hosts {
		heard, known := h.by[host]
		if !known {
			continue
		}
		if all {
			heard.state = withEssentialFindings(heard.state)
		}
		found = append(found, api.ReceivedState{Host: host, AgeMillis: now.Sub(heard.at).Milliseconds(),
			State: heard.state})
	}
	return found
}

func withEssentialFindings(state hoststate.State) hoststate.State {
	refusals := lists.Drop(state.Findings,
		func(c hoststate.Finding) bool {
			return len(c.Refuses) == 0 && c.Issuer == "" && len(c.Unrecorded) == 0 && !c.IsAboutDisk()
		})
	state.More += len(state.Findings) - len(refusals)
	state.Findings = refusals
	return state
}

// hostWatch answers POST /v1/host-watch. It streams frames to a host, and at the same time reads the host's states from
// the request body.
func (s *Server) hostWatch(w http.ResponseWriter, r *http.Request) (any, error) {
	key, shown := hostKey(r)
	if !shown {
		return nil, broker.Refusef(broker.Denied, "pim-hostd enrol TOKENFILE", "the caller did not present a host "+
			"key as its TLS certificate")
	}

	control := http.NewResponseController(w)
	if err := control.EnableFullDuplex(); err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(r.Context())
	var reading sync.WaitGroup
	defer func() { // nothing may read the body after the handler has returned
		stop()
		_ = control.SetReadDeadline(time.Now()) // an error means that the connection is closed
		reading.Wait()
	}()

	host := &hostReader{identity: key, now: s.now}
	// Without a valid header the hash is zero, and the host gets all revisions or blocks.
	host.newest, _ = statement.ParseHash(r.Header.Get(api.HeaderPolicy))
	host.blocks, _ = statement.ParseHash(r.Header.Get(api.HeaderBlocks))
	return nil, s.serveStream(w, r.WithContext(ctx), host, func() {
		if name := host.host; host.removal == nil {
			reading.Go(func() {
				defer stop()
				s.readStates(ctx, name, bufio.NewScanner(r.Body))
			})
		}
	})
}

// readStates stores the status updates that a host sends, until its stream ends.
//
// It also sets the time at which the host was last seen. Only data from the host proves that it is alive, because our
// writes to a hung agent keep succeeding for a long time.
func (s *Server) readStates(ctx context.Context, host statement.HostName, lines *bufio.Scanner) {
	lines.Buffer(make([]byte, 256), hoststate.MaxLine)
	heard := receivedState{since: time.Now()}
	for first := true; ctx.Err() == nil && lines.Scan() && lines.Err() == nil; first = false {
		s.stateTurns.wait()
		if wait := statePause - time.Since(heard.at); wait > 0 { // only a host that sends too fast needs a timer
			backoff.Sleep(ctx, wait)
		}
		if line := lines.Bytes(); first || len(line) > 0 {
			heard.state = s.parseState(line)
		}
		heard.at = time.Now()
		s.hostStates.put(host, heard)
		s.lastSeen.set(host, s.now())
	}
}

// parseState parses a host's state. A parse error becomes a finding instead of ending the stream, which also carries
// revocations.
func (s *Server) parseState(line []byte) hoststate.State {
	state, err := api.ParseHostState(line)
	if err == nil {
		return state
	}
	s.malformed.Add(1)
	return hoststate.State{Findings: []hoststate.Finding{hoststate.RefusesEverything("state_unread",
		fmt.Sprintf("the broker cannot parse the status that this host sent: %.100q", err), "pim-hostd doctor")}}
}

// peerHostStates tells another broker the states that hosts sent to this one. It works without a leader.
func (s *Server) peerHostStates(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	var hosts []statement.HostName
	for name := range strings.FieldsFuncSeq(r.URL.Query().Get("hosts"), func(c rune) bool { return c == ',' }) {
		hosts = append(hosts, statement.HostName(name))
	}
	return api.PeerHostStates{Hosts: s.hostStates.of(hosts, time.Now())}, nil
}
