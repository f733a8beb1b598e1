package scripts

import (
	"io"
	"log"
	"os"
	"runtime/debug"
)

// crashLogVariable is the environment variable that names the file to which a script's programs write their panics.
const crashLogVariable = "PIM_TEST_CRASH_LOG"

// init copies panics to the crash log. This file is also compiled into the scripts' pim-brokerd; see brokerd in
// script_test.go.
func init() {
	file, err := os.OpenFile(os.Getenv(crashLogVariable), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return // no script started this program
	}
	if err := debug.SetCrashOutput(file, debug.CrashOptions{}); err != nil {
		panic(err)
	}
	log.SetOutput(io.MultiWriter(os.Stderr, file)) // net/http only logs a handler's panic
}
