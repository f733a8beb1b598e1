// Command watchdog runs a test binary for `go test -json -exec`, and ends it when no test has started, logged or finished
// for some time. go test's own -timeout covers a whole package, so it must be far longer than any one test.
//
//	watchdog DURATION PROGRAM [ARGUMENT …]
package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// output passes on what the tests print, and restarts the timer.
type output struct {
	timer *time.Timer
	limit time.Duration
}

func (o output) Write(text []byte) (int, error) {
	o.timer.Reset(o.limit)
	return os.Stdout.Write(text)
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: watchdog DURATION PROGRAM [ARGUMENT …]")
	}
	limit, err := time.ParseDuration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}

	// Handling these also keeps the tests from inheriting them as ignored, from nohup or a background job.
	isDetached := signal.Ignored(syscall.SIGHUP)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)

	timer := time.NewTimer(limit)
	tests := exec.Command(os.Args[2], os.Args[3:]...)
	tests.Stdout = output{timer, limit}
	tests.Stderr = tests.Stdout
	tests.WaitDelay = time.Second                          // for children that keep the output open
	tests.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the same with and without a terminal
	if err := tests.Start(); err != nil {
		log.Fatal(err)
	}
	group := -tests.Process.Pid

	go func() {
		for {
			select {
			case received := <-signals:
				if received != syscall.SIGHUP || !isDetached {
					_ = syscall.Kill(group, received.(syscall.Signal))
				}
			case <-timer.C:
				fmt.Printf("\nstuck: the tests made no progress for %v\n", limit)
				_ = tests.Process.Signal(syscall.SIGQUIT) // Go prints all stacks, and exits
			}
		}
	}()

	_ = tests.Wait()                         // the exit code says how it ended
	_ = syscall.Kill(group, syscall.SIGKILL) // whatever a stuck test was waiting for
	os.Exit(tests.ProcessState.ExitCode())
}
