package recorder

import (
	"log/syslog"
	"regexp"
	"strings"

	"pim-ssh/broker/protocol/recording"
)

// sftpOptions matches sftp-server's arguments, each preceded by a NUL, if they consist only of options with their
// values. logSFTP appends its own options, which might have no effect after a missing value or a positional argument.
var sftpOptions = regexp.MustCompile(`^(\x00-[eR]|\x00-[dflPpu]\x00?[^\x00]+)*$`)

func isSFTPServer(args []string) bool {
	return len(args) == 0 || sftpOptions.MatchString("\x00"+strings.Join(args, "\x00"))
}

// logSFTP returns arguments that make sftp-server log each file and its size to standard error, and a stream that
// records those lines as notes. If the administrator configured logging to syslog, the lines still go there too.
func (l *login) logSFTP(argv []string, log int) ([]string, stream) {
	level := strings.ToUpper(optionIn(argv, "-l"))
	facility := strings.ToUpper(optionIn(argv, "-f"))
	var system *syslog.Writer
	if level == "INFO" || level == "VERBOSE" || strings.HasPrefix(level, "DEBUG") {
		system, _ = syslog.New(facilityOf(facility)|syslog.LOG_INFO, "sftp-server")
	} else {
		level = "INFO"
	}
	return append(argv, "-e", "-l", level), stream{log, none, byLines("\r\n", func(line []byte) {
		l.sender.AddAll(recording.KindNote, line)
		if system != nil {
			_, _ = system.Write(line)
		}
	})}
}

// optionIn returns the last value of an option, given as "-l INFO" or "-lINFO".
func optionIn(argv []string, option string) (value string) {
	for i, arg := range argv {
		if rest, found := strings.CutPrefix(arg, option); found {
			value = rest
			if rest == "" && i+1 < len(argv) {
				value = argv[i+1]
			}
		}
	}
	return value
}

func facilityOf(name string) syslog.Priority {
	if len(name) == len("LOCAL0") && "LOCAL0" <= name && name <= "LOCAL7" {
		return syslog.LOG_LOCAL0 + syslog.Priority(name[5]-'0')<<3
	}
	switch name {
	case "DAEMON":
		return syslog.LOG_DAEMON
	case "USER":
		return syslog.LOG_USER
	case "AUTHPRIV":
		return syslog.LOG_AUTHPRIV
	}
	return syslog.LOG_AUTH
}
