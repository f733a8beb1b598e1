package playback

import (
	"context"
	"strings"

	"filippo.io/age"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Limits on the number of results that Search returns. Results beyond the limits are still verified and counted.
const (
	maxMatched      = 100 // maximum number of matching recordings
	maxMatchedLines = 5   // matching lines per recording
)

// Matches is the result of searching recordings in the web UI. Its verdict covers every recording that was searched,
// whether or not it matched.
type Matches struct {
	Verdict    Verdict
	Recordings []Matched // the last maxMatched recordings that match
	// The numbers of recordings that were searched, that matched, and that could not be searched in full.
	Searched, Found, Incomplete int
}

// Matched is a recording whose lines or command contain the search text.
type Matched struct {
	Listed
	Lines    []Line
	AllLines int
}

// Search searches recordings for text, like `pim-ssh audit play --search`. It covers the grants and break-glass
// sessions that s selects. The caller must have opened s.
func Search(ctx context.Context, s *reader.Selection, identities []age.Identity, text string) (*Matches, error) {
	if err := checkSearch(text); err != nil {
		return nil, err
	}
	recordings, accesses, err := find(ctx, s)
	if err != nil {
		return nil, err
	}

	show := NewShow(&cli.Env{}, Options{List: true, Identities: identities, Search: text})
	v := &matchView{text: text}
	show.view = v
	if err := show.all(ctx, recordings, accesses); err != nil {
		return nil, err
	}

	v.Verdict = show.finalVerdict()
	if show.folded > 0 {
		v.Verdict.Notes = append(v.Verdict.Notes, "note: some sessions are still running or were extended; each recording's page has the details")
	}
	return &v.Matches, nil
}

// matchView fills Matches.
type matchView struct {
	Matches
	text string

	heading    *heading
	transcript *transcript
	matcher    matcher
	current    Matched
	isBroken   bool
}

func (v *matchView) begin(h *heading) error {
	v.heading = h
	v.transcript = newTranscript(h.Columns, v.search)
	v.matcher = newMatcher(v.text)
	v.current = Matched{}
	v.isBroken = false
	h.noteFullCommand(v.transcript)
	return nil
}

func (v *matchView) search(l line) {
	at := v.matcher.find(&l)
	if at < 0 {
		return
	}
	v.current.AllLines++
	if v.current.AllLines <= maxMatchedLines {
		v.current.Lines = append(v.current.Lines, Line{max(l.at, 0), strings.TrimSpace(l.margin()), visible(v.matcher.around(l.Text, at))})
	}
}

func (v *matchView) event(_ context.Context, e recording.Event) error {
	v.transcript.event(e)
	return nil
}

func (v *matchView) remark(r accesscheck.Remark) error {
	if hidesText(r) {
		v.isBroken = true
		v.transcript.flush()
	}
	return nil
}

func (v *matchView) end(s state) error {
	v.transcript.flush()
	v.Searched++
	if v.isBroken {
		v.Incomplete++
	}
	if v.current.AllLines > 0 || v.matcher.isInCommand(v.heading) {
		v.Found++
		v.current.Listed = v.heading.listed(s)
		v.Recordings = append(v.Recordings[max(0, len(v.Recordings)+1-maxMatched):], v.current)
	}
	return nil
}

func (v *matchView) close() error { return nil }
