package brokertest

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// DiscardStates reads the states that a host sends in POST /v1/host-watch, without which a fake broker would not notice
// that the host has disconnected. The handler must call stop before it returns.
func DiscardStates(w http.ResponseWriter, r *http.Request) (stop func()) {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex() // cannot fail for HTTP/1
	var reading sync.WaitGroup
	reading.Go(func() { _, _ = io.Copy(io.Discard, r.Body) })
	return func() {
		_ = control.SetReadDeadline(time.Now()) // an error means that the connection is closed
		reading.Wait()
	}
}
