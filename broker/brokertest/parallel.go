package brokertest

import (
	"flag"
	"runtime"
	"strconv"
)

// RaiseParallelism runs at least six parallel tests at once, unless -parallel says otherwise. It is for the TestMain of a
// package whose tests mostly wait, for elections and timeouts. Go's default is one test for each core.
func RaiseParallelism() {
	if err := flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
}
