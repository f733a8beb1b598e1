// Package scripts tests pim-ssh as its users see it. Each .txtar file in testdata is a testscript that runs commands and
// checks their output and exit codes, usually with a real broker and real ssh-agents. There is a folder for each
// command, and the folder general for what all commands share.
//
// Read script_test.go first: scriptCommands lists the commands that we add to testscript's own.
package scripts
