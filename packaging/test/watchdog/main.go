// Command watchdog runs `go test -json`, and ends a package's tests when none of them has started, logged or finished for
// some time. go test's own -timeout covers a whole package, so it must be far longer than any one test.
//
//	watchdog DURATION go test -json …
package main

import (
	"bufio"
	"encoding/json/v2"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"strconv"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: watchdog DURATION go test -json …")
	}
	limit, err := time.ParseDuration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}

	// Catch these signals to forward them to go test. Catching them also resets them to their defaults in the tests.
	// Otherwise, under nohup or in a background job, the tests would start with some of them ignored.
	isUnderNohup := signal.Ignored(syscall.SIGHUP)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)

	goTest := exec.Command(os.Args[2], os.Args[3:]...)
	goTest.Stderr = os.Stderr
	goTest.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // tests then run the same with and without a terminal
	events, err := goTest.StdoutPipe()
	if err != nil {
		log.Fatal(err)
	}
	if err := goTest.Start(); err != nil {
		log.Fatal(err)
	}
	pid := goTest.Process.Pid
	go func() {
		for received := range signals {
			if received != syscall.SIGHUP || !isUnderNohup {
				_ = syscall.Kill(-pid, received.(syscall.Signal))
			}
		}
	}()

	watch(events, limit, func(pkg string) {
		fmt.Fprintf(os.Stderr, "stuck: the tests of %s made no progress for %v\n", pkg, limit)
		// At SIGQUIT, a Go program prints all stacks and exits.
		if err := exec.Command("pkill", "-QUIT", "-P", strconv.Itoa(pid), "-f", "/"+path.Base(pkg)+".test ").Run(); err != nil {
			log.Print("pkill: ", err)
		}
	})
	_ = goTest.Wait()                       // the exit code is passed on below
	_ = syscall.Kill(-pid, syscall.SIGKILL) // kills any process that a stuck test was waiting for
	os.Exit(goTest.ProcessState.ExitCode())
}

// watch copies go test's JSON events to stdout. If a running package produces no event for the duration of limit, watch
// calls stuck with that package.
func watch(events io.Reader, limit time.Duration, stuck func(pkg string)) {
	timers := map[string]*time.Timer{}
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		os.Stdout.Write(line)
		if err != nil {
			return
		}
		var event struct{ Action, Package, Test string }
		if json.Unmarshal(line, &event) != nil || event.Package == "" {
			continue // not a test event, for example compiler output
		}

		if timer := timers[event.Package]; timer != nil {
			timer.Stop()
		}
		isResult := event.Action == "pass" || event.Action == "fail" || event.Action == "skip"
		if !isResult || event.Test != "" {
			timers[event.Package] = time.AfterFunc(limit, func() { stuck(event.Package) })
		}
	}
}
