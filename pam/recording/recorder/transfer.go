package recorder

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// transfer is a program that serves a file transfer, such as sftp-server. Its standard input and output are not
// recorded, so a user could try to disguise another command as a transfer. To prevent that, the program must be in a
// system directory, and must have no arguments that could make it pass those streams to another program.
type transfer struct {
	kind string // scp, sftp, rsync or git
	program
}

// programDirs are where the system's programs are, except sftp-server.
var programDirs = []string{"/usr/local/bin", "/usr/bin", "/bin"}

// internalSFTP is the name of the SFTP server that is built into sshd. A forced command such as pim-record cannot run
// it, so we run the sftp-server program instead, which has the same code.
const internalSFTP = "internal-sftp"

// transferInCommand reports whether a command line looks like a file transfer, and returns the transfer. The result is
// preliminary, because the shell has not expanded the command yet.
func transferInCommand(command string) (transfer, bool) {
	words, simple := splitWords(command)
	if !simple {
		return transfer{}, false
	}
	return transferIn(words)
}

// transferIn reports whether a command and its arguments start a file transfer, directly or through sudo, and returns
// the transfer.
func transferIn(words []string) (transfer, bool) {
	if len(words) == 0 {
		return transfer{}, false
	}
	name := filepath.Base(words[0])
	args := words[1:]
	dirs := programDirs
	kind := ""
	switch {
	case words[0] == internalSFTP:
		return transferIn(append([]string{"sftp-server"}, args...))
	case name == "sudo":
		return transferBySudo(words)
	case name == "sftp-server" && isSFTPServer(args):
		kind = "sftp"
		dirs = sftpDirs
	case name == "scp" && isSCPServer(args):
		kind = "scp"
	case name == "rsync" && isRsyncServer(args):
		kind = "rsync"
	case name == "git" && len(args) > 0 && isGitServer("git-"+args[0], args[1:]), isGitServer(name, args):
		kind = "git"
	default:
		return transfer{}, false
	}

	path, found := find(words[0], dirs)
	return transfer{kind, program{path, words}}, found
}

// transferBySudo recognises a transfer run through sudo with no options but -n and -u NAME. It gives sudo the program's
// full path, so that PATH cannot select another program.
func transferBySudo(words []string) (transfer, bool) {
	at := 1
	for ; at < len(words) && (words[at] == "-n" || words[at] == "-u"); at++ {
		if words[at] == "-u" {
			at++
		}
	}
	if at >= len(words) || filepath.Base(words[at]) == "sudo" {
		return transfer{}, false
	}
	t, isTransfer := transferIn(words[at:])
	sudo, found := find(words[0], programDirs)
	return transfer{t.kind, program{sudo, slices.Concat(words[:at], []string{t.path}, words[at+1:])}}, isTransfer && found
}

// find looks for an executable in dirs, and returns its path. The word must be either a bare name such as "rsync", or
// the full path of a file in one of those directories.
func find(word string, dirs []string) (string, bool) {
	for _, dir := range dirs {
		path := filepath.Join(dir, filepath.Base(word))
		if (word == path || !strings.Contains(word, "/")) && unix.Access(path, unix.X_OK) == nil {
			return path, true
		}
	}
	return "", false
}

var scpFlags = regexp.MustCompile(`^-[dfpqrtv]+$`)

// isSCPServer reports whether scp gets -t or -f, and no option that a client would not send.
func isSCPServer(args []string) (server bool) {
	for _, arg := range args {
		if arg == "--" || !strings.HasPrefix(arg, "-") {
			break
		}
		if !scpFlags.MatchString(arg) {
			return false
		}
		server = server || strings.ContainsAny(arg, "ft")
	}
	return server
}

// isRsyncServer reports whether args start rsync as a server. Daemon mode is excluded, because its configuration can
// run commands.
func isRsyncServer(args []string) bool {
	return len(args) > 0 && args[0] == "--server" && !slices.ContainsFunc(args, func(arg string) bool {
		return strings.HasPrefix(arg, "--daemon") || strings.HasPrefix(arg, "--config")
	})
}

func isGitServer(name string, args []string) bool {
	return slices.Contains([]string{"git-upload-pack", "git-receive-pack", "git-upload-archive"}, name) &&
		len(args) == 1 && !strings.HasPrefix(args[0], "-")
}

// splitWords splits a command line as a shell does, without expanding anything. It returns false unless the line is
// one command, with no redirection and no other command inside it.
func splitWords(line string) (words []string, simple bool) {
	var word []byte // nil between words
	var quote byte
	for i := 0; i < len(line); i++ {
		c := line[i]
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == '\'':
			word = append(word, c)
		case c == '\\':
			i++
			if i == len(line) || line[i] == '\n' {
				return nil, false
			}
			if quote != 0 && !strings.ContainsRune("$`\"\\", rune(line[i])) {
				word = append(word, c)
			}
			word = append(word, line[i])
		case c == '`', c == '$' && !variable.MatchString(line[i:]):
			return nil, false
		case quote != 0:
			word = append(word, c)
		case c == '\'' || c == '"':
			quote = c
			if word == nil {
				word = []byte{}
			}
		case strings.ContainsRune(";&|<>()\n", rune(c)), c == '#' && word == nil:
			return nil, false
		case c != ' ' && c != '\t':
			word = append(word, c)
		case word != nil:
			words = append(words, string(word))
			word = nil
		}
	}
	if word != nil {
		words = append(words, string(word))
	}
	return words, quote == 0
}

var variable = regexp.MustCompile(`^\$[A-Za-z_]`)
