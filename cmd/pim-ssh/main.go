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
	// Postpone the first garbage collection, which allocating heapFloor bytes below would otherwise trigger. With a GC
	// percentage of 400, Go first collects when the heap reaches 16 MiB, and a short command never gets that far. After
	// the first collection, the AddCleanup callback restores the usual percentage.
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*int), func(percent int) { debug.SetGCPercent(percent) }, usual)
	floor := make([]byte, heapFloor)
	code := run(realEnv(), os.Args[1:])
	runtime.KeepAlive(floor)
	os.Exit(code)
}
