package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// heapFloor is the size of a ballast allocation that is never touched. It makes garbage collection rare in commands
// with a small heap.
const heapFloor = 8 << 20

func main() {
	// Allocating the ballast would itself trigger a collection. Delay the first collection until the heap reaches 16
	// MiB, so that a short command never collects, and restore the usual setting after it.
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*int), func(percent int) { debug.SetGCPercent(percent) }, usual)
	floor := make([]byte, heapFloor)
	code := run(realEnv(), os.Args[1:])
	runtime.KeepAlive(floor)
	os.Exit(code)
}
