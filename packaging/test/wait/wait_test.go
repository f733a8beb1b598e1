package wait

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetryStopsOnSuccessOrTimeout(t *testing.T) {
	for readyAfter, want := range map[time.Duration]error{0: nil, 59 * time.Second: nil, 61 * time.Second: io.EOF} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := Retry(time.Minute, func() error {
				if time.Since(start) < readyAfter {
					return io.EOF
				}
				return nil
			})
			if !errors.Is(err, want) {
				t.Errorf("ready after %v: got %v, want %v", readyAfter, err, want)
			}
			if took := time.Since(start).Truncate(time.Second); took != min(readyAfter, time.Minute) {
				t.Errorf("ready after %v: returned after %v", readyAfter, took)
			}
		})
	}
}
