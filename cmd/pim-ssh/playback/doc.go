// Package playback shows session recordings: on a terminal, as text, as an asciicast file, as search results and in the
// web UI.
//
// Package reader fetches events and chunks, broker/auditor/accesscheck verifies them, and show.go passes the valid ones
// to a view and collects the verdict. A recording's escape sequences are never passed through to the user's terminal.
// Package screen interprets those in the session's output, and the rest are shown as escaped text.
//
// Read play.go first, then show.go.
package playback
